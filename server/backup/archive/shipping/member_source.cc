#include "server/backup/archive/shipping/member_source.h"

#include <algorithm>
#include <map>
#include <utility>

#include "server/base/check.h"
#include "server/member/local_member.h"
#include "wal/wal.h"

namespace etcdd::archive {
namespace {

// As much as raft reads from the WAL's files at a time.
constexpr uint64_t kReadPieceBytes = 1 << 20;
// What an entry takes in memory beside its data.
constexpr uint64_t kEntryOverheadBytes = 64;
constexpr absl::Duration kContactInterval = absl::Milliseconds(500);
// Longer than an election.
constexpr absl::Duration kOutOfTouchAfter = absl::Seconds(3);

// Nothing unless they are this member's history. An image from the leader leaves a hole in the WAL,
// or entries that were never committed: then a snapshot has another term than its entry.
std::deque<raft::Entry> ReadBetweenSnapshots(base::FileSystem& fs, const std::string& wal_dir,
                                             absl::Span<const wal::SnapshotRecord> snapshots,
                                             uint64_t bytes_max) {
  const uint64_t last = snapshots.back().index;
  std::map<uint64_t, uint64_t> terms;  // of the entries at the snapshots
  for (const wal::SnapshotRecord& snapshot : snapshots.subspan(1)) terms[snapshot.index] = 0;
  std::deque<raft::Entry> entries;
  uint64_t bytes = 0;
  const auto size = [](const raft::Entry& one) { return one.data.size() + kEntryOverheadBytes; };
  const auto visit = [&](const wal::EntryView& entry, const wal::Place&) {
    if (entry.index > last) return;
    for (; !entries.empty() && entries.back().index >= entry.index; entries.pop_back()) {
      bytes -= size(entries.back());
    }
    if (const auto at = terms.find(entry.index); at != terms.end()) at->second = entry.term;
    entries.push_back({static_cast<raft::EntryType>(entry.type), entry.term, entry.index,
                       base::Bytes::Copy(entry.data)});
    for (bytes += size(entries.back()); bytes > bytes_max; entries.pop_front()) {
      bytes -= size(entries.front());
    }
  };
  if (!wal::ReadLog(fs, wal_dir, snapshots.front(), visit).ok()) return {};
  for (const wal::SnapshotRecord& snapshot : snapshots.subspan(1)) {
    if (terms[snapshot.index] != snapshot.term) return {};
  }
  return entries;
}

}  // namespace

std::deque<raft::Entry> ReadEntriesBeforeSnapshot(base::FileSystem& fs, const std::string& wal_dir,
                                                  uint64_t bytes_max) {
  const auto snapshots = wal::RecentSnapshotRecords(fs, wal_dir, 2);
  if (!snapshots.ok() || snapshots->size() < 2) return {};
  const absl::Span<const wal::SnapshotRecord> all = *snapshots;
  std::deque<raft::Entry> entries = ReadBetweenSnapshots(fs, wal_dir, all, bytes_max);
  if (!entries.empty() || all.size() == 2) return entries;
  return ReadBetweenSnapshots(fs, wal_dir, all.last(2), bytes_max);
}

MemberSource::MemberSource(server::LocalMember* server, std::deque<raft::Entry> earlier)
    : server_(*server),
      earlier_(std::move(earlier)),
      hold_(&server->apply_loop(), "backup", 1,
            [this] {
              if (on_applied_) on_applied_();
            }),
      in_touch_at_(server->clock().Monotonic()) {
  NoteContact();
}

MemberSource::~MemberSource() { server_.strand().Cancel(contact_timer_); }

bool MemberSource::keeps_up() const {
  return ready() &&
         (members() == 1 || server_.clock().Monotonic() - in_touch_at_ < kOutOfTouchAfter);
}

void MemberSource::NoteContact() {
  contact_timer_ = server_.strand().PostAfter(kContactInterval, [this] { NoteContact(); });
  const absl::Duration now = server_.clock().Monotonic();
  const server::MemberCore& member = server_;
  if (ready() && !member.has_leader()) return;
  if (!ready() || keeps_up()) {
    in_touch_at_ = now;
  } else if (!std::exchange(is_catching_up_, true)) {
    CatchUp(lifetime_.Guard([this, now](const absl::Status& status) {
      is_catching_up_ = false;
      if (status.ok()) in_touch_at_ = std::max(in_touch_at_, now);
    }));
  }
}

uint64_t MemberSource::cluster_id() const { return server_.identity().cluster_id; }

Rules MemberSource::rules() const {
  return {server_.options().joined_release, server_.options().learners_max};
}

uint64_t MemberSource::index() const { return server_.applied_index(); }
int64_t MemberSource::revision() const { return server_.store().revision(); }
bool MemberSource::ready() const { return server_.ready() && !server_.stopped(); }
uint64_t MemberSource::term() const { return server_.applied_term(); }

bool MemberSource::leads() const {
  const server::MemberCore& member = server_;
  return member.is_leader() && member.raft_term() == term();
}

int MemberSource::rank() const {
  const auto& members = server_.cluster().members();
  return static_cast<int>(std::count_if(members.begin(), members.end(), [&](const auto& member) {
    return member.id < server_.identity().member_id;
  }));
}

int MemberSource::members() const { return static_cast<int>(server_.cluster().members().size()); }

void MemberSource::Hold(uint64_t first) {
  while (!earlier_.empty() && earlier_.front().index < first) earlier_.pop_front();
  hold_.MoveTo(first);
}

void MemberSource::Reading::Add(raft::Entry entry) {
  bytes_left -= std::min(bytes_left, entry.data.size());
  entries.push_back(std::move(entry));
  ++next;
}

void MemberSource::Read(uint64_t first, uint64_t last, uint64_t bytes_max, ReadDone done) {
  ETCDD_CHECK(reading_.done == nullptr && 0 < first && first <= last && last <= index());
  reading_ = {first, last, bytes_max, {}, std::move(done)};
  while (reading_.WantsMore() && !earlier_.empty() && earlier_.front().index <= reading_.next &&
         reading_.next <= earlier_.back().index) {
    reading_.Add(earlier_[reading_.next - earlier_.front().index]);
  }
  if (!reading_.WantsMore()) return EndReading(absl::OkStatus());
  reader_.emplace(&server_.apply_loop(), "backup-read", reading_.next,
                  [this] { ContinueReading(); });
  ContinueReading();
}

void MemberSource::ContinueReading() {
  while (reading_.WantsMore()) {
    auto entries = reader_->Next(std::min(kReadPieceBytes, reading_.bytes_left));
    if (!entries.ok()) return EndReading(entries.status());
    if (entries->empty()) return;
    for (raft::Entry& entry : *entries) {
      if (entry.index <= reading_.last) reading_.Add(std::move(entry));
    }
  }
  EndReading(absl::OkStatus());
}

void MemberSource::EndReading(const absl::Status& status) {
  reader_.reset();
  server_.strand().Post(lifetime_.Guard([this, status] {
    Reading reading = std::exchange(reading_, {});
    if (reading.entries.empty()) return reading.done(status);
    reading.done(std::move(reading.entries));
  }));
}

void MemberSource::CatchUp(absl::AnyInvocable<void(absl::Status)> done) {
  server_.LinearizableRead(
      lifetime_.Guard([this, done = std::move(done)](const absl::Status& status) mutable {
        server_.strand().Post([done = std::move(done), status]() mutable { done(status); });
      }));
}

bool MemberSource::is_stored() const { return !server_.store().holds_writes(); }

std::unique_ptr<backup::BackupStream> MemberSource::NewBackup() {
  return std::make_unique<backup::BackupStream>(server_.store().backend());
}

Source::Hasher MemberSource::NewHasher() {
  // The view must go before its backend.
  struct HeldView {
    std::shared_ptr<const mvcc::Backend> backend;
    std::unique_ptr<const mvcc::View> view;
  };
  const mvcc::Store& store = server_.store();
  HeldView held{store.backend(), store.backend()->NewView()};
  return [&store, held = std::move(held), revision = store.revision(),
          compacted = store.compact_revision()] {
    return HashState(store, *held.view, revision, compacted);
  };
}

}  // namespace etcdd::archive
