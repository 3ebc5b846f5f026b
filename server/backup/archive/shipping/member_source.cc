#include "server/backup/archive/shipping/member_source.h"

#include <algorithm>
#include <utility>

#include "server/base/check.h"
#include "server/member/local_member.h"

namespace etcdd::archive {
namespace {

// As much as raft reads from the WAL's files at a time.
constexpr uint64_t kReadPieceBytes = 1 << 20;
constexpr absl::Duration kContactInterval = absl::Milliseconds(500);
// Longer than an election.
constexpr absl::Duration kOutOfTouchAfter = absl::Seconds(3);

}  // namespace

MemberSource::MemberSource(server::LocalMember* server, WalFiles wal,
                           std::function<void(uint64_t)> keep_wal)
    : server_(*server),
      earlier_(std::move(wal), &server->strand(), server->applied_index(), server->applied_term()),
      keep_wal_(std::move(keep_wal)),
      hold_(&server->apply_loop(), "backup", server->applied_index() + 1,
            [this] {
              if (on_applied_) on_applied_();
            }),
      in_touch_at_(server->clock().Monotonic()) {
  const uint64_t unapplied_bytes = hold_.held_bytes();
  hold_.MoveTo(1);
  shared_bytes_ = hold_.held_bytes() - unapplied_bytes;
  keep_wal_(1);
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
int64_t MemberSource::compact_revision() const { return server_.store().compact_revision(); }
uint64_t MemberSource::keys() const { return server_.store().stats().keys; }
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
  earlier_.Hold(first);
  hold_.MoveTo(first);
  keep_wal_(first);
}

uint64_t MemberSource::held_bytes() const {
  return hold_.held_bytes() + std::max(earlier_.held_bytes(), shared_bytes_) - shared_bytes_;
}

void MemberSource::Reading::Add(raft::Entry entry) {
  bytes_left -= std::min(bytes_left, entry.data.size());
  entries.push_back(std::move(entry));
  ++next;
}

void MemberSource::Read(uint64_t first, uint64_t last, uint64_t bytes_max, ReadDone done) {
  ETCDD_CHECK(reading_.done == nullptr && 0 < first && first <= last && last <= index());
  reading_ = {first, last, bytes_max, {}, std::move(done)};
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
    if (!reading.entries.empty()) return reading.done(std::move(reading.entries));
    if (!earlier_.MayHave(reading.next)) return reading.done(status);
    earlier_.Read(reading.next, reading.last, reading.bytes_left, std::move(reading.done));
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
