// Changes of membership and of the leader, at the worst of times.

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "tests/sim/chaos.h"

namespace etcdd::sim {
namespace {

// A request for a change that nobody answers is dead after this time (SRV-020).
constexpr absl::Duration kChangeTimeout = absl::Seconds(9);
constexpr size_t kMachinesMax = 9;
constexpr size_t kActiveMax = 7;
constexpr size_t kActiveMin = 2;

}  // namespace

// Now and then a second learner follows the first.
void Chaos::AddMembers() {
  SimMember* const through = RandomRunning();
  if (through == nullptr) return;
  const bool is_learner = random_->Uniform(2) == 0;
  AddMember(through, is_learner);
  if (!is_learner || random_->Uniform(3) != 0) return;
  world_->PostAfter(Up(absl::Seconds(1)), [this, through] {
    if (!healed_ && through->running()) AddMember(through, /*is_learner=*/true);
  });
}

void Chaos::AddMember(SimMember* through, bool is_learner) {
  if (operating_) return;
  if (cluster_->members().size() >= kMachinesMax || cluster_->Active().size() >= kActiveMax) return;
  last_change_ = scheduler_->Now();
  SimMember* const machine = cluster_->AddMachine();
  undecided_.insert(machine);
  Note(machine, is_learner ? "is to be added as a learner" : "is to be added");
  through->strand().Post([this, through, machine, is_learner] {
    through->server().members().Add(
        machine->peer_urls(), is_learner, [this, through, machine](absl::StatusOr<uint64_t> id) {
          if (through->ending()) return;
          world_->Post([this, machine, id = std::move(id)] {
            trace_->Add(scheduler_->Now(),
                        absl::StrCat(machine->name(), " added: ", id.status().ToString()));
            if (id.ok()) Join(machine, *id);
          });
        });
  });
}

void Chaos::Join(SimMember* machine, uint64_t id) {
  trace_->Count("member added");
  added_as_[machine->index()] = id;
  undecided_.erase(machine);
  StartLater(machine, absl::Seconds(2));
}

bool Chaos::IsRemoved(SimMember* machine) {
  const auto id = added_as_.find(machine->index());
  SimMember* const best = cluster_->MostAdvanced();
  return id != added_as_.end() && best != nullptr && best->server().cluster().IsRemoved(id->second);
}

void Chaos::PromoteLearner() {
  SimMember* const through = RandomRunning();
  if (through == nullptr) return;
  const std::vector<uint64_t> learners = through->server().cluster().Learners();
  if (learners.empty()) return;
  const uint64_t id = learners[random_->Uniform(learners.size())];
  through->strand().Post([this, through, id] {
    through->server().members().Promote(id, [this, through, id](absl::Status status, std::string) {
      if (through->ending()) return;
      trace_->Add(scheduler_->Now(), absl::StrCat("promoting ", id, ": ", status.ToString()));
      if (status.ok()) trace_->Count("learner promoted");
    });
  });
}

void Chaos::RemoveMember() {
  SimMember* const through = RandomRunning();
  if (through == nullptr || cluster_->Active().size() <= kActiveMin) return;
  const auto members = through->server().cluster().members();
  if (members.size() <= kActiveMin) return;
  RemoveMember(through, members[random_->Uniform(members.size())]);
}

void Chaos::RemoveMember(SimMember* through, const membership::Member& chosen) {
  if (operating_) return;
  SimMember* machine = nullptr;
  for (SimMember* const member : cluster_->Active()) {
    if (member->peer_urls() == chosen.peer_urls) {
      machine = member;
    } else if (member->disk().storage_damaged() || member->disk().log_damaged() ||
               member->has_damage_note()) {
      return;  // a damaged member needs the others
    }
  }
  last_change_ = scheduler_->Now();
  const uint64_t id = chosen.id;
  asked_to_remove_.insert(id);
  dismissed_.insert(machine);
  through->strand().Post([this, through, machine, id] {
    through->server().members().Remove(id, [=, this](absl::Status status, std::string) {
      if (through->ending()) return;
      trace_->Add(scheduler_->Now(), absl::StrCat("removing ", id, ": ", status.ToString()));
      if (!status.ok()) return;
      trace_->Count("member removed");
      removed_[machine] = id;
    });
  });
}

// A member whose repair is refused stops, and its service manager starts it again and again.
void Chaos::RetireIfGone(SimMember* machine, SimMember* best) {
  const membership::Cluster& known = best->server().cluster();
  const bool listed = std::ranges::any_of(
      known.members(), [&](const auto& one) { return one.peer_urls == machine->peer_urls(); });
  const auto removed = removed_.find(machine);
  if (listed && removed != removed_.end() && known.IsRemoved(removed->second)) {
    cluster_->Fail(absl::StrCat(machine->name(), " is back, though an operator has removed it"));
  }
  if (listed || machine->alive() || !machine->disk().log_damaged() ||
      !known.IsRemoved(machine->id()) || best->server().members().Vacancy(machine->id())) {
    return;
  }
  Note(machine, dismissed_.contains(machine) ? "stays removed" : "is left to the operator");
  machine->Retire();
}

void Chaos::MoveLeader() {
  SimMember* const leader = cluster_->Leader();
  if (leader == nullptr) return;
  const std::vector<uint64_t> voters = leader->server().cluster().Voters();
  if (voters.size() < 2) return;
  const uint64_t target = voters[random_->Uniform(voters.size())];
  leader->strand().Post([this, leader, target] {
    leader->server().leadership().Move(target, [this, leader](absl::Status status, std::string) {
      if (leader->ending()) return;
      trace_->Add(scheduler_->Now(), absl::StrCat("leader moved: ", status.ToString()));
      if (status.ok()) trace_->Count("leader moved");
    });
  });
}

bool Chaos::ResolveMembers() {
  SimMember* const best = cluster_->MostAdvanced();
  if (best == nullptr || operating_) return false;
  for (const auto& machine : cluster_->members()) {
    if (!machine->retired()) RetireIfGone(machine.get(), best);
  }
  const auto members = best->server().cluster().members();
  bool decided = true;
  for (SimMember* const machine : cluster_->Active()) {
    if (!undecided_.contains(machine)) continue;
    const auto found = std::find_if(members.begin(), members.end(), [&](const auto& member) {
      return member.peer_urls == machine->peer_urls();
    });
    if (found == members.end()) continue;  // perhaps on its way in a log
    Join(machine, found->id);
    decided = false;
  }
  for (SimMember* const member : cluster_->Active()) {
    if (undecided_.contains(member)) continue;
    // A member that was removed while it did not run, or could not be told, stops when it hears.
    const bool known = std::any_of(members.begin(), members.end(), [&](const auto& record) {
      return member->ready() && record.id == member->server().identity().member_id;
    });
    decided &= known && !member->has_damage_note();
  }
  if (!decided || best->server().leader() == 0 ||
      scheduler_->Now() < last_change_ + kChangeTimeout * pace_ ||
      best->server().applied_index() < best->server().committed_index()) {
    return false;
  }
  for (SimMember* const machine : undecided_) machine->Retire();
  undecided_.clear();
  return true;
}

}  // namespace etcdd::sim
