#include "server/transport/prober.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/json.h"
#include "server/base/log.h"
#include "server/transport/limits.h"

namespace etcdd::transport {
namespace {

constexpr char kName[] = "ROUND_TRIPPER_RAFT_MESSAGE";
// A new sample's weight in the smoothed round trip time is one part in this many.
constexpr int kSmoothing = 8;

}  // namespace

std::string ProbeBody(absl::Time now) {
  return absl::StrCat("{\"OK\":true,\"Now\":\"",
                      absl::FormatTime(absl::RFC3339_full, now, absl::UTCTimeZone()), "\"}\n");
}

std::optional<absl::Time> ParseProbeBody(std::string_view body) {
  nlohmann::json json = base::ParseJson(body);
  absl::Time time;
  if (!json.is_object() || json["OK"] != true || !json["Now"].is_string() ||
      !absl::ParseTime(absl::RFC3339_full, json["Now"].get<std::string>(), &time, nullptr)) {
    return std::nullopt;
  }
  return time;
}

Prober::Prober(Context* context, PeerHost* host)
    : PeerCaller(context, host),
      probe_timer_([this] { Probe(); }),
      report_timer_([this] { Report(); }) {}

void Prober::Start() {
  Probe();
  report_timer_.Schedule(&context_->loop->timers(),
                         context_->loop->now() + kProbeStatusInterval);
}

void Prober::Stop() {
  probe_timer_.Cancel();
  report_timer_.Cancel();
  Disconnect();
  awaits_answer_ = false;
}

void Prober::Probe() {
  probe_timer_.Schedule(&context_->loop->timers(), context_->loop->now() + kProbeInterval);
  if (awaits_answer_) return;  // of a member that is far away
  const std::string url = host_->PickUrl();
  if (client_ == nullptr || url != url_ || !client_->idle()) {
    url_ = url;
    const absl::Status status = Connect(context_->timeouts.read);
    if (!status.ok()) return OnFailed(status);
  }
  awaits_answer_ = true;
  asked_ = context_->loop->clock().Monotonic();
  net::Http1ClientRequest request;
  request.target = "/raft/probing";
  Ask(std::move(request));
}

void Prober::OnEnd() {
  awaits_answer_ = false;
  const auto theirs = status_ == 200 ? ParseProbeBody(text_) : std::nullopt;
  if (!theirs) {
    return OnFailed(absl::UnavailableError(absl::StrCat("unhealthy answer, status ", status_)));
  }
  const absl::Duration took = context_->loop->clock().Monotonic() - asked_;
  round_trip_ =
      answered_ ? round_trip_ + (took - round_trip_) / kSmoothing : took;
  // They looked at their clock half a round trip ago, or later if the connection was new.
  clock_drift_ = context_->loop->clock().Wall() - *theirs - took / 2;
  drift_error_ = took / 2;
  health_ = absl::OkStatus();
  if (!std::exchange(answered_, true)) Report();
}

void Prober::OnFailed(const absl::Status& status) {
  awaits_answer_ = false;
  Disconnect();
  health_ = status;
  const absl::Duration now = context_->loop->now();
  if (now - last_unhealthy_line_ < kProbeUnhealthyInterval) return;
  last_unhealthy_line_ = now;
  ETCDD_LOG(kWarn, "prober detected unhealthy status",
            {{"round-tripper-name", kName},
             {"remote-peer-id", base::LogId(host_->id())},
             {"rtt", base::LogDuration(round_trip_)},
             base::LogField(status)});
}

void Prober::Report() {
  report_timer_.Schedule(&context_->loop->timers(),
                         context_->loop->now() + kProbeStatusInterval);
  if (!answered_ || !health_.ok()) return;
  host_->metrics().round_trip_seconds->Observe(absl::ToDoubleSeconds(round_trip_));
  if (absl::AbsDuration(clock_drift_) <= std::max(kClockDriftMax, drift_error_)) return;
  ETCDD_LOG(kWarn, "prober found high clock drift",
            {{"round-tripper-name", kName},
             {"remote-peer-id", base::LogId(host_->id())},
             {"clock-drift", base::LogDuration(clock_drift_)},
             {"rtt", base::LogDuration(round_trip_)}});
}

}  // namespace etcdd::transport
