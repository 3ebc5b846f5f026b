#include "server/rpc/audit/queue.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"

namespace etcdd::audit {

Queue::Queue(Parts parts, const Options& options, std::unique_ptr<Writer> writer)
    : parts_(std::move(parts)),
      options_(options),
      counters_(parts_.metrics),
      writer_(std::move(writer)) {
  Send(/*sync=*/true);
}

bool Queue::MustKeep(const Event& event) const {
  if (event.method == kGapMethod) return true;
  return options_.delays && event.facts.index.has_value() && !(event.is_copy && is_behind_);
}

double Queue::Credit() {
  const double share = kAnonymousPart * static_cast<double>(writer_->options().file_bytes_max);
  const absl::Duration now = parts_.clock->Monotonic();
  const double periods =
      absl::FDivDuration(now - std::exchange(credited_at_, now), kAnonymousPeriod);
  credit_ = std::min(share, credit_ + share * periods);
  return credit_;
}

void Queue::Push(Event& event) {
  if (event.is_anonymous) {
    const auto bytes = static_cast<double>(event.Shorten());
    if (bytes > Credit() || anonymous_bytes_ >= options_.bytes_max / 4) {
      ++omitted_;
      return counters_.omitted.AddAsOnlyWriter();
    }
    credit_ -= bytes;
  } else if (QueuedBytes() >= options_.bytes_max && !MustKeep(event)) {
    counters_.dropped.AddAsOnlyWriter();
    dropped_at_ = parts_.clock->Monotonic();
    if (++dropped_ == 1 && warnings_.Note("drop", dropped_at_) > 0) {
      ETCDD_LOG(kWarn, "the audit log does not keep up and drops lines");
    }
    return;
  }
  event.facts.unix_micros = absl::ToUnixMicros(parts_.clock->Wall());
  const size_t before = batch_.bytes();
  batch_.Add(event);
  if (event.is_anonymous) anonymous_bytes_ += batch_.bytes() - before;
  counters_.lines.AddAsOnlyWriter();
  if (is_writing_ || !failure_.ok()) return;
  if (batch_.bytes() >= kBatchBytes) return Send(/*sync=*/false);
  if (batch_.events() == 1) SetTimer(kBatchDelay, [this] { Send(/*sync=*/false); });
}

void Queue::Note(std::string_view method, uint64_t lines, const Event::Facts& facts) {
  Event event;
  event.facts = facts;
  event.facts.unix_micros = absl::ToUnixMicros(parts_.clock->Wall());
  event.method = method;
  if (lines > 0) event.details.emplace_back("lines", absl::StrCat(lines));
  batch_.Add(event);
}

Batch Queue::TakeBatch() {
  if (dropped_ > 0) Note(kDroppedMethod, std::exchange(dropped_, 0));
  const absl::Duration now = parts_.clock->Monotonic();
  if (omitted_ > 0 && now - omitted_noted_at_ >= kOmittedInterval && Credit() >= 0) {
    omitted_noted_at_ = now;
    credit_ -= kLineFrameBytes;
    Note(kOmittedMethod, std::exchange(omitted_, 0));
  }
  anonymous_bytes_ = 0;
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
                       done = lifetime_.Guard(
                           [this](const absl::Status& status) { OnWritten(status); })]() mutable {
    writer->Add(batch);
    loop->Post([done = std::move(done), status = writer->Write(sync)]() mutable { done(status); });
  });
}

void Queue::OnWritten(const absl::Status& status) {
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
  } else {
    // Also when all is synced: the writer looks whether its file is still there.
    SetTimer(kSyncDelay, [this] { Send(/*sync=*/true); });
  }
  if (options_.delays) parts_.on_room();
}

void Queue::Report(base::Conditions* conditions) const {
  const std::string cause = absl::StrCat(
      "The audit log ", writer_->options().path,
      failure_.ok() ? " is written too slowly" : " cannot be written: ", failure_.message(), ".");
  if (!HasRoom()) conditions->push_back({base::ConditionKind::kAuditLogRefusesRequests, cause});
  const bool drops = dropped_ > 0 || parts_.clock->Monotonic() - dropped_at_ < 2 * kSyncDelay;
  // With `delay`, requests wait for the disk, and their lines are not lost.
  if (drops || (is_behind_ && !options_.delays)) {
    conditions->push_back({base::ConditionKind::kAuditLogLosesLines, cause});
  }
}

void Queue::Close(const Event::Facts& last) {
  lifetime_.End();
  if (omitted_ > 0) Note(kOmittedMethod, std::exchange(omitted_, 0));
  writer_->Add(TakeBatch());
  Note(kStopMethod, 0, last);
  writer_->Add(TakeBatch());
  if (const absl::Status written = writer_->Write(/*sync=*/true); !written.ok()) {
    ETCDD_LOG(kError, "failed to write the last lines of the audit log", {base::LogField(written)});
  }
}

}  // namespace etcdd::audit
