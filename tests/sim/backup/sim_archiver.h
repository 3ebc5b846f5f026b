#pragma once

// What the daemon has for its backup, on a simulated member. A restore test is a true replay.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>

#include "server/backup/archive/shipping/archiver.h"
#include "server/backup/archive/shipping/member_source.h"
#include "server/backup/replay/replay_options.h"
#include "server/backup/replay/verify.h"
#include "tests/sim/sim_member.h"

namespace etcdd::sim {

// A replay into backends in memory. The three outlive the result.
replay::ReplayOptions ReplayInMemory(objects::ObjectStore* store, base::FileSystem* fs,
                                     const base::Clock* clock);

class SimArchiver : public Attachment {
 public:
  struct Setup {
    archive::Options options;
    std::unique_ptr<objects::ObjectStore> store;
    uint64_t fingerprint = 0;  // of the member's disk
    // Hears the result of each restore test; may be empty.
    std::function<void(const absl::StatusOr<replay::Verified>&)> on_test;
  };
  SimArchiver(Scheduler* scheduler, SimMember* member, Setup setup);

  void SetPaused(bool paused) override;
  void CheckAgain() { archiver_->CheckAgain(); }
  archive::Status status() const { return archiver_->status(); }

 private:
  const Setup setup_;
  const std::unique_ptr<base::Random> random_;
  SimStrand threads_[3];
  archive::MemberSource source_;
  std::optional<archive::Archiver> archiver_;
};

}  // namespace etcdd::sim
