#pragma once

// What Leases and the classes behind it are made with.

#include <cstdint>
#include <functional>

#include "absl/time/time.h"
#include "server/auth/auth_store.h"
#include "server/base/clock.h"
#include "server/base/random.h"
#include "server/base/strand.h"
#include "server/lease/lessor.h"
#include "server/member/admission/read_admission.h"
#include "server/member/member_core.h"
#include "server/member/network.h"
#include "server/membership/cluster.h"
#include "server/metrics/server_metrics.h"

namespace etcdd::server {

// How often a leader looks at its leases.
inline constexpr absl::Duration kLeaseTickInterval = absl::Milliseconds(100);

// How far this member has got in the log.
struct LogProgress {
  uint64_t committed = 0;
  uint64_t applied = 0;
  uint64_t applied_term = 0;
};

// Borrowed, outliving their users.
struct LeaseParts {
  base::Strand* strand = nullptr;
  const base::Clock* clock = nullptr;
  base::Random* random = nullptr;
  ServerMetrics* metrics = nullptr;
  lease::Lessor* lessor = nullptr;
  auth::AuthStore* auth = nullptr;
  MemberCore* member = nullptr;
  ReadAdmission* admission = nullptr;
  base::Executor* readers = nullptr;  // for long lists
  const membership::Cluster* cluster = nullptr;
  const Network* network = nullptr;
  std::function<LogProgress()> progress;
  std::function<void(LinearizableReader::Ready)> confirm;  // LinearizableReader::ConfirmLeader
};

struct LeaseOptions {
  uint64_t member_id = 0;
  absl::Duration heartbeat_interval;
  absl::Duration election_timeout;
  absl::Duration request_timeout;
  bool fast_keep_alive = true;
};

}  // namespace etcdd::server
