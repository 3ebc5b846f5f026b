#pragma once

// Implements Source (source.h) for a running member.
//
// Confined to the loop. Must not outlive the server.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "server/backup/archive/shipping/earlier_log.h"
#include "server/backup/archive/shipping/source.h"
#include "server/base/lifetime.h"
#include "server/member/state/applied_stream.h"

namespace etcdd::server {
class LocalMember;
}

namespace etcdd::archive {

class MemberSource final : public Source {
 public:
  // Construct it before the server starts. It calls `keep_wal` with the first index whose WAL file
  // must not be purged, so that the entries can still be uploaded after a restart.
  MemberSource(server::LocalMember* server, WalFiles wal, std::function<void(uint64_t)> keep_wal);
  ~MemberSource() override;

  // The last entry in the log, committed or not.
  uint64_t last_log_index() const { return hold_.last_log_index(); }

  uint64_t cluster_id() const override;
  Rules rules() const override;
  uint64_t index() const override;
  int64_t revision() const override;
  int64_t compact_revision() const override;
  uint64_t keys() const override;
  bool ready() const override;
  bool keeps_up() const override;
  bool leads() const override;
  uint64_t term() const override;
  int rank() const override;
  int members() const override;

  void OnApplied(std::function<void()> tell) override { on_applied_ = std::move(tell); }
  void Hold(uint64_t first) override;
  uint64_t held_bytes() const override;
  void Read(uint64_t first, uint64_t last, uint64_t bytes_max, ReadDone done) override;
  void CatchUp(absl::AnyInvocable<void(absl::Status)> done) override;
  bool is_stored() const override;
  std::unique_ptr<backup::BackupStream> NewBackup() override;
  Hasher NewHasher() override;

 private:
  struct Reading {
    uint64_t next = 0;
    uint64_t last = 0;
    uint64_t bytes_left = 0;
    std::vector<raft::Entry> entries;
    ReadDone done;

    bool WantsMore() const { return next <= last && (bytes_left > 0 || entries.empty()); }
    void Add(raft::Entry entry);
  };
  void NoteContact();
  void ContinueReading();
  void EndReading(const absl::Status& status);

  server::LocalMember& server_;
  EarlierLog earlier_;
  const std::function<void(uint64_t)> keep_wal_;
  std::function<void()> on_applied_;
  server::AppliedStream hold_;  // is never read
  uint64_t shared_bytes_ = 0;   // of the entries that both earlier_ and raft's log have
  Reading reading_;
  std::optional<server::AppliedStream> reader_;
  absl::Duration in_touch_at_;  // with its cluster, by the monotonic clock
  bool is_catching_up_ = false;
  base::TimerId contact_timer_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::archive
