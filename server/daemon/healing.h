#pragma once

// What a member does whose files are damaged, between two lives as a member: it gets ready for a
// start with the state of the others in place of its own (docs/damage.md).
//
//   storage  The log is whole, and with it all that was acknowledged and voted for: the member
//            stays who it is. Another member sends its state, the log goes on behind it, and the
//            damaged storage is removed. A log that begins with the first entry needs no other
//            member.
//   log      What the member acknowledged and voted for may be forgotten, so it must not go on
//            under its id. The others remove it and add it again as a learner; it begins with
//            nothing, and gets its vote back when it has caught up.
//
// Meanwhile it serves no client and takes no part in raft. A kill at any point is harmless: the
// note (healing/damage.h) says at the next start that this is not finished.
//
// Confined to the calling thread, on which no other loop runs.

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/base/metrics.h"
#include "server/base/strand.h"
#include "server/config/config.h"
#include "server/config/data_dir.h"
#include "server/daemon/peers.h"
#include "server/healing/damage_note.h"
#include "server/healing/image_receiver.h"
#include "server/healing/member_log.h"
#include "server/membership/member.h"
#include "server/net/event_loop.h"
#include "snap/db_file.h"

namespace etcdd::server {

class DaemonHealing {
 public:
  DaemonHealing(const Config& config, healing::Damage damage);
  ~DaemonHealing();

  // OK: the member can be started again. Cancelled: the process was asked to stop. Other errors say
  // what an operator can do.
  absl::Status Run();
  // The log turns out to be damaged as well when the storage is to be healed.
  DamagedPart part() const { return damage_.part; }
  // That asked for the stop; 0: none.
  int stop_signal() const { return stop_signal_; }

 private:
  absl::Status HealStorage();
  absl::Status HealLog();
  // Adds the other members that older snapshots and the flags name; some may have gone.
  void AddFormerOthers();
  // There is no member to get the state from.
  absl::Status Alone() const;
  absl::Status RemoveStorage();

  // Sets received_ and returns OK once another member's state is on the disk.
  absl::Status ReceiveState(const healing::LogFacts& log);
  void AskForState(const std::vector<std::string>& urls, const healing::LogFacts& log,
                   bool of_leader);
  // Until the image is complete, or nothing of it has come for a while.
  void WaitForState();

  std::vector<std::string> OwnUrls() const;
  // This member as the others list it, if they do; an error when none of them answers.
  absl::StatusOr<std::optional<membership::Member>> FindSelf();
  // Its new id. Unavailable: the others cannot do it now.
  absl::StatusOr<uint64_t> AskToJoin();

  // Turns the loop for this long; Cancelled when the process is asked to stop.
  absl::Status Pause(absl::Duration duration);
  absl::Status CheckStop(absl::Duration at_most = absl::ZeroDuration());

  const Config config_;
  const DataDir dir_;
  healing::Damage damage_;
  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  const std::unique_ptr<base::FileSystem> fs_ = base::NewPosixFileSystem();
  base::Metrics metrics_;
  net::EventLoop loop_{clock_.get()};
  std::unique_ptr<base::Strand> resolver_ = base::NewThreadStrand("etcdd-resolver");
  std::unique_ptr<base::Strand> blocking_ = base::NewThreadStrand("etcdd-images");
  snap::DbFiles images_;
  std::optional<healing::ImageReceiver> receiver_;
  DaemonPeers peers_{{&loop_, resolver_.get(), blocking_.get(), &metrics_}};
  std::unique_ptr<base::File> lock_;
  std::string refusal_;     // why another member gave no state, of late
  uint64_t logged_id_ = 0;  // of this member, if the damaged log still has it
  int stop_signal_ = 0;
};

}  // namespace etcdd::server
