#include "tests/sim/operator/advice_follower.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/base/disk/files.h"
#include "server/config/data_dir.h"
#include "server/datadir/bootstrap_id_file.h"

namespace etcdd::sim {
namespace {

using server::Remedy;

constexpr int kPromotionsMax = 5;

server::Config& FlagsOf(SimMember* member) { return member->settings().flags; }

// Doctor's remedy is to keep one side, and to replace the other. Requires: the member runs.
bool HasDiverged(SimMember* member, SimMember* kept) {
  return Reports(kept, base::ConditionKind::kMembersDiverged) &&
         member->server().store().revision() != kept->server().store().revision();
}

// The ID that the text tells the operator to remove.
std::optional<uint64_t> NamedId(const std::string& text) {
  const std::pair<std::string, std::string> parts = absl::StrSplit(text, "etcdctl member remove ");
  uint64_t id = 0;
  if (!absl::SimpleHexAtoi(parts.second.substr(0, parts.second.find('`')), &id))
    return std::nullopt;
  return id;
}

}  // namespace

std::optional<server::Setup> AdviceFollower::Printed(SimMember* member, Remedy remedy) const {
  const server::DataDir dir(kDataDir);
  for (const std::optional<uint64_t> id : {{}, {0}, NamedId(machines_.TextOf(member))}) {
    for (const bool has_data : {true, false}) {
      server::Setup setup = SetupOf(FlagsOf(member), id);
      setup.has_data = has_data;
      setup.mark = server::RestoredMarkPath(dir);
      setup.bootstrap_id = server::StoredBootstrapId(member->disk(), dir).value;
      if (machines_.Says(member, Advice(remedy, setup))) return setup;
    }
  }
  return std::nullopt;
}

bool AdviceFollower::Follow(SimMember* member, Remedy remedy, const server::Setup& setup) {
  machines_.Note(absl::StrCat(member->name(), ": ", Advice(remedy, setup)));
  return std::ranges::all_of(StepsOf(remedy, setup), [&](server::RemedyStep step) {
    return TakeStep(member, step, setup);
  });
}

bool AdviceFollower::TakeStep(SimMember* member, server::RemedyStep step,
                              const server::Setup& setup) {
  using enum server::RemedyStep;
  switch (step) {
    case kStop:
      machines_.Stop(member);
      return true;
    case kRemoveMember:
      return RemoveFromCluster(member);
    case kAddMember:
      return AddToCluster(member);
    case kTakeVariables:
      TakeVariables(member);
      return true;
    case kListMembers:
      machines_.SetList(member, /*lists_all=*/true);
      return true;
    case kSetAside:
      commands_.Empty(member);
      observer_.ExpectJoin(member);
      return true;
    case kCompareWrites:  // the checker holds the command to what it announces
      return true;
    case kFailOver:
    case kOverruleFailover:
      return commands_.RunFailover(member, step == kOverruleFailover);
    case kRestoreAtStart:
      for (SimMember* const one : machines_.all()) {
        FlagsOf(one).backup.restores_if_empty = true;
        commands_.Restart(one);
      }
      return true;
    case kDeleteMark:
      return base::RemoveDurably(member->disk(), setup.mark).ok();
    case kNameBootstrapId:
      FlagsOf(member).served_bootstrap_id = setup.bootstrap_id;
      return true;
    case kStart:
      commands_.Restart(member);
      return true;
    case kPromoteMember:
      return Promote(member);
    default:
      observer_.Fail("advice for an accident that no story has", member->name());
      return false;
  }
}

SimMember* AdviceFollower::Leader() const {
  const auto found = std::ranges::find_if(preferred_, Leads);
  return found == preferred_.end() ? nullptr : *found;
}

std::optional<uint64_t> AdviceFollower::ListedId(const SimMember* member) const {
  if (Leader() == nullptr) return std::nullopt;
  for (const membership::Member& listed : Leader()->server().cluster().members()) {
    if (listed.HasAnyOf(member->peer_urls())) return listed.id;
  }
  return std::nullopt;
}

bool AdviceFollower::RemoveFromCluster(SimMember* member) {
  const std::optional<uint64_t> id = ListedId(member);
  if (!id.has_value()) return Leader() != nullptr;
  etcdserverpb::MemberRemoveRequest request;
  request.set_id(*id);
  return commands_.Ask(Leader(), "/etcdserverpb.Cluster/MemberRemove", request.SerializeAsString());
}

bool AdviceFollower::AddToCluster(SimMember* member) {
  if (Leader() == nullptr) return false;
  etcdserverpb::MemberAddRequest request;
  request.add_peerurls(member->peer_urls().front());
  request.set_islearner(true);
  listed_ = Leader()->server().cluster().members();
  return commands_.Ask(Leader(), "/etcdserverpb.Cluster/MemberAdd", request.SerializeAsString());
}

bool AdviceFollower::Promote(SimMember* member) {
  commands_.Await([member] { return member->ready() || !member->alive(); });
  for (int attempt = 0; attempt < kPromotionsMax; ++attempt) {
    const std::optional<uint64_t> id = ListedId(member);
    if (!id.has_value()) return false;
    etcdserverpb::MemberPromoteRequest request;
    request.set_id(*id);
    if (commands_.Ask(Leader(), "/etcdserverpb.Cluster/MemberPromote", request.SerializeAsString()))
      return true;
  }
  return false;
}

void AdviceFollower::TakeVariables(SimMember* member) {
  std::vector<SimMember*> listed;
  for (SimMember* const other : machines_.all()) {
    const auto is_it = [other](const auto& one) { return one.HasAnyOf(other->peer_urls()); };
    if (other == member || std::ranges::any_of(listed_, is_it)) listed.push_back(other);
  }
  Machines::SetList(member, "existing", listed);
}

bool AdviceFollower::Add(SimMember* member) {
  server::Setup setup = SetupOf(FlagsOf(member));
  setup.has_data = false;
  return Follow(member, Remedy::kReplaceMember, setup);
}

bool AdviceFollower::FollowAll(const std::vector<SimMember*>& preferred) {
  preferred_ = preferred;
  machines_.Note("the members say:" + commands_.Reasons());
  if (SimMember* const leader = Leader()) return JoinAllTo(leader);
  for (SimMember* const member : preferred_) {
    if (machines_.Says(member, server::kPageOnTimelines)) {
      const std::string newest = machines_.Catalog().timelines.back().id.Name();
      for (SimMember* const one : preferred_) FlagsOf(one).backup.restore_timeline = newest;
      return Follow(member, Remedy::kRestoreAtStart, {});
    }
    if (Printed(member, Remedy::kRestoreAtStart)) {
      return Follow(member, Remedy::kRestoreAtStart, {});
    }
    if (ListMembersIfTold(member)) return true;
    if (!machines_.Says(member, "holds a cluster of one") || Printed(member, Remedy::kServeOwnData))
      continue;
    // The operator keeps the first of several clusters of one.
    JoinAllTo(member);
    commands_.Restart(member);
    return true;
  }
  if (RegainQuorum()) return true;
  // No other data is left, so a member that has yielded keeps its own.
  for (SimMember* const member : preferred_) {
    for (const Remedy remedy : {Remedy::kServeOwnData, Remedy::kDeleteMark}) {
      if (const auto setup = Printed(member, remedy)) return Follow(member, remedy, *setup);
    }
  }
  return true;
}

bool AdviceFollower::ListMembersIfTold(SimMember* member) {
  if (FlagsOf(member).initial_cluster.size() == preferred_.size()) return false;
  const auto setup = Printed(member, Remedy::kListAllMembers);
  return setup.has_value() && Follow(member, Remedy::kListAllMembers, *setup);
}

bool AdviceFollower::JoinAllTo(SimMember* kept) {
  bool has_effect = false;
  for (SimMember* const member : preferred_) {
    if (member == kept) continue;
    const server::Setup own = SetupOf(FlagsOf(member), member->id());
    if (const auto replaced = Printed(member, Remedy::kReplaceMember)) {
      Follow(member, Remedy::kReplaceMember, *replaced);
    } else if (const auto setup = Printed(member, Remedy::kJoinAgain)) {
      Follow(member, Remedy::kJoinAgain, *setup);
    } else if (const auto marked = Printed(member, Remedy::kDeleteMark)) {
      Follow(member, Remedy::kDeleteMark, *marked);
    } else if (member->running() &&
               (HistoryOf(member) != HistoryOf(kept) || HasDiverged(member, kept))) {
      Follow(member, Remedy::kJoinAgain, own);  // doctor reports two clusters
    } else if (machines_.Says(member, "still runs the former cluster") ||
               (!member->alive() && !own.is_auto &&
                !member->disk().Exists(server::DataDir(kDataDir).WalDir()))) {
      Follow(member, Remedy::kReplaceMember, own);  // doctor says so of a member without data
    } else if (!member->alive()) {
      Follow(member, Remedy::kStartMember, own);
    } else if (!ListMembersIfTold(member)) {
      continue;
    }
    has_effect = true;
  }
  return has_effect;
}

// Tries each member, and overrules a refusal only where that is offered and nothing else helps.
bool AdviceFollower::RegainQuorum() {
  for (const bool may_overrule : {false, true}) {
    for (SimMember* const member : preferred_) {
      if (machines_.Says(member, "this member is empty") ||
          Printed(member, Remedy::kServeOwnData) || Printed(member, Remedy::kDeleteMark)) {
        continue;
      }
      if (Follow(member, Remedy::kFailOver, SetupOf(FlagsOf(member)))) return true;
      const bool has_overruled = may_overrule && Printed(member, Remedy::kOverruleFailover) &&
                                 Follow(member, Remedy::kOverruleFailover, {});
      commands_.Restart(member);
      if (has_overruled) return true;
      commands_.Settle();
      if (Leader() != nullptr) return true;
    }
  }
  return false;
}

}  // namespace etcdd::sim
