#pragma once

// Predicts, for the health report, whether a running member would rejoin its cluster if it
// restarted with an empty disk. This is a dry run of DecideStart and joining::NextStep. Whether the
// other members would admit it is checked in server/health/diagnosis.h.
//
// ForecastEmptyStart is a pure function. DiskLossForecast is confined to the loop.

#include <cstdint>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "proto/overview.pb.h"
#include "server/base/clock.h"
#include "server/base/condition.h"
#include "server/base/lifetime.h"
#include "server/config/config.h"
#include "server/membership/cluster.h"
#include "server/start/peer_survey.h"

namespace etcdd::server {

struct RunningCluster {
  uint64_t id = 0;
  uint64_t own_member_id = 0;
  std::vector<membership::Member> members;
  uint64_t bootstrap_id = 0;  // 0: not known
};

// Returns whether the member would ask to rejoin and whom it would ask, or why it would not.
// `unlisted` holds the answers from those URLs of --initial-cluster that no current member has.
v1::Rejoin ForecastEmptyStart(const Config& config, const RunningCluster& cluster,
                              const Survey& unlisted);

class DiskLossForecast {
 public:
  // All outlive the last call.
  DiskLossForecast(const Config* config, PeerClient* peers, const base::Clock* clock)
      : config_(*config), peers_(*peers), clock_(*clock) {}

  // Returns the prediction. With `auto`, it also queries in the background those URLs of
  // --initial-cluster that no current member has. Later calls use the answers.
  v1::Rejoin Forecast(const membership::Cluster& cluster, uint64_t bootstrap_id,
                      const SettingsFiles& files);
  // Adds a condition if a removed member at one of those URLs has a quorum of its own.
  void Report(base::Conditions* out) const;

 private:
  void AskUnlisted(const membership::Cluster& cluster);

  const Config& config_;
  PeerClient& peers_;
  const base::Clock& clock_;
  Survey unlisted_;
  std::string rival_;  // the name of that removed member; empty: there is none
  absl::Duration next_survey_ = -absl::InfiniteDuration();  // infinite while one is under way
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
