#include "tests/sim/member_checks.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "server/base/check.h"
#include "server/base/coding.h"
#include "tests/sim/sim_member.h"

namespace etcdd::sim {
namespace {

using mvcc::Bucket;

// The invariants cost as much as several tasks. The number is prime, so that it keeps in step with
// no timer.
constexpr uint64_t kTasksPerInvariantCheck = 13;

// False: the storage cannot be read, which the member is about to notice.
template <typename Record, typename Take>
bool ForEachRecord(const mvcc::View& view, Bucket bucket, const Take& take) {
  const auto visit = [&take](std::string_view, std::string_view value) {
    Record record;
    ETCDD_CHECK(record.ParseFromArray(value.data(), static_cast<int>(value.size())));
    take(record);
    return true;
  };
  return view.Scan(bucket, "", "", visit).ok();
}

// From etcd's records. nullopt: the storage is not at this step.
std::optional<AuthState> ReadAuthState(const mvcc::View& view, uint64_t step) {
  AuthState state;
  const auto enabled = view.Get(Bucket::kAuth, "authEnabled");
  state.enabled = enabled.ok() && *enabled == "\x01";
  const auto revision = view.Get(Bucket::kAuth, "authRevision");
  const uint64_t number = revision.ok() ? base::ReadBigEndian64(revision->data()) : 1;
  const auto take_user = [&state](const authpb::User& user) {
    state.users[user.name()] = {user.password(), {user.roles().begin(), user.roles().end()}};
  };
  const auto take_role = [&state](const authpb::Role& role) {
    AuthState::Role& held = state.roles[role.name()];
    for (const auto& one : role.keypermission()) {
      held[{one.key(), one.range_end()}] = one.permtype();
    }
  };
  if (AuthStep(number, state.enabled) != step ||
      !ForEachRecord<authpb::User>(view, Bucket::kAuthUsers, take_user) ||
      !ForEachRecord<authpb::Role>(view, Bucket::kAuthRoles, take_role)) {
    return std::nullopt;
  }
  return state;
}

}  // namespace

std::optional<std::string> MemberChecks::AfterTask(SimMember& member, absl::Duration now) {
  if (member.server().stopped()) return std::nullopt;
  Seen& seen = seen_[member.index()];
  if (++seen.tasks % kTasksPerInvariantCheck == 0) member.server().CheckInvariants();
  const Position position = member.requests().position();
  const Position before = std::exchange(seen.position, position);
  history_->newest_revision = std::max(history_->newest_revision, position.revision);
  history_->newest_auth_step = std::max(history_->newest_auth_step, position.auth_step);
  if (std::exchange(seen.life, member.life()) != member.life() ||
      position.loaded_index != before.loaded_index || position.auth_step != before.auth_step) {
    seen.has_auth_state = false;
  }
  if (seen.has_auth_state) {
    if (position.revision != before.revision) auth_log_->See(position.auth_step, position.revision);
    return std::nullopt;
  }
  auto state = ReadAuthState(*member.server().store().backend()->NewView(), position.auth_step);
  if (!state.has_value()) return std::nullopt;
  seen.has_auth_state = true;
  return auth_log_->Add(position.auth_step, *std::move(state), position.revision, now);
}

}  // namespace etcdd::sim
