#pragma once

// Asks another member for its time every few seconds: round trip times for the metrics, warnings
// while it does not answer or its clock differs.
//
// Confined to the loop.

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/net/timer_queue.h"
#include "server/transport/context.h"
#include "server/transport/peer_caller.h"

namespace etcdd::transport {

// Body of the answer to GET /raft/probing.
std::string ProbeBody(absl::Time now);
// The time in it; nullopt: it is no healthy answer.
std::optional<absl::Time> ParseProbeBody(std::string_view body);

class Prober final : private PeerCaller {
 public:
  // Both must outlive the prober.
  Prober(Context* context, PeerHost* host);
  Prober(const Prober&) = delete;
  Prober& operator=(const Prober&) = delete;

  void Start();
  void Stop();

 private:
  void Probe();
  void Report();
  bool TakesAnonymous() const override { return true; }  // as etcd's answers are
  void OnEnd() override;
  void OnFailed(const absl::Status& status) override;

  absl::Duration asked_;
  absl::Duration round_trip_;   // smoothed
  absl::Duration clock_drift_;  // ours less theirs
  absl::Duration drift_error_;  // how far that may be off
  bool awaits_answer_ = false;
  absl::Status health_;
  bool answered_ = false;  // at least once
  absl::Duration last_unhealthy_line_ = -absl::InfiniteDuration();
  net::Timer probe_timer_;
  net::Timer report_timer_;
};

}  // namespace etcdd::transport
