#include "server/membership/reconfig_check.h"

#include <algorithm>

#include "server/base/api_error.h"

namespace etcdd::membership {
namespace {

using base::ApiError;
using base::ErrorId;

size_t Majority(size_t voters) { return voters / 2 + 1; }

// Voters that have published their name, but for `except`.
size_t StartedVoters(const Cluster& cluster, uint64_t except) {
  size_t started = 0;
  for (const Member& member : cluster.members()) {
    if (!member.is_learner && member.id != except && !member.name.empty()) ++started;
  }
  return started;
}

// The local member, or one that has been connected for long enough.
bool IsConnected(const Cluster& cluster, const Connections& connections, uint64_t id) {
  if (id == cluster.local_member_id()) return true;
  const auto since = connections.active_since(id);
  return since.has_value() && connections.now - *since >= kConnectedMin;
}

size_t ConnectedVoters(const Cluster& cluster, const Connections& connections) {
  return static_cast<size_t>(std::ranges::count_if(
      cluster.Voters(), [&](uint64_t id) { return IsConnected(cluster, connections, id); }));
}

// Connected voters on which a new quorum can rely. The disk of the `leaving` one does not matter.
size_t ReliableVoters(const Cluster& cluster, const Connections& connections, uint64_t leaving) {
  return static_cast<size_t>(std::ranges::count_if(cluster.Voters(), [&](uint64_t id) {
    return IsConnected(cluster, connections, id) &&
           (id == leaving || !connections.cannot_catch_up(id));
  }));
}

}  // namespace

absl::Status MayAddVoter(const Cluster& cluster, const Connections& connections) {
  const size_t voters = cluster.Voters().size();
  const size_t started = StartedVoters(cluster, 0);
  const bool lone = voters == 1 && started == 1;
  if (!lone && started < Majority(voters + 1)) {
    return ApiError(ErrorId::kMemberNotEnoughStarted);
  }
  if (voters == 1 || ReliableVoters(cluster, connections, 0) >= Majority(voters + 1)) {
    return absl::OkStatus();
  }
  return ApiError(ErrorId::kUnhealthy);
}

// Never fails with one voter: nobody else has to agree.
absl::Status MayAddLearner(const Cluster& cluster, const Connections& connections) {
  const size_t voters = cluster.Voters().size();
  if (voters == 1 || ConnectedVoters(cluster, connections) >= Majority(voters + 1)) {
    return absl::OkStatus();
  }
  return ApiError(ErrorId::kUnhealthy);
}

absl::Status MayRemove(const Cluster& cluster, const Connections& connections, uint64_t id) {
  const Member* member = cluster.member(id);
  if (member != nullptr && member->is_learner) return absl::OkStatus();
  const size_t voters = cluster.Voters().size();
  const size_t left = member == nullptr ? voters : voters - 1;
  if (left == 0 || StartedVoters(cluster, id) < Majority(left)) {
    return ApiError(ErrorId::kMemberNotEnoughStarted);
  }
  // A member that is down is no part of the active quorum.
  if (id != cluster.local_member_id() && !connections.active_since(id).has_value()) {
    return absl::OkStatus();
  }
  const size_t reliable = ReliableVoters(cluster, connections, id);
  if (reliable < 2 + (voters - 1) / 2) return ApiError(ErrorId::kUnhealthy);
  return absl::OkStatus();
}

absl::Status MayPromote(const Cluster& cluster, const Connections& connections, uint64_t id) {
  // It may still have most of the log's entries, which is all that etcd asks.
  if (connections.cannot_catch_up(id)) return ApiError(ErrorId::kLearnerNotReady);
  if (StartedVoters(cluster, id) + 1 >= Majority(cluster.Voters().size() + 1)) {
    return absl::OkStatus();
  }
  return ApiError(ErrorId::kMemberNotEnoughStarted);
}

absl::Status MayReplace(const Cluster& cluster, const Connections& connections, uint64_t id) {
  const size_t needed = Majority(cluster.Voters().size());
  if (StartedVoters(cluster, id) < needed) return ApiError(ErrorId::kMemberNotEnoughStarted);
  if (ConnectedVoters(cluster, connections) < needed) return ApiError(ErrorId::kUnhealthy);
  return absl::OkStatus();
}

}  // namespace etcdd::membership
