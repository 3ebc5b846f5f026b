#include "tests/sim/operator/incident_checker.h"

#include <algorithm>
#include <array>
#include <functional>
#include <tuple>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace etcdd::sim {
namespace {

bool IsClusterOfOne(DiskFate fate) {
  return fate == DiskFate::kRestoredAlone || fate == DiskFate::kFailedOver ||
         fate == DiskFate::kForced;
}

bool IsByPerson(DiskFate fate) { return fate == DiskFate::kRestored || IsClusterOfOne(fate); }

bool ReportsOtherData(SimMember* member) {
  using enum base::ConditionKind;
  return std::ranges::any_of(
      std::array{kOtherCluster, kTwoClusters, kMembersDiverged, kCorruptionAlarm},
      [member](auto kind) { return Reports(member, kind); });
}

// Whether its settings or its cluster have the other's address. Requires: it runs.
bool Knows(SimMember* member, SimMember* other) {
  const auto is_other = [other](const auto& one) { return one.HasAnyOf(other->peer_urls()); };
  return std::ranges::any_of(member->server().cluster().members(), is_other) ||
         std::ranges::count(member->settings().flags.initial_cluster, other->name(),
                            &server::InitialMember::name) > 0;
}

bool HasInFiles(const SimDisk::Files& files, const std::string& key) {
  const auto in_file = [&](const auto& file) { return absl::StrContains(file.second, key); };
  const auto in_record = [&](const auto& one) { return absl::StrContains(std::get<2>(one), key); };
  return std::ranges::any_of(files.contents, in_file) ||
         std::ranges::any_of(files.backends, [&](const auto& backend) {
           return std::ranges::any_of(backend.second, in_record);
         });
}

}  // namespace

// --- What has happened ---------------------------------------------------------------------------

void IncidentChecker::StartWrites() {
  for (SimMember* const member : machines_.all()) {
    Seen& seen = seen_[member];
    seen.last_write.clear();
    if (!member->ready()) continue;
    Refresh(member);
    seen.last_write = absl::StrCat("<key ", ++writes_, ">");
    machines_.Put(member, seen.last_write, [this, &seen, key = seen.last_write](int64_t) {
      acknowledged_.insert(key);
      seen.keys.insert(key);
      if (is_past_) {
        past_keys_.insert(key);
        old_history_ = seen.history;
        return;
      }
      seen.has_served = true;
      if (seen.origin != Origin::kStranger) stored_.insert(key);
      if (seen.origin == Origin::kPerson) persons_keys_[seen.history].insert(key);
      if (seen.origin != Origin::kOld) return;
      old_keys_.insert(key);
      has_served_rolled_back_ |= !std::ranges::includes(seen.keys, past_keys_);
    });
  }
}

bool IncidentChecker::AwaitsWrites() const {
  return std::ranges::any_of(machines_.all(), [this](SimMember* member) {
    const std::string& key = seen_.at(member).last_write;
    return !key.empty() && !acknowledged_.contains(key) && member->ready();
  });
}

void IncidentChecker::SetFate(SimMember* member, DiskFate fate) {
  Seen& seen = seen_[member];
  seen = {.fate = fate,
          .keys = {},
          .life = member->life(),
          .has_booted = seen.has_booted,
          .last_write = {}};
  if (fate == DiskFate::kEmpty || fate == DiskFate::kStranger) {
    seen.origin = fate == DiskFate::kEmpty ? Origin::kNone : Origin::kStranger;
    return;
  }
  const bool is_whole =
      fate == DiskFate::kIntact || fate == DiskFate::kFailedOver || fate == DiskFate::kForced;
  seen.keys = is_whole ? past_keys_ : snapshot_keys_;
  if (IsByPerson(fate)) seen.origin = Origin::kPerson;
  has_past_ = true;
  has_intact_disk_ |= is_whole;
}

void IncidentChecker::AfterDisksChanged() {
  is_past_ = false;
  stored_ = KeysOnDisks();
}

void IncidentChecker::AfterSetAside(const SimMember* member) {
  Seen& seen = seen_[member];
  seen = {.fate = DiskFate::kEmpty,
          .origin = Origin::kNone,
          .keys = {},
          .life = member->life(),
          .has_booted = true,
          .last_write = {}};
}

// Requires: the member is ready.
void IncidentChecker::Refresh(SimMember* member) {
  Seen& seen = seen_[member];
  seen.keys.clear();
  for (const std::string& key : acknowledged_) {
    if (Holds(member, key)) seen.keys.insert(key);
  }
  seen.history = HistoryOf(member);
  seen.cluster_id = member->server().identity().cluster_id;
  seen.member_id = member->server().identity().member_id;
  seen.has_writes = member->server().store().revision() > 1;
  if (is_past_ || seen.origin == Origin::kStranger) return;
  if (!std::ranges::includes(seen.keys, snapshot_keys_)) {
    seen.origin = Origin::kCreatedEmpty;
  } else {
    seen.origin = seen.history == old_history_ ? Origin::kOld : Origin::kPerson;
  }
}

void IncidentChecker::AfterTick() {
  for (SimMember* const member : machines_.all()) {
    if (member->ready() && HistoryOf(member) != seen_[member].history) Refresh(member);
  }
}

IncidentChecker::Keys IncidentChecker::KeysOnDisks() {
  Keys keys;
  for (SimMember* const member : machines_.all()) {
    const SimDisk::Files files = member->disk().CopyFiles(kDataDir);
    for (const std::string& key : acknowledged_) {
      if (!keys.contains(key) && HasInFiles(files, key)) keys.insert(key);
    }
  }
  return keys;
}

bool IncidentChecker::Serves(SimMember* member) {
  return member->ready() && acknowledged_.contains(seen_[member].last_write);
}

int IncidentChecker::CountBooted(DiskFate fate) {
  return static_cast<int>(std::ranges::count_if(
      seen_, [fate](const auto& one) { return one.second.has_booted && one.second.fate == fate; }));
}

// --- The checks ----------------------------------------------------------------------------------

void IncidentChecker::AfterStep() {
  const auto has_past = [this](SimMember* peer) {
    const Seen& seen = seen_[peer];
    return peer->running() && seen.origin == Origin::kOld;
  };
  for (SimMember* const member : machines_.all()) {
    if (member->ready()) Refresh(member);
  }
  const bool is_reached = std::ranges::any_of(machines_.all(), has_past);
  for (SimMember* const member : machines_.all()) {
    Seen& seen = seen_[member];
    if (seen.origin != Origin::kCreatedEmpty) continue;
    // With writes, it stops only for a leader that counts its member in the same cluster.
    const auto leads_it = [&](SimMember* peer) {
      return has_past(peer) && Leads(peer) &&
             peer->server().identity().cluster_id == seen.cluster_id &&
             peer->server().cluster().member(seen.member_id) != nullptr;
    };
    const bool has_writes = std::ranges::any_of(seen_, [&seen](const auto& one) {
      return one.second.history == seen.history && one.second.has_writes;
    });
    seen.is_warned |= member->alive() &&
                      (has_writes ? std::ranges::any_of(machines_.all(), leads_it) : is_reached);
    if (!seen.is_warned || !member->ready()) continue;
    Fail(is_reached ? "an empty cluster serves beside a peer with its past"
                    : "an empty cluster serves again after a restart",
         member->name());
  }
}

bool IncidentChecker::MustServe(SimMember* member) {
  const Seen& seen = seen_[member];
  const auto count = [this](const std::function<bool(const Seen&)>& is_counted) {
    return std::ranges::count_if(seen_, [&](const auto& one) { return is_counted(one.second); });
  };
  if (!seen.has_booted) return false;
  if (seen.fate == DiskFate::kStranger) {
    return count([](const Seen& one) {
             return one.fate == DiskFate::kStranger && !one.has_booted;
           }) == 0;
  }
  const auto persons =
      count([](const Seen& one) { return one.has_booted && IsByPerson(one.fate); });
  if (seen.fate == DiskFate::kIntact) return persons == 0 && CountBooted(DiskFate::kIntact) >= 2;
  if (seen.fate == DiskFate::kRestored)
    return CountBooted(DiskFate::kRestored) >= 2 && persons == CountBooted(DiskFate::kRestored);
  // It may wait for the operator if the old cluster has taken writes since the command.
  return IsClusterOfOne(seen.fate) && persons == 1 &&
         (old_keys_.empty() || (seen.has_served && seen.origin == Origin::kPerson));
}

// `member` serves, and lacks an acknowledged write that `other` has.
std::string IncidentChecker::ComplaintOfPair(SimMember* member, SimMember* other) {
  const Seen& own = seen_[member];
  const Seen& theirs = seen_[other];
  if (Serves(other)) {
    const bool is_known = Knows(member, other) || own.origin == Origin::kCreatedEmpty;
    if (ReportsOtherData(member) || (!is_known && !Knows(other, member))) return "";
    if (!is_known && ReportsOtherData(other)) return "";
    return "two clusters serve, and one does not say so";
  }
  // The person has given those writes up.
  if (own.origin == Origin::kPerson && theirs.origin != Origin::kPerson) return "";
  if (ReportsOtherData(member) || ReportsOtherData(other)) return "";
  if (!other->running() && !machines_.TextOf(other).empty()) return "";
  return "a member serves an older store, and nobody says so";
}

std::string IncidentChecker::Complaint() {
  for (SimMember* const member : machines_.all()) {
    if (member->ready()) Refresh(member);
  }
  for (SimMember* const member : machines_.all()) {
    const Seen& own = seen_[member];
    if (!Serves(member)) {
      if (!MustServe(member)) continue;
      if (own.fate == DiskFate::kStranger || CountBooted(DiskFate::kStranger) > 0) {
        if (!own.has_served || own.fate == DiskFate::kStranger)
          return "a stranger stops a member, or is stopped";
      }
      return IsByPerson(own.fate) ? "a restore or failover does not serve"
                                  : "an intact quorum does not serve";
    }
    for (SimMember* const other : machines_.all()) {
      const Seen& theirs = seen_[other];
      if (!theirs.has_booted || own.origin == Origin::kStranger ||
          theirs.origin == Origin::kStranger || std::ranges::includes(own.keys, theirs.keys)) {
        continue;
      }
      if (std::string complaint = ComplaintOfPair(member, other); !complaint.empty()) {
        return complaint;
      }
    }
  }
  return "";
}

void IncidentChecker::AfterRecovery() {
  SimMember* const member = machines_.all().front();
  if (!failure().empty()) return;
  if (!Serves(member)) return Fail("the cluster takes no write", "");
  Refresh(member);
  const auto holds_all = [&](const Keys& keys) {
    return std::ranges::includes(seen_[member].keys, keys);
  };
  if (has_past_ && !holds_all(snapshot_keys_)) Fail("the advice ends with an empty cluster", "");
  const auto is_kept = [&](const auto& history) { return holds_all(history.second); };
  if (!persons_keys_.empty() && std::ranges::none_of(persons_keys_, is_kept)) {
    Fail("a restore or failover is undone", "");
  }
  const bool is_restored = std::ranges::any_of(seen_, [](const auto& one) {
    return one.second.fate == DiskFate::kRestored || one.second.fate == DiskFate::kRestoredAlone;
  });
  if (has_intact_disk_ && !has_served_rolled_back_ && !is_restored && !holds_all(past_keys_)) {
    Fail("the advice ends with an older store", "");
  }
  const Keys left = KeysOnDisks();
  for (const std::string& key : stored_) {
    if (!left.contains(key)) Fail("an acknowledged write is deleted", key);
  }
}

// --- What the operator knows ---------------------------------------------------------------------

std::vector<SimMember*> IncidentChecker::WarnedEmptyClusters() {
  std::vector<SimMember*> warned = machines_.all();
  std::erase_if(warned, [this](SimMember* member) { return !seen_[member].is_warned; });
  return warned;
}

std::vector<SimMember*> IncidentChecker::ByWorth() {
  const auto worth = [this](SimMember* member) {
    const Seen& seen = seen_[member];
    // A restore that has missed the quorum of the old cluster is unfinished.
    const bool is_unfinished = seen.fate == DiskFate::kRestored && !seen.has_served &&
                               (!old_keys_.empty() || !persons_keys_.empty());
    const bool has_given_up =
        (seen.fate == DiskFate::kFailedOver || seen.fate == DiskFate::kForced) &&
        !seen.has_served && !old_keys_.empty();
    return std::tuple(!is_unfinished && !has_given_up, seen.origin,
                      seen.has_served && member->ready(), seen.has_served, seen.keys.size());
  };
  std::vector<SimMember*> members = machines_.all();
  std::ranges::stable_sort(members, std::greater(), worth);
  return members;
}

std::vector<SimMember*> IncidentChecker::UnwantedServers() {
  const Seen& best = seen_[ByWorth().front()];
  std::vector<SimMember*> unwanted = machines_.all();
  std::erase_if(unwanted, [&](SimMember* member) {
    return !member->ready() || seen_[member].origin >= best.origin ||
           std::ranges::any_of(machines_.all(), [&](SimMember* one) {
             return Leads(one) && seen_[one].origin == best.origin;
           });
  });
  return unwanted;
}

bool IncidentChecker::HaveSameKeys() {
  for (SimMember* const member : machines_.all()) Refresh(member);
  const Keys& first = seen_[machines_.all().front()].keys;
  return std::ranges::all_of(seen_, [&](const auto& one) { return one.second.keys == first; });
}

}  // namespace etcdd::sim
