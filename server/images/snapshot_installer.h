#pragma once

// Receives the database snapshot that a leader sends, and prepares it as this member's state
// (BOOT-054). The slow part runs in the background, while reads still use the previous state.
// If the keys of both states do not fit into memory together, the member restarts within its
// process instead: the snapshot is its backend by then.
//
// Confined to the loop.

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"
#include "mvcc/store/store.h"
#include "raft/types.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/consensus/transport.h"

namespace etcdd::server {

// A snapshot that has durably become the backend, and its key index.
struct InstalledSnapshot {
  std::shared_ptr<mvcc::Backend> backend;
  std::shared_ptr<mvcc::StoreContent> content;
};

class SnapshotInstaller {
 public:
  using Sink = absl::StatusOr<std::unique_ptr<consensus::ImageSink>>;
  // The pointers are borrowed and must outlive this object. `background` must be joined before this
  // object is destroyed.
  struct Parts {
    base::Strand* strand = nullptr;
    base::Strand* background = nullptr;
    const mvcc::Store* store = nullptr;
    // Returns the sink for a snapshot's bytes. Null for a member without peers.
    std::function<Sink(const raft::Snapshot&)> save;
    // Turns a saved snapshot into the backend (install_image.h). Runs on `background`.
    std::function<absl::StatusOr<std::shared_ptr<mvcc::Backend>>(uint64_t index)> install;
    // The memory that loading a snapshot may take beside the present keys.
    std::function<uint64_t()> room_bytes = [] { return UINT64_MAX; };
  };
  explicit SnapshotInstaller(Parts parts) : parts_(std::move(parts)) {}
  ~SnapshotInstaller() { Stop(); }

  // Returns the sink for the snapshot that `message` announces.
  Sink Receive(const raft::Message& message) const;
  // Whether the member still needs a snapshot that its disk did not take. Free space does not show
  // that if a quota or the inodes are the limit.
  bool LacksSpace(uint64_t applied_index) const { return applied_index < *index_without_space_; }
  // Installs the snapshot at `index`, which raft has accepted. `done` runs on the strand, but not
  // after Stop.
  using Done = absl::AnyInvocable<void(absl::StatusOr<InstalledSnapshot>)>;
  void Install(uint64_t index, Done done);
  // True from Install until its `done` runs.
  bool installing() const { return installing_; }
  void Stop() { lifetime_.End(); }

 private:
  absl::StatusOr<InstalledSnapshot> Load(uint64_t index, uint64_t room_bytes) const;

  const Parts parts_;
  // Shared with the sinks, which run on other threads.
  const std::shared_ptr<std::atomic<uint64_t>> index_without_space_ =
      std::make_shared<std::atomic<uint64_t>>(0);
  bool installing_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
