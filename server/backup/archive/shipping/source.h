#pragma once

// The interface through which the backup reads a member's log and state. MemberSource implements
// it, and tests can supply a fake.
//
// Confined to the loop. No callback runs inside the call that got it.

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "raft/types.h"
#include "server/backup/archive/log_file.h"
#include "server/backup/archive/state_hash.h"
#include "server/backup/backup_stream.h"

namespace etcdd::archive {

class Source {
 public:
  virtual ~Source() = default;

  virtual uint64_t cluster_id() const = 0;
  virtual Rules rules() const = 0;
  // The index of the last applied entry, and the MVCC revision after it.
  virtual uint64_t index() const = 0;
  virtual int64_t revision() const = 0;
  virtual int64_t compact_revision() const = 0;
  virtual uint64_t keys() const = 0;  // that exist at this revision
  // Whether the member has caught up with its cluster since its start.
  virtual bool ready() const = 0;
  // Whether the member applies entries as they commit: it is ready, and is not catching up after a
  // pause or a time without a leader.
  virtual bool keeps_up() const = 0;
  // It leads, and has applied an entry of its own term.
  virtual bool leads() const = 0;
  virtual uint64_t term() const = 0;  // of the last applied entry
  // How many members have a lower id.
  virtual int rank() const = 0;
  virtual int members() const = 0;

  // Registers `tell` to run after each applied batch. Call this only once.
  virtual void OnApplied(std::function<void()> tell) = 0;
  // Keeps the entries from `first` on, as far as the log has them. At first all are kept.
  virtual void Hold(uint64_t first) = 0;
  virtual uint64_t held_bytes() const = 0;
  // Reads entries from `first` up to at most `last`: at least one, and at most about `bytes_max`.
  // OutOfRange: the log no longer has `first`. Requires: first <= last <= index(), and no other
  // Read is running.
  using ReadDone = absl::AnyInvocable<void(absl::StatusOr<std::vector<raft::Entry>>)>;
  virtual void Read(uint64_t first, uint64_t last, uint64_t bytes_max, ReadDone done) = 0;
  // OK once all that the cluster has committed by now is applied.
  virtual void CatchUp(absl::AnyInvocable<void(absl::Status)> done) = 0;

  // False while the storage lags behind index(), as during a large deletion.
  virtual bool is_stored() const { return true; }
  // Both capture the state at index(), for use on another thread. The results hold a database view,
  // which keeps disk space in use. Requires: is_stored().
  virtual std::unique_ptr<backup::BackupStream> NewBackup() = 0;
  using Hasher = absl::AnyInvocable<absl::StatusOr<StateHash>()>;
  virtual Hasher NewHasher() = 0;
};

}  // namespace etcdd::archive
