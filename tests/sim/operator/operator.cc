#include "tests/sim/operator/operator.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/disk/files.h"
#include "server/config/data_dir.h"
#include "server/health/advice.h"
#include "tests/sim/operator/checker.h"
#include "tests/sim/operator/machines.h"

namespace etcdd::sim {
namespace {

using server::Remedy;

constexpr absl::Duration kStoryTick = absl::Milliseconds(100);
// For an election, an upload, or a member to hear of another cluster.
constexpr absl::Duration kReaction = absl::Seconds(3);
constexpr absl::Duration kPatience = absl::Seconds(20);
constexpr int kAdviceRoundsMax = 8;
constexpr int kWritesInFlight = 6;

class Operator {
 public:
  Operator(const Story& story, bool is_verbose)
      : layout_(*story.layout), machines_(layout_, story.seed, is_verbose) {}

  const std::string& failure() const { return checker_.failure(); }

  void Found() {
    SimMember* const first = all_.front();
    if (layout_.grows) {
      Take({Verb::kAlone, 0});
      Take({Verb::kWrite});
      Take({Verb::kList, 0});
      return;
    }
    for (SimMember* const member : all_) Restart(member);
    if (!Await([this] { return IsWhole(); })) return checker_.Fail("no cluster forms", Reasons());
    if (SimMember* const leader = Leader(); leader != first) {
      leader->strand().Post([leader, id = first->id()] {
        leader->server().leadership().Move(id, [](auto, auto) {});
      });
      Await([first] { return Leads(first); });
    }
    Take({Verb::kWrite});
  }

  // False: the step has changed nothing.
  bool Take(const Step& step) {
    machines_.Note("== " + step.Text());
    bool has_effect = TakeOnAll(step.verb);
    for (SimMember* const member : all_) {
      if (step.Includes(layout_, member->index())) has_effect |= TakeOn(member, step);
    }
    if (has_effect) Settle();
    checker_.ExpectJoin(nullptr);
    return has_effect;
  }

  void Recover() {
    for (const Verb verb : {Verb::kHeal, Verb::kList, Verb::kStart}) Take({verb});
    for (int round = 0; !Await([this] { return IsWhole(); }, (1 + round) * kReaction); ++round) {
      if (!failure().empty()) return;
      if (round == kAdviceRoundsMax) return checker_.Fail("the advice leads nowhere", Reasons());
      Take({Verb::kAdvice});
    }
    const size_t before = checker_.acknowledged();
    Take({Verb::kWrite});
    if (checker_.acknowledged() == before) checker_.Fail("the cluster takes no write", Reasons());
  }

  // Nothing that has happened may stand in the way of the next failover.
  void LoseAllButOne() {
    const auto follower = std::find_if_not(all_.rbegin(), all_.rend(), Leads);
    SimMember* const survivor = *follower;
    Await([&] { return !layout_.has_archive || IsArchived(survivor); });
    Take({Verb::kStop});
    Take({Verb::kFailover, survivor->index()});
    if (!Leads(survivor)) checker_.Fail("a needless refusal of a failover", Reasons());
  }

 private:
  static server::Config& Flags(SimMember* member) { return member->settings().flags; }

  bool Await(const std::function<bool()>& done, absl::Duration at_most = kPatience) {
    for (; failure().empty() && !done(); at_most -= kStoryTick) {
      if (at_most <= absl::ZeroDuration()) return false;
      machines_.Advance(kStoryTick);
      checker_.AfterTick();
    }
    return failure().empty();
  }

  void Settle() {
    const auto is_deciding = [this](SimMember* member) {
      return machines_.Says(member, "it looks for a quorum") ||
             machines_.Says(member, "it asks its peers");
    };
    Await([&] { return std::ranges::none_of(all_, is_deciding); });
    Await([] { return false; }, kReaction);
    checker_.AfterStep();
  }

  SimMember* Leader() const {
    const auto found = std::ranges::find_if(all_, Leads);
    return found == all_.end() ? nullptr : *found;
  }

  bool IsWhole() const {
    SimMember* const leader = Leader();
    return leader != nullptr && std::ranges::all_of(all_, [leader](SimMember* member) {
             return member->ready() && member->server().leader() == leader->id() &&
                    (Flags(member).standby || !member->server().is_learner()) &&
                    HistoryOf(member) == HistoryOf(leader);
           });
  }

  bool IsArchived(SimMember* member) {
    return std::ranges::any_of(machines_.Catalog().timelines, [member](const auto& timeline) {
      return timeline.BootstrapId() == HistoryOf(member) &&
             timeline.newest.revision == member->server().store().revision();
    });
  }

  std::string Reasons() const {
    std::string text;
    for (SimMember* const member : all_) {
      absl::StrAppend(&text, "\n  ", member->name(), member->running() ? " runs" : ": ",
                      member->ready() ? ", ready" : "", machines_.TextOf(member));
    }
    return text;
  }

  // --- Steps ---

  bool TakeOnAll(Verb verb) {
    if (verb == Verb::kAdvice) return FollowAdvice();
    if (verb == Verb::kRewind) return Rewind();
    if (verb == Verb::kRollback) return RollBack();
    if (verb != Verb::kImage || !IsWhole()) return false;
    images_.clear();
    for (SimMember* const member : all_) images_.push_back(member->disk().CopyFiles(kDataDir));
    checker_.AfterImage();
    return true;
  }

  // The members get a new archive, so the first one never shows the restored cluster.
  bool Rewind() {
    for (SimMember* const member : all_) machines_.Stop(member);
    if (machines_.RestoreFirstArchive(all_.front())) {
      checker_.AfterRestore();
      ChangeArchive();
    }
    for (SimMember* const member : all_) Restart(member);
    return true;
  }

  void ChangeArchive() {
    machines_.ChangeArchive();
    for (SimMember* const member : all_) Flags(member).backup = {};
  }

  bool RollBack() {
    if (images_.empty() || !checker_.MayRollBack()) return false;
    for (SimMember* const member : all_) {
      Heal(member);
      machines_.Stop(member);
      member->disk().PutFiles(images_[static_cast<size_t>(member->index())]);
    }
    checker_.AfterRollback();
    const archive::Catalog before = machines_.Catalog();
    for (SimMember* const member : all_) Restart(member);
    if (!layout_.has_archive || !Await([this] { return IsWhole(); })) return true;
    const auto doctor_tells = [this] {
      const archive::DryRun found =
          Leader() == nullptr ? archive::DryRun() : machines_.DryRunOf(Leader());
      return found.rival.has_value() && found.repeats_revisions;
    };
    const auto has_lost_writes = [this](const archive::Timeline& one) {
      return one.BootstrapId() == HistoryOf(Leader()) &&
             one.newest.revision > Leader()->server().store().revision();
    };
    if (std::ranges::any_of(before.timelines, has_lost_writes) && !Await(doctor_tells)) {
      checker_.Fail("doctor hides a rollback", Reasons());
    }
    // The checker knows one past for each history, so the old archive is put away.
    for (SimMember* const member : all_) machines_.Stop(member);
    ChangeArchive();
    for (SimMember* const member : all_) Restart(member);
    return true;
  }

  bool TakeOn(SimMember* member, const Step& step) {
    using enum Verb;
    const bool was_alive = member->alive();
    switch (step.verb) {
      case kWrite:
        if (!Leads(member)) return false;
        checker_.Write(member);
        return true;
      case kStop:
        machines_.Stop(member);
        return was_alive;
      case kStart:
        if (!was_alive) Restart(member);
        return !was_alive;
      case kPause:
        if (!member->running() || member->paused()) return false;
        member->SetPaused(true);
        return true;
      case kCut:
        return CutOff(member, step);
      case kHeal:
        return Heal(member);
      case kEmpty:
        Empty(member);
        return true;
      case kPrepare:
        return RunCommand(member, /*overrules=*/false) || was_alive;
      case kFailover:
      case kOverrule:
        return FailOver(member, step.verb == kOverrule) || was_alive;
      case kForce:
        Flags(member).force_new_cluster = true;
        Restart(member);
        Flags(member).force_new_cluster = false;
        return true;
      case kRestore:
        Empty(member);
        Flags(member).backup.restores_if_empty = true;
        Restart(member);
        return true;
      case kAlone:
      case kList:
        if (Flags(member).IsAuto() == (step.verb == kList)) return false;
        machines_.SetList(member, step.verb == kList);
        Restart(member);
        return true;
      case kWait:
        member->clock().JumpWall(absl::Hours(24));
        return checker_.AfterDay(member);
      case kAdvice:
      case kRewind:
      case kImage:
      case kRollback:
        break;
    }
    return false;
  }

  void Restart(SimMember* member) {
    machines_.Stop(member);
    checker_.BeforeStart(member);
    member->Start();
  }

  void Empty(SimMember* member) {
    machines_.Stop(member);
    machines_.SetAside(member);
    checker_.AfterSetAside(member);
  }

  bool SetLink(SimMember* a, SimMember* b, bool is_up) {
    if (machines_.AreLinked(a, b) == is_up) return false;
    machines_.network().Cut(a->index(), b->index(), !is_up);
    machines_.network().Cut(b->index(), a->index(), !is_up);
    return true;
  }

  // Its clients are writing at that moment.
  bool CutOff(SimMember* member, const Step& step) {
    bool has_effect = false;
    for (SimMember* const other : all_) {
      if (!step.Includes(layout_, other->index())) has_effect |= SetLink(member, other, false);
    }
    for (int i = 0; has_effect && Leads(member) && i < kWritesInFlight; ++i) checker_.Write(member);
    return has_effect;
  }

  bool Heal(SimMember* member) {
    bool has_effect = member->paused();
    if (has_effect) member->SetPaused(false);
    for (SimMember* const other : all_) has_effect |= SetLink(member, other, true);
    return has_effect;
  }

  bool RunCommand(SimMember* member, bool overrules) {
    machines_.Stop(member);
    checker_.BeforeCommand(member);
    machines_.StartFailover(member, overrules);
    if (!Await([member] { return !member->alive(); })) checker_.Fail("the command hangs", "");
    if (!machines_.Says(member, "is the only voter")) return false;
    checker_.AfterCommand(member, overrules);
    return true;
  }

  bool FailOver(SimMember* member, bool overrules) {
    if (!RunCommand(member, overrules)) return false;
    Restart(member);
    return true;
  }

  // --- Advice: the remedies that members and commands print, and those of doctor ---

  static std::string RestoredMark() { return server::RestoredMarkPath(server::DataDir(kDataDir)); }

  // The settings with which the member has printed the remedy; nullopt: it has not.
  std::optional<server::Setup> Printed(SimMember* member, Remedy remedy) const {
    for (const std::optional<uint64_t> id : {std::optional<uint64_t>(), {member->id()}, {0}}) {
      for (const bool has_data : {true, false}) {
        server::Setup setup = SetupOf(Flags(member), id);
        setup.has_data = has_data;
        setup.mark = RestoredMark();
        if (machines_.Says(member, Advice(remedy, setup))) return setup;
      }
    }
    return std::nullopt;
  }

  // Ends at the first step that fails.
  bool Follow(SimMember* member, Remedy remedy, const server::Setup& setup) {
    machines_.Note(absl::StrCat(member->name(), ": ", Advice(remedy, setup)));
    return std::ranges::all_of(StepsOf(remedy, setup),
                               [&](server::RemedyStep step) { return TakeStep(member, step); });
  }

  bool TakeStep(SimMember* member, server::RemedyStep step) {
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
        return TakeVariables(member);
      case kListMembers:
        machines_.SetList(member, /*lists_all=*/true);
        return true;
      case kSetAside:
        Empty(member);
        checker_.ExpectJoin(member);
        return true;
      case kCompareWrites:  // the checker holds the command to what it announces
        return true;
      case kFailOver:
      case kOverruleFailover:
        return RunCommand(member, step == kOverruleFailover);
      case kRestoreAtStart:
        for (SimMember* const one : all_) {
          Flags(one).backup.restores_if_empty = true;
          Restart(one);
        }
        return true;
      case kDeleteMark:
        return base::RemoveDurably(member->disk(), RestoredMark()).ok();
      case kStart:
        Restart(member);
        return true;
      case kRestoreAlone:
      case kSalvage:
      case kExportSnapshot:
        break;
    }
    checker_.Fail("advice for corrupt files, which no story has", member->name());
    return false;
  }

  // Returns whether the leader has answered with success.
  bool AskLeader(const char* method, const std::string& request) {
    const auto is_done = std::make_shared<bool>(false);
    if (Leader() != nullptr)
      machines_.Call(Leader(), method, request, [is_done](const auto&) { *is_done = true; });
    return Await([is_done] { return *is_done; }, kReaction);
  }

  bool RemoveFromCluster(SimMember* member) {
    if (Leader() == nullptr) return false;
    for (const membership::Member& listed : Leader()->server().cluster().members()) {
      if (!listed.HasAnyOf(member->peer_urls())) continue;
      etcdserverpb::MemberRemoveRequest request;
      request.set_id(listed.id);
      return AskLeader("/etcdserverpb.Cluster/MemberRemove", request.SerializeAsString());
    }
    return true;
  }

  bool AddToCluster(SimMember* member) {
    etcdserverpb::MemberAddRequest request;
    request.add_peerurls(member->peer_urls().front());
    request.set_islearner(Flags(member).IsAuto());
    if (Leader() != nullptr) listed_ = Leader()->server().cluster().members();
    return AskLeader("/etcdserverpb.Cluster/MemberAdd", request.SerializeAsString());
  }

  bool TakeVariables(SimMember* member) {
    machines_.SetList(member, /*lists_all=*/false);
    Flags(member).initial_cluster_state = "existing";
    for (SimMember* const other : all_) {
      const auto is_it = [other](const auto& one) { return one.HasAnyOf(other->peer_urls()); };
      if (std::ranges::none_of(listed_, is_it)) continue;
      Flags(member).initial_cluster.push_back(
          {other->name(), Flags(other).initial_advertise_peer_urls});
    }
    return true;
  }

  bool FollowAdvice() {
    if (IsWhole()) return false;
    machines_.Note("the members say:" + Reasons());
    if (SimMember* const leader = Leader()) return JoinAllTo(leader);
    for (SimMember* const member : all_) {
      if (machines_.Says(member, server::kPageOnTimelines)) {
        const std::string newest = machines_.Catalog().timelines.back().id.Name();
        for (SimMember* const one : all_) Flags(one).backup.restore_timeline = newest;
        return Follow(member, Remedy::kRestoreAtStart, {});
      }
      if (Printed(member, Remedy::kRestoreAtStart))
        return Follow(member, Remedy::kRestoreAtStart, {});
      if (!machines_.Says(member, "holds a cluster of one")) continue;
      // The operator keeps the first of several clusters of one.
      JoinAllTo(member);
      Restart(member);
      return true;
    }
    return RegainQuorum();
  }

  bool JoinAllTo(SimMember* kept) {
    bool has_effect = false;
    for (SimMember* const member : all_) {
      if (member == kept) continue;
      const server::Setup own = SetupOf(Flags(member), member->id());
      if (const auto setup = Printed(member, Remedy::kJoinAgain)) {
        Follow(member, Remedy::kJoinAgain, *setup);
      } else if (const auto marked = Printed(member, Remedy::kDeleteMark)) {
        Follow(member, Remedy::kDeleteMark, *marked);
      } else if (member->running() && HistoryOf(member) != HistoryOf(kept)) {
        Follow(member, Remedy::kJoinAgain, own);  // doctor reports two clusters
      } else if (!member->alive()) {
        Follow(member, Remedy::kStartMember, own);
      } else {
        continue;
      }
      has_effect = true;
    }
    return has_effect;
  }

  // Tries each member, and overrules a refusal only where that is offered and nothing else helps.
  bool RegainQuorum() {
    for (const bool may_overrule : {false, true}) {
      for (SimMember* const member : all_) {
        if (machines_.Says(member, "this member is empty")) continue;
        if (Follow(member, Remedy::kFailOver, SetupOf(Flags(member)))) return true;
        const bool has_overruled = may_overrule && Printed(member, Remedy::kOverruleFailover) &&
                                   Follow(member, Remedy::kOverruleFailover, {});
        Restart(member);
        if (has_overruled) return true;
        Settle();
        if (Leader() != nullptr) return true;
      }
    }
    return true;
  }

  const Layout& layout_;
  Machines machines_;
  const std::vector<SimMember*>& all_ = machines_.all();
  StoryChecker checker_{&machines_};
  std::vector<SimDisk::Files> images_;      // of each disk
  std::vector<membership::Member> listed_;  // before the last `member add`
};

}  // namespace

Outcome Play(const Story& story, PlayOptions options) {
  Operator person(story, options.is_verbose);
  Outcome outcome;
  person.Found();
  for (const Step& step : story.steps) {
    if (person.failure().empty()) outcome.ends_with_effect = person.Take(step);
  }
  if (outcome.ends_with_effect || !options.skips_idle_end) {
    if (person.failure().empty()) person.Recover();
    if (person.failure().empty()) person.LoseAllButOne();
  }
  outcome.failure = person.failure();
  return outcome;
}

}  // namespace etcdd::sim
