#include "server/member/state/replicated_state.h"

#include <algorithm>
#include <string>

#include "mvcc/backend/backend.h"
#include "mvcc/backend/buckets.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"
#include "server/member/admission/index_guard.h"
#include "server/membership/cluster_version.h"
#include "server/start/applied_revision.h"
#include "server/start/stop_reason.h"

namespace etcdd::server {
namespace {

using mvcc::Bucket;

lease::LessorOptions LessorOptionsOf(const EtcdServerOptions& options) {
  // LEASE-003, in whole seconds.
  const absl::Duration min_ttl = (3 * options.election_ticks / 2) * options.tick_interval;
  return {absl::ToInt64Seconds(absl::Ceil(min_ttl, absl::Seconds(1))), options.lease_checkpoint};
}

}  // namespace

std::vector<ReplicatedState::Part> ReplicatedState::Parts() {
  return {
      // First: it says whether this program understands the rest.
      {{Bucket::kCluster, Bucket::kMembers, Bucket::kMembersRemoved, Bucket::kEtcdd},
       &ReplicatedState::RestoreCluster},
      {{Bucket::kAlarm}, &ReplicatedState::RestoreAlarms},
      {{Bucket::kLease}, &ReplicatedState::RestoreLeases},
      {{Bucket::kAuth, Bucket::kAuthRoles, Bucket::kAuthUsers}, &ReplicatedState::RestoreAuth},
      // Behind the leases, to which it attaches its keys.
      {{Bucket::kKey, Bucket::kMeta}, &ReplicatedState::RestoreStore},
      // Behind the keys, which they count. Their records share Bucket::kEtcdd with the level.
      {{}, &ReplicatedState::RestoreQuotas},
  };
}

ReplicatedState::ReplicatedState(const EtcdServerParts& process, const EtcdServerOptions& options,
                                 ServerMetrics* metrics, apply::Identity identity)
    : options_(options),
      metrics_(metrics),
      cluster_(identity.cluster_id, identity.member_id),
      lessor_(*process.clock, LessorOptionsOf(options)),
      auth_(process.tokens != nullptr ? process.tokens : &no_tokens_) {
  std::vector<Bucket> named;
  for (const Part& part : Parts()) {
    named.insert(named.end(), part.buckets.begin(), part.buckets.end());
  }
  std::sort(named.begin(), named.end());
  ETCDD_CHECK_MSG(named == mvcc::ReplicatedBuckets(),
                  "each bucket of images, hashes and backups must belong to exactly one part");
}

absl::Status ReplicatedState::Restore(const Source& source) {
  ETCDD_CHECK((source.content == nullptr) == (store_ == nullptr));
  const std::unique_ptr<mvcc::View> view = source.backend->NewView();
  for (const Part& part : Parts()) ETCDD_RETURN_IF_ERROR((this->*part.restore)(source, *view));
  return absl::OkStatus();
}

absl::Status ReplicatedState::RestoreCluster(const Source& source, const mvcc::View& view) {
  const std::string former_version = cluster_.version();
  ETCDD_RETURN_IF_ERROR(cluster_.Restore(view));
  metrics_->SetClusterVersion(former_version, cluster_.version());
  // A member that runs has its answers to send first.
  if (source.content == nullptr && cluster_.IsRemoved(cluster_.local_member_id())) {
    return RemovalError(
        "the member has been permanently removed from the cluster; data-dir used by this member "
        "must be removed");
  }
  return membership::CheckServerVersion(cluster_);  // CLUS-042
}

absl::Status ReplicatedState::RestoreAlarms(const Source& /*source*/, const mvcc::View& view) {
  ShowAlarms(false);
  ETCDD_RETURN_IF_ERROR(alarms_.Restore(view));
  ShowAlarms(true);
  return absl::OkStatus();
}

absl::Status ReplicatedState::RestoreLeases(const Source& source, const mvcc::View& view) {
  return lessor_.Restore(view, source.index);
}

absl::Status ReplicatedState::RestoreAuth(const Source& /*source*/, const mvcc::View& view) {
  return auth_.Restore(view);
}

absl::Status ReplicatedState::RestoreStore(const Source& source, const mvcc::View& view) {
  if (source.content != nullptr) {
    store_->Restore(source.content);
  } else {
    ETCDD_RETURN_IF_ERROR(CheckIndexFits(mvcc::StoredIndexSize(view), options_.memory));
    ETCDD_ASSIGN_OR_RETURN(store_, mvcc::Store::Open(source.backend, &lessor_, options_.store));
    ETCDD_RETURN_IF_ERROR(CheckLeaseEndFits(store_->stats(), lessor_, options_.memory));
  }
  backend_ = store_->backend();
  return CheckAppliedRevision(view, source.index, *store_);
}

absl::Status ReplicatedState::RestoreQuotas(const Source& /*source*/, const mvcc::View& view) {
  return prefix_quotas_.Restore(view, store_.get());
}

void ReplicatedState::ShowAlarms(bool active) {
  for (const apply::Alarm& alarm : alarms_.List(apply::kAlarmNone)) {
    metrics_->SetAlarm(alarm.member_id, apply::AlarmName(alarm.type), active);
  }
}

void ReplicatedState::CheckInvariants() const {
  store_->CheckInvariants();
  lessor_.CheckInvariants();
}

}  // namespace etcdd::server
