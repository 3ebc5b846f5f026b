#pragma once

// What would a running member do if it started with an empty disk? This is a dry run of DecideStart
// and joining::NextStep. Whether the others would then admit it is for them to say
// (server/health/diagnosis.h).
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
#include "server/lifecycle/peer_survey.h"
#include "server/membership/cluster.h"

namespace etcdd::server {

struct RunningCluster {
  uint64_t id = 0;
  uint64_t own_member_id = 0;
  std::vector<membership::Member> members;
  uint64_t bootstrap_id = 0;  // 0: not known
};

// `unlisted`: who answers at the URLs of --initial-cluster that no member has.
v1::Rejoin ForecastEmptyStart(const Config& config, const RunningCluster& cluster,
                              const Survey& unlisted);

class DiskLossForecast {
 public:
  // All outlive the last call.
  DiskLossForecast(const Config* config, PeerClient* peers, const base::Clock* clock)
      : config_(*config), peers_(*peers), clock_(*clock) {}

  // Also asks the unlisted URLs. Later calls use their answers.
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
