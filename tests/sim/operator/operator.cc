#include "tests/sim/operator/operator.h"

#include <algorithm>
#include <vector>

#include "tests/sim/operator/advice_follower.h"
#include "tests/sim/operator/checker.h"
#include "tests/sim/operator/commands.h"
#include "tests/sim/operator/machines.h"

namespace etcdd::sim {
namespace {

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
    for (SimMember* const member : all_) commands_.Restart(member);
    if (!commands_.Await([this] { return commands_.IsWhole(); }))
      return checker_.Fail("no cluster forms", commands_.Reasons());
    commands_.MoveLeader(first);
    Take({Verb::kWrite});
  }

  // False: the step has changed nothing.
  bool Take(const Step& step) {
    machines_.Note("== " + step.Text());
    bool has_effect = TakeOnAll(step.verb);
    for (SimMember* const member : all_) {
      if (step.Includes(layout_, member->index())) has_effect |= TakeOn(member, step);
    }
    if (has_effect) commands_.Settle();
    checker_.ExpectJoin(nullptr);
    return has_effect;
  }

  void Recover() {
    for (const Verb verb : {Verb::kHeal, Verb::kList, Verb::kStart}) Take({verb});
    for (int round = 0;
         !commands_.Await([this] { return commands_.IsWhole(); }, (1 + round) * kReaction);
         ++round) {
      if (!failure().empty()) return;
      if (round == kAdviceRoundsMax)
        return checker_.Fail("the advice leads nowhere", commands_.Reasons());
      Take({Verb::kAdvice});
    }
    const size_t before = checker_.acknowledged();
    Take({Verb::kWrite});
    if (checker_.acknowledged() == before)
      checker_.Fail("the cluster takes no write", commands_.Reasons());
  }

  // Nothing that has happened may stand in the way of the next failover.
  void LoseAllButOne() {
    const auto follower = std::find_if_not(all_.rbegin(), all_.rend(), Leads);
    SimMember* const survivor = *follower;
    commands_.Await([&] { return !layout_.has_archive || IsArchived(survivor); });
    Take({Verb::kStop});
    Take({Verb::kFailover, survivor->index()});
    if (!Leads(survivor)) checker_.Fail("a needless refusal of a failover", commands_.Reasons());
  }

 private:
  static server::Config& Flags(SimMember* member) { return member->settings().flags; }

  bool IsArchived(SimMember* member) {
    return std::ranges::any_of(machines_.Catalog().timelines, [member](const auto& timeline) {
      return timeline.BootstrapId() == HistoryOf(member) &&
             timeline.newest.revision == member->server().store().revision();
    });
  }

  // --- Steps ---

  bool TakeOnAll(Verb verb) {
    if (verb == Verb::kAdvice) return !commands_.IsWhole() && advice_.FollowAll(all_);
    if (verb == Verb::kRewind) return Rewind();
    if (verb == Verb::kRollback) return RollBack();
    if (verb != Verb::kImage || !commands_.IsWhole()) return false;
    images_.clear();
    for (SimMember* const member : all_) images_.push_back(member->disk().CopyFiles(kDataDir));
    checker_.AfterImage();
    return true;
  }

  // The members get a new archive, so the first one never shows the restored cluster.
  bool Rewind() {
    for (SimMember* const member : all_) machines_.Stop(member);
    if (machines_.RestoreFirstArchive(all_, all_)) {
      checker_.AfterRestore();
      ChangeArchive();
    }
    for (SimMember* const member : all_) commands_.Restart(member);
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
    for (SimMember* const member : all_) commands_.Restart(member);
    if (!layout_.has_archive || !commands_.Await([this] { return commands_.IsWhole(); }))
      return true;
    const auto doctor_tells = [this] {
      const archive::DryRun found = commands_.Leader() == nullptr
                                        ? archive::DryRun()
                                        : machines_.DryRunOf(commands_.Leader());
      return found.rival.has_value() && found.repeats_revisions;
    };
    const auto has_lost_writes = [this](const archive::Timeline& one) {
      return one.BootstrapId() == HistoryOf(commands_.Leader()) &&
             one.newest.revision > commands_.Leader()->server().store().revision();
    };
    if (std::ranges::any_of(before.timelines, has_lost_writes) && !commands_.Await(doctor_tells)) {
      checker_.Fail("doctor hides a rollback", commands_.Reasons());
    }
    // The checker knows one past for each history, so the old archive is put away.
    for (SimMember* const member : all_) machines_.Stop(member);
    ChangeArchive();
    for (SimMember* const member : all_) commands_.Restart(member);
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
        if (!was_alive) commands_.Restart(member);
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
        commands_.Empty(member);
        return true;
      case kPrepare:
        return commands_.RunFailover(member, /*overrules=*/false) || was_alive;
      case kFailover:
      case kOverrule:
        return FailOver(member, step.verb == kOverrule) || was_alive;
      case kForce:
        Flags(member).force_new_cluster = true;
        commands_.Restart(member);
        Flags(member).force_new_cluster = false;
        return true;
      case kRestore:
        commands_.Empty(member);
        Flags(member).backup.restores_if_empty = true;
        commands_.Restart(member);
        return true;
      case kAlone:
      case kList:
        if (Flags(member).IsAuto() == (step.verb == kList)) return false;
        machines_.SetList(member, step.verb == kList);
        commands_.Restart(member);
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

  bool FailOver(SimMember* member, bool overrules) {
    if (!commands_.RunFailover(member, overrules)) return false;
    commands_.Restart(member);
    return true;
  }

  const Layout& layout_;
  Machines machines_;
  const std::vector<SimMember*>& all_ = machines_.all();
  StoryChecker checker_{&machines_};
  Commands commands_{&machines_, &checker_};
  AdviceFollower advice_{&machines_, &commands_, &checker_};
  std::vector<SimDisk::Files> images_;  // of each disk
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
