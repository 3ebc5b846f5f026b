#include "tests/sim/operator/commands.h"

#include <algorithm>
#include <memory>

#include "absl/strings/str_cat.h"
#include "server/member/status/overview.h"

namespace etcdd::sim {
namespace {

constexpr absl::Duration kStoryTick = absl::Milliseconds(100);

}  // namespace

bool Commands::Await(const std::function<bool()>& done, absl::Duration at_most) {
  for (; observer_.failure().empty() && !done(); at_most -= kStoryTick) {
    if (at_most <= absl::ZeroDuration()) return false;
    machines_.Advance(kStoryTick);
    observer_.AfterTick();
  }
  return observer_.failure().empty();
}

void Commands::Settle() {
  const auto is_deciding = [this](SimMember* member) {
    return machines_.Says(member, "it looks for a quorum") ||
           machines_.Says(member, "it asks its peers");
  };
  Await([&] { return std::ranges::none_of(machines_.all(), is_deciding); });
  Await([] { return false; }, kReaction);
  observer_.AfterStep();
}

void Commands::Restart(SimMember* member) {
  machines_.Stop(member);
  observer_.BeforeStart(member);
  member->Start();
}

void Commands::Empty(SimMember* member) {
  machines_.Stop(member);
  machines_.SetAside(member);
  observer_.AfterSetAside(member);
}

bool Commands::RunFailover(SimMember* member, bool overrules) {
  machines_.Stop(member);
  observer_.BeforeCommand(member);
  machines_.StartFailover(member, overrules);
  if (!Await([member] { return !member->alive(); })) observer_.Fail("the command hangs", "");
  if (!machines_.Says(member, "is the only voter")) return false;
  observer_.AfterCommand(member, overrules);
  return true;
}

bool Commands::Ask(SimMember* member, const char* method, const std::string& request) {
  const auto is_done = std::make_shared<bool>(false);
  machines_.Call(member, method, request, [is_done](const auto&) { *is_done = true; });
  return Await([is_done] { return *is_done; }, kReaction);
}

void Commands::MoveLeader(SimMember* to) {
  SimMember* const leader = Leader();
  if (leader == to) return;
  leader->strand().Post(
      [leader, id = to->id()] { leader->server().leadership().Move(id, [](auto, auto) {}); });
  Await([to] { return Leads(to); });
}

SimMember* Commands::Leader() const {
  const auto found = std::ranges::find_if(machines_.all(), Leads);
  return found == machines_.all().end() ? nullptr : *found;
}

bool Commands::IsWhole() const {
  SimMember* const leader = Leader();
  return leader != nullptr && std::ranges::all_of(machines_.all(), [leader](SimMember* member) {
           return member->ready() && member->server().leader() == leader->id() &&
                  (member->settings().flags.standby || !member->server().is_learner()) &&
                  HistoryOf(member) == HistoryOf(leader);
         });
}

std::string Commands::Reasons() const {
  std::string text;
  for (SimMember* const member : machines_.all()) {
    absl::StrAppend(&text, "\n  ", member->name(), member->running() ? " runs" : ": ",
                    member->ready() ? ", ready" : "", machines_.TextOf(member));
    if (!member->running()) continue;
    for (const v1::Condition& each : member->server().overview().last().conditions()) {
      absl::StrAppend(&text, ", ", each.name());
    }
  }
  return text;
}

}  // namespace etcdd::sim
