#pragma once

// Takes in the image that a leader sends, and prepares it as this member's state (BOOT-054). The
// slow part runs in the background; reads of the previous state go on meanwhile.
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/backend.h"
#include "mvcc/store/store.h"
#include "raft/types.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/consensus/transport.h"

namespace etcdd::server {

// An image that is the durable backend, and the index of its keys.
struct InstalledSnapshot {
  std::shared_ptr<mvcc::Backend> backend;
  std::shared_ptr<mvcc::StoreContent> content;
};

class SnapshotInstaller {
 public:
  using Sink = absl::StatusOr<std::unique_ptr<consensus::ImageSink>>;
  // Borrowed, outliving this. `background` is joined before this is destroyed.
  struct Parts {
    base::Strand* strand = nullptr;
    base::Strand* background = nullptr;
    const mvcc::Store* store = nullptr;
    // Where the bytes of an image go; null for a member without peers.
    std::function<Sink(const raft::Snapshot&)> save;
    // Makes a saved image the backend (install_image.h). Called on `background`.
    std::function<absl::StatusOr<std::shared_ptr<mvcc::Backend>>(uint64_t index)> install;
  };
  explicit SnapshotInstaller(Parts parts) : parts_(std::move(parts)) {}
  ~SnapshotInstaller() { Stop(); }

  // The image of `message` begins to arrive.
  Sink Receive(const raft::Message& message) const;
  // Raft has accepted the snapshot at `index`. `done` runs on the strand, but not after Stop.
  using Done = absl::AnyInvocable<void(absl::StatusOr<InstalledSnapshot>)>;
  void Install(uint64_t index, Done done);
  // From Install until its `done` runs.
  bool installing() const { return installing_; }
  void Stop() { lifetime_.End(); }

 private:
  absl::StatusOr<InstalledSnapshot> Load(uint64_t index) const;

  const Parts parts_;
  bool installing_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
