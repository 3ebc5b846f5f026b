#pragma once

// What all members hold alike: members, alarms, leases, users, keys and quotas, in memory and in
// the backend. One list in replicated_state.cc names these parts with their buckets. A start and
// the switch to another member's image both walk it, so a new part needs one row.
//
// Confined to the loop. The parts keep their addresses, also across a switch.

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "mvcc/backend/view.h"
#include "mvcc/store/store.h"
#include "server/apply/alarm_store.h"
#include "server/apply/prefix_quotas.h"
#include "server/apply/wire.h"
#include "server/auth/auth_store.h"
#include "server/lease/lessor.h"
#include "server/member/etcd_server_options.h"
#include "server/membership/cluster.h"
#include "server/metrics/server_metrics.h"

namespace etcdd::server {

class ReplicatedState {
 public:
  // What the parts are read from.
  struct Source {
    std::shared_ptr<mvcc::Backend> backend;
    uint64_t index = 0;  // of the last entry that it holds
    // Of an image: its keys, read already. Restore leaves the former content in it. Null at a
    // start.
    std::shared_ptr<mvcc::StoreContent> content;
  };

  // `options` and `metrics` outlive this, and so do the clock and the tokens of `process`.
  ReplicatedState(const EtcdServerParts& process, const EtcdServerOptions& options,
                  ServerMetrics* metrics, apply::Identity identity);

  // Replaces all parts, at once for the strand. Requires: no batch is open; the first source has no
  // `content`, and all later ones have. After an error the member must stop.
  absl::Status Restore(const Source& source);

  membership::Cluster& cluster() { return cluster_; }
  apply::AlarmStore& alarms() { return alarms_; }
  lease::Lessor& lessor() { return lessor_; }
  auth::AuthStore& auth() { return auth_; }
  apply::PrefixQuotas& prefix_quotas() { return prefix_quotas_; }
  // These two exist after the first Restore. Each one brings another backend.
  mvcc::Store& store() { return *store_; }
  const std::shared_ptr<mvcc::Backend>& backend() const { return backend_; }

  // Walks all keys and leases.
  void CheckInvariants() const;

 private:
  struct Part {
    std::vector<mvcc::Bucket> buckets;
    absl::Status (ReplicatedState::*restore)(const Source& source, const mvcc::View& view);
  };
  // In the order in which they are restored.
  static std::vector<Part> Parts();

  absl::Status RestoreCluster(const Source& source, const mvcc::View& view);
  absl::Status RestoreAlarms(const Source& source, const mvcc::View& view);
  absl::Status RestoreLeases(const Source& source, const mvcc::View& view);
  absl::Status RestoreAuth(const Source& source, const mvcc::View& view);
  absl::Status RestoreStore(const Source& source, const mvcc::View& view);
  absl::Status RestoreQuotas(const Source& source, const mvcc::View& view);
  void ShowAlarms(bool active);

  const EtcdServerOptions& options_;
  ServerMetrics* const metrics_;
  auth::NoTokens no_tokens_;  // when none were given

  std::shared_ptr<mvcc::Backend> backend_;
  membership::Cluster cluster_;
  apply::AlarmStore alarms_;
  lease::Lessor lessor_;
  auth::AuthStore auth_;
  apply::PrefixQuotas prefix_quotas_{&cluster_, &auth_};
  std::unique_ptr<mvcc::Store> store_;
};

}  // namespace etcdd::server
