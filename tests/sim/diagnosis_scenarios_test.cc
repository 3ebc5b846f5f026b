// Random faults that last, under load. Each member must name them and nothing else as causes, and
// its word about how many members may fail must hold.

#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "server/base/random.h"
#include "server/member/status/overview.h"
#include "tests/sim/diagnosis_checker.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

using Names = std::set<std::string>;

class DiagnosisScenario : public Scenario, public ::testing::WithParamInterface<uint64_t> {
 protected:
  SimMember* AnyOf(const std::vector<SimMember*>& members) {
    return members[random_->Uniform(members.size())];
  }
  std::vector<SimMember*> Awake() {
    std::vector<SimMember*> members = sim_->cluster().Active();
    std::erase_if(members, [](SimMember* each) { return !each->running() || each->paused(); });
    return members;
  }
  static std::string Named(const std::string& name, SimMember* member) {
    return absl::StrCat(name, " ", member->id());
  }
  // A question needs both directions.
  bool Reaches(SimMember* from, SimMember* to) {
    return to->running() && !to->paused() && !sim_->network().IsCut(from->index(), to->index()) &&
           !sim_->network().IsCut(to->index(), from->index());
  }

  void Strike() {
    SimMember* const victim = AnyOf(Awake());
    SimMember* const other = AnyOf(Awake());
    switch (random_->Uniform(6)) {
      case 0:
        return Crash(victim);
      case 1:
        return victim->SetPaused(true);
      case 2:
        return StallDisk(victim, absl::Seconds(60));
      case 3:
        return Cut(victim, true);
      default:
        if (victim != other) sim_->network().Cut(victim->index(), other->index(), true);
    }
  }

  // What `asker` can know of the faults.
  Names Causes(SimMember* asker) {
    std::vector<SimMember*> answering = Awake();
    std::erase_if(answering, [&](SimMember* each) { return !Reaches(asker, each); });
    Names causes;
    for (SimMember* const each : answering) {
      if (each->server().disk().Stall()) causes.insert(Named("disk_stalled", each));
    }
    size_t running = 0;
    for (SimMember* const to : sim_->cluster().Active()) {
      if (std::ranges::none_of(answering, [&](SimMember* from) { return Reaches(from, to); })) {
        causes.insert(Named("member_unreachable", to));
        continue;
      }
      ++running;
      for (SimMember* const from : answering) {
        if (!Reaches(from, to)) causes.insert(Named("peer_link_down", from));
      }
    }
    if (running <= sim_->cluster().Active().size() / 2) causes.insert("no_quorum 0");
    return causes;
  }

  void ExpectCausesFirst(SimMember* asker) {
    const Names causes = Causes(asker);
    std::vector<std::string> shown = ConditionsOfFaults(*asker);
    if (causes.empty()) {
      EXPECT_EQ(shown, std::vector<std::string>()) << asker->name();
    }
    const auto is_effect = [](const std::string& name) {
      return name.starts_with("no_leader") || name.starts_with("member_behind") ||
             name.starts_with("requests_time_out") || name.starts_with("member_unknown");
    };
    while (!shown.empty() && is_effect(shown.back())) shown.pop_back();
    EXPECT_EQ(Names(shown.begin(), shown.end()), causes) << asker->name();
  }

  bool TakesAWrite() {
    for (int i = 0; i < 4; ++i) {
      for (SimMember* const each : Awake()) {
        const Operation put = Client::Put("probe", absl::StrCat("probe ", ++probes_));
        if (sim_->Ask(each, put).result == Result::kOk) return true;
      }
      RunFor(absl::Seconds(3));
    }
    return false;
  }

  const std::unique_ptr<base::Random> random_ = base::NewSeededRandom(GetParam());
  int probes_ = 0;
};

TEST_P(DiagnosisScenario, NamesTheCausesAndWhatMayFail) {
  const int size = GetParam() % 3 == 0 ? 3 : 5;
  Start(size);
  StartClients();
  RunFor(absl::Seconds(5));
  for (SimMember* const each : Awake()) {
    const std::string& summary = each->server().overview().last().summary();
    EXPECT_EQ(summary.substr(0, summary.find('.')),
              size == 3 ? "All is well; 1 member may fail" : "All is well; 2 members may fail");
  }
  for (uint64_t faults = random_->Uniform(size == 3 ? 3 : 4); faults > 0; --faults) Strike();
  RunFor(absl::Seconds(2 * kTimeoutsToDiagnose));
  uint32_t tolerated = 0;
  for (SimMember* const each : Awake()) {
    ExpectCausesFirst(each);
    tolerated = std::max(tolerated, each->server().overview().last().failures_tolerated());
  }
  // Members whose word counts towards the quorum are the worst to lose, and the leader is one.
  for (uint32_t i = 0; i < tolerated; ++i) {
    SimMember* const leader = sim_->cluster().Leader();
    const bool takes_leader = leader != nullptr && !leader->paused() && random_->Uniform(2) == 0;
    Crash(takes_leader ? leader : AnyOf(Awake()));
  }
  if (tolerated > 0) {
    EXPECT_TRUE(TakesAWrite()) << "after the loss of " << tolerated;
  }
  Finish();
}

INSTANTIATE_TEST_SUITE_P(Seeds, DiagnosisScenario, ::testing::Range<uint64_t>(0, 200));

}  // namespace
}  // namespace etcdd::sim
