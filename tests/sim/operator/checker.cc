#include "tests/sim/operator/checker.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/membership/waiting_answers.h"

namespace etcdd::sim {
namespace {

bool IsOnlyMember(SimMember* member) { return member->server().cluster().members().size() == 1; }

}  // namespace

void StoryChecker::Write(SimMember* member) {
  const std::string key = absl::StrCat("k", ++keys_);
  machines_.Put(member, key, [this, key, history = HistoryOf(member)](int64_t revision) {
    acknowledged_.insert(key);
    watcher_ = {history, revision};
    if (histories_[history].writes.emplace(revision, key).second) return;
    Fail("one history uses a revision twice", absl::StrCat(revision));
  });
}

void StoryChecker::AddArchived(uint64_t own, Evidence* evidence) {
  for (const archive::Timeline& timeline : machines_.Catalog().timelines) {
    evidence->archived.insert(timeline.BootstrapId());
    evidence->revision = std::max(evidence->revision, timeline.newest.revision);
    if (timeline.BootstrapId() != own) continue;
    for (const auto& [revision, key] : histories_[own].writes) {
      if (revision <= timeline.newest.revision) evidence->keys.insert(key);
    }
  }
}

StoryChecker::Evidence StoryChecker::Gather(SimMember* member) {
  Evidence evidence;
  const uint64_t own = disks_[member].history;
  AddArchived(own, &evidence);
  if (!member->settings().flags.IsAuto()) return evidence;  // it lists nobody
  for (SimMember* const peer : machines_.all()) {
    const uint64_t history = HistoryOf(peer);
    if (peer == member || history == 0 || !machines_.AreLinked(member, peer)) continue;
    if (peer->ready() && peer->server().is_leader()) {
      (peer->paused() ? evidence.paused : evidence.serving).insert(history);
    }
    if (peer->paused() || !(history == own || Descends(history, own) || Descends(own, history))) {
      continue;
    }
    evidence.revision = std::max(evidence.revision, peer->server().store().revision());
    evidence.term = std::max(evidence.term, peer->server().applied_term());
    for (const auto& [revision, key] : histories_[own].writes) {
      if (history == own && Holds(peer, key)) evidence.keys.insert(key);
    }
  }
  return evidence;
}

bool StoryChecker::Descends(uint64_t history, uint64_t ancestor) {
  const uint64_t parent = histories_[history].parent;
  return parent != 0 && (parent == ancestor || Descends(parent, ancestor));
}

void StoryChecker::BeforeCommand(SimMember* member) { before_command_ = Gather(member); }

void StoryChecker::AfterCommand(SimMember* member, bool overrules) {
  Disk& disk = disks_[member];
  disk.is_prepared = true;
  disk.life_at_command = member->life();
  disk.is_forgotten = false;
  disk.at_command = before_command_;
  disk.announced = machines_.Says(member, "most writes: this member\n") ? Keys() : acknowledged_;
  disk.accepts_later_writes = machines_.Says(member, "later writes");
  if (overrules) disk.removed_id = 0;
  if (disk.removed_id != 0) Fail("a removed member fails over unasked", member->name());
  for (const uint64_t other : disk.at_command.archived) {
    const History& child = histories_[other];
    if (overrules || disk.history == 0 || child.parent != disk.history || child.has_live_parent) {
      continue;
    }
    Fail("a failover ignores a newer cluster in the archive", member->name());
  }
}

void StoryChecker::BeforeStart(SimMember* member) {
  Disk& disk = disks_[member];
  disk.at_start = Gather(member);
  // The flag logs that it loses all that the member lacks.
  if (member->settings().flags.force_new_cluster) disk.announced = acknowledged_;
}

void StoryChecker::AfterRestore() {
  // Data that was set aside stays on its disk, and a story has one archive before its restore.
  watcher_.must_be_told = true;
  disks_.clear();
}

void StoryChecker::AfterRollback() {
  for (auto& [member, disk] : image_.disks) disk.life = member->life();
  disks_ = image_.disks;
  histories_ = image_.histories;
  watcher_ = {};  // the operator restarts it, as doctor and the guide say
}

// A watch at a compacted revision fails, and its client reads all keys again. Any other is silent.
void StoryChecker::ResumeWatcher(SimMember* member) {
  const mvcc::Store& store = member->server().store();
  const bool is_told = watcher_.revision + 1 < store.compact_revision();
  const Evidence& evidence = disks_[member].at_start;
  if (!is_told && (watcher_.must_be_told || evidence.archived.contains(watcher_.history))) {
    Fail("a watcher misses writes",
         absl::StrCat("it resumes after ", watcher_.revision, " on ", member->name(),
                      ", which is at ", store.revision()));
  }
  watcher_ = {HistoryOf(member), store.revision()};
}

void StoryChecker::CheckHolds(SimMember* member, const std::string& key, const char* kind) {
  if (!Holds(member, key)) Fail(kind, absl::StrCat(member->name(), " lacks ", key));
}

void StoryChecker::CheckNewHistory(SimMember* member) {
  Disk& disk = disks_[member];
  History& history = histories_[HistoryOf(member)];
  history.number = ++history_count_;
  history.parent = disk.history;
  history.has_had_peers = histories_[disk.history].has_had_peers;
  const server::BackupConfig& backup = member->settings().flags.backup;
  if (disk.history == 0 && backup.restores_if_empty && backup.restore_timeline.empty()) {
    for (const uint64_t other : disk.at_start.archived) {
      if (histories_[other].number > histories_[history.parent].number) history.parent = other;
    }
    Evidence restored;
    AddArchived(history.parent, &restored);
    for (const std::string& key : restored.keys) {
      CheckHolds(member, key, "a restore loses an archived write");
    }
  }
  for (const std::string& key : disk.at_command.keys) {
    if (!disk.announced.contains(key))
      CheckHolds(member, key, "the command names the wrong source");
  }
  for (const std::string& key : disk.at_start.keys) {
    if (disk.announced.contains(key) || disk.accepts_later_writes) continue;
    CheckHolds(member, key, "a start loses a write that no command has announced");
  }
  const int64_t used = std::max(disk.at_command.revision, disk.at_start.revision);
  if (const int64_t revision = member->server().store().revision(); revision <= used) {
    Fail("revisions are used twice",
         absl::StrCat(member->name(), " has ", revision, " after ", used));
  }
  if (member->server().raft_term() < disk.at_command.term) Fail("the term falls", member->name());
  ResumeWatcher(member);
  if (member == joining_ && IsOnlyMember(member))
    Fail("advice creates an empty cluster", member->name());
  if (disk.is_forgotten) Fail("a forgotten failover takes over", member->name());
  // A failover is the operator's answer to a peer that hangs, and says that this may still run.
  if (disk.history != 0) disk.at_start.paused.clear();
  disk.at_command = {};
}

void StoryChecker::AfterTick() {
  for (SimMember* const member : machines_.all()) {
    Disk& disk = disks_[member];
    if (machines_.Says(member, membership::kRemovedSentence)) disk.removed_id = member->id();
    if (machines_.Says(member, membership::kEmptySentence)) disk.history = 0;
    // A server may start and stop between two ticks.
    if (member->life() != disk.life_at_command) disk.is_prepared = false;
    if (!member->ready()) continue;
    if (std::exchange(disk.life, member->life()) != member->life()) {
      const uint64_t id = HistoryOf(member);
      if (histories_[id].number == 0) CheckNewHistory(member);
      if (disk.history == id && disk.removed_id == member->id()) {
        Fail("a member serves again after its removal", member->name());
      }
      disk.history = id;
      disk.removed_id = 0;
    }
    if (!Leads(member)) continue;
    histories_[disk.history].has_had_peers |= !IsOnlyMember(member);
    for (auto& [id, other] : histories_) other.has_live_parent |= other.parent == disk.history;
  }
}

// `member` leads, and reaches `other`, which leads another history or is paused.
void StoryChecker::CheckPair(SimMember* member, SimMember* other) {
  const Disk& disk = disks_[member];
  const uint64_t theirs = disks_[other].history;
  const History& own = histories_[disk.history];
  const std::string names = member->name() + " beside " + other->name();
  const auto is_other = [other](const auto& one) { return one.HasAnyOf(other->peer_urls()); };
  if (!other->paused() && other->server().cluster().IsRemoved(member->id()) &&
      Descends(theirs, disk.history) &&
      std::ranges::any_of(member->server().cluster().members(), is_other)) {
    Fail("a replaced cluster goes on", names);
  }
  if (!IsOnlyMember(member) || Descends(disk.history, theirs)) return;
  const bool has_seen = disk.at_start.serving.contains(theirs);
  if (has_seen && ((disk.history ^ theirs) & membership::kBootstrapLineageMask) == 0) {
    Fail("a second failover serves", names);
  }
  // A person has chosen this data.
  if (own.parent != 0 && (other->paused() || Reports(member, base::ConditionKind::kOtherCluster)))
    return;
  if ((has_seen || disk.at_start.paused.contains(theirs)) && !own.has_had_peers &&
      !histories_[theirs].has_had_peers && !histories_[theirs].writes.empty()) {
    Fail("a second cluster of one serves", names);
  }
}

void StoryChecker::CheckWaitsForWrites(SimMember* member) {
  const uint64_t own = disks_[member].history;
  if (!machines_.Says(member, "holds another one") || histories_[own].writes.empty()) return;
  const auto is_rival = [own](const auto& one) {
    return one.first != own && (!one.second.writes.empty() || one.second.parent != 0);
  };
  if (std::ranges::none_of(histories_, is_rival)) {
    Fail("a member with data waits for a cluster without any", member->name());
  }
}

void StoryChecker::AfterStep() {
  for (SimMember* const member : machines_.all()) {
    CheckWaitsForWrites(member);
    if (!Leads(member)) continue;
    const Disk& disk = disks_[member];
    for (const auto& [revision, key] : histories_[disk.history].writes) {
      CheckHolds(member, key, "a history loses its own write");
    }
    for (SimMember* const other : machines_.all()) {
      if (other->ready() && other->server().is_leader() && disks_[other].history != disk.history &&
          machines_.AreLinked(member, other)) {
        CheckPair(member, other);
      }
    }
  }
}

}  // namespace etcdd::sim
