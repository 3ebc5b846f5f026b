#include "server/rpc/audit/queue.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"

namespace etcdd::audit {

Counters::Counters(base::Metrics* metrics)
    : lines(metrics->AddCounter("etcdd_audit_log_lines_total",
                                "Lines that were queued for the audit log.")),
      dropped(metrics->AddCounter("etcdd_audit_log_dropped_lines_total",
                                  "Lines of the audit log that were dropped.")),
      failures(metrics->AddCounter("etcdd_audit_log_failures_total",
                                   "Writes and syncs of the audit log that failed.")) {}

Queue::Queue(Parts parts, const Options& options, std::unique_ptr<Writer> writer)
    : parts_(std::move(parts)),
      options_(options),
      counters_(parts_.metrics),
      writer_(std::move(writer)) {
  Send(/*sync=*/true);
}

void Queue::Push(Event& event) {
  if (batch_.bytes() >= options_.bytes_max && !(options_.delays && event.facts.changed)) {
    counters_.dropped.AddAsOnlyWriter();
    dropped_at_ = parts_.clock->Monotonic();
    if (++dropped_ == 1 && warnings_.Note("drop", dropped_at_) > 0) {
      ETCDD_LOG(kWarn, "the audit log does not keep up and drops lines");
    }
    return;
  }
  event.facts.unix_micros = absl::ToUnixMicros(parts_.clock->Wall());
  batch_.Add(event);
  counters_.lines.AddAsOnlyWriter();
  if (is_writing_ || !failure_.ok()) return;
  if (batch_.bytes() >= kBatchBytes) return Send(/*sync=*/false);
  if (batch_.events() == 1) SetTimer(kBatchDelay, [this] { Send(/*sync=*/false); });
}

void Queue::Note(std::string_view method, uint64_t lines) {
  Event event;
  event.facts.unix_micros = absl::ToUnixMicros(parts_.clock->Wall());
  event.method = method;
  if (lines > 0) event.details.emplace_back("lines", absl::StrCat(lines));
  batch_.Add(event);
}

Batch Queue::TakeBatch() {
  if (dropped_ > 0) Note(kDroppedMethod, std::exchange(dropped_, 0));
  return std::exchange(batch_, {});
}

void Queue::SetTimer(absl::Duration delay, base::Task task) {
  if (timer_ != 0) parts_.loop->Cancel(timer_);
  timer_ = parts_.loop->PostAfter(delay, lifetime_.Guard([this, task = std::move(task)]() mutable {
    timer_ = 0;
    task();
  }));
}

void Queue::Send(bool sync) {
  is_writing_ = true;
  const absl::Duration now = parts_.clock->Monotonic();
  sync |= now - synced_at_ >= kSyncDelay;
  if (sync) synced_at_ = now;
  SetTimer(kWriteTimeMax, [this] {
    is_behind_ = true;
    if (warnings_.Note("slow", parts_.clock->Monotonic()) == 0) return;
    ETCDD_LOG(kWarn, "the disk of the audit log is slow", {{"requests-wait", options_.delays}});
  });
  // A writer that fails gets no more, so that its memory is bounded.
  parts_.thread->Post([writer = writer_.get(), loop = parts_.loop, sync,
                       batch = failure_.ok() ? TakeBatch() : Batch(),
                       done = lifetime_.Guard([this, sync](const absl::Status& status) {
                         OnWritten(status, sync);
                       })]() mutable {
    writer->Add(batch);
    loop->Post([done = std::move(done), status = writer->Write(sync)]() mutable { done(status); });
  });
}

void Queue::OnWritten(const absl::Status& status, bool synced) {
  is_writing_ = false;
  is_behind_ = !status.ok();
  const bool had_failed = !std::exchange(failure_, status).ok();
  if (!status.ok()) {
    counters_.failures.AddAsOnlyWriter();
    if (warnings_.Note("failure", parts_.clock->Monotonic()) > 0) {
      ETCDD_LOG(kError, "failed to write the audit log; trying again",
                {base::LogField(status), {"requests-wait", options_.delays}});
    }
    return SetTimer(kSyncDelay, [this] { Send(/*sync=*/true); });
  }
  if (had_failed) ETCDD_LOG(kInfo, "the audit log is written again");
  if (batch_.bytes() >= std::min(kBatchBytes, options_.bytes_max / 2)) {
    Send(/*sync=*/false);
  } else if (batch_.events() > 0) {
    SetTimer(kBatchDelay, [this] { Send(/*sync=*/false); });
  } else if (!synced) {
    SetTimer(kSyncDelay, [this] { Send(/*sync=*/true); });
  } else {
    parts_.loop->Cancel(std::exchange(timer_, 0));
  }
  if (options_.delays) parts_.on_room();
}

void Queue::Report(base::Conditions* conditions) const {
  const std::string cause = absl::StrCat(
      "The audit log ", writer_->path(),
      failure_.ok() ? " is written too slowly" : " cannot be written: ", failure_.message(), ".");
  if (!HasRoom()) conditions->push_back({base::ConditionKind::kAuditLogRefusesRequests, cause});
  if (!failure_.ok() || dropped_ > 0 || parts_.clock->Monotonic() - dropped_at_ < 2 * kSyncDelay) {
    conditions->push_back({base::ConditionKind::kAuditLogLosesLines, cause});
  }
}

void Queue::Close() {
  lifetime_.End();
  writer_->Add(TakeBatch());
  Note(kStopMethod, 0);
  writer_->Add(TakeBatch());
  if (const absl::Status written = writer_->Write(/*sync=*/true); !written.ok()) {
    ETCDD_LOG(kError, "failed to write the last lines of the audit log", {base::LogField(written)});
  }
}

}  // namespace etcdd::audit
