#pragma once

// One run of a member, from its data directory to a server, and what the run finds out about
// damage. This is the only place that knows the order of a start:
//
//   1. the data directory is inspected, made and locked;
//   2. the files must be of one member; damage that a note names is checked again;
//   3. the listeners are bound; those for clients only after step 5 if that may wait;
//   4. the storage is opened, and an image that a crash left is installed; a copy of a member
//      that runs ends here;
//   5. a member without a log asks the others; the log is made or opened;
//   6. the member learns by the rules of which release it applies entries;
//   7. the server restores its state.
//
//   MemberRun run(&config, parts);
//   if (run.Open().ok()) run.Start(on_ready);   // ... until on_fatal, on_removed or a stop
//   run.Stop();                                 // then join the strands, and Close
//   if (run.damage()) ...                       // restart_loop.h repairs it
//
// Confined to the loop, or to its thread while the strand does not run.

#include <atomic>
#include <functional>
#include <memory>
#include <optional>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/auth/token_provider.h"
#include "server/base/condition.h"
#include "server/config/config.h"
#include "server/config/data_dir.h"
#include "server/lifecycle/joining/joiner.h"
#include "server/lifecycle/repair/damage_note.h"
#include "server/lifecycle/repair/owner.h"
#include "server/lifecycle/storage.h"
#include "server/member/etcd_server.h"
#include "server/start/bootstrap.h"
#include "server/start/host.h"

namespace etcdd::server {

class MemberRun {
 public:
  // What is borrowed outlives this object.
  struct Parts {
    Host* host = nullptr;
    // Strands, clock, random numbers, metrics and the two ends. The run adds tokens and storage.
    EtcdServerParts server;
    base::Strand* wal_background = nullptr;  // prepares the next segment; may be null
    MemoryBudget memory;
    BackendOpener open_backend;
    StateReceiver receive_state;

    // The rest may be empty.

    // Called if the directory is etcd's, to convert it. Returns the etcd that the others run.
    std::function<absl::StatusOr<std::optional<membership::Release>>()> take_over;
    // Binds the listeners for clients.
    std::function<absl::Status()> listen;
    // Finds the cluster of a member without a log, in place of --initial-cluster.
    std::function<absl::StatusOr<Config>()> discover;
    // For `auto`. The first is joining::Hooks::read_archive. The second fills the unfinished data
    // directory from the archive, for the member and the cluster of these options.
    std::function<absl::Status()> read_archive;
    std::function<absl::Status(const BootstrapOptions&)> restore;
    // Change sizes that no flag sets.
    std::function<void(BootstrapOptions*)> tune_log;
    std::function<void(EtcdServerOptions*)> tune_server;
  };
  // Discovery changes `config`.
  MemberRun(Config* config, Parts parts);

  // Blocks until there is a server, which has not started. Cancelled: the process is to stop.
  absl::Status Open();
  // Starts the server. A learner asks for its vote after a repair, and with `auto`.
  void Start(absl::AnyInvocable<void()> on_ready);
  // Stops the server with `status` for all who wait. Requires: there is one.
  void Stop(const absl::Status& status);
  // Destroys the server. Requires: its strands are joined, and the host is disconnected.
  void Close() { server_.reset(); }

  // As MemberStorage::KeepWalFrom.
  void KeepWalFrom(uint64_t index) { storage_.KeepWalFrom(index); }

  // Whether this learner waits for its vote, and why.
  void Report(base::Conditions* out) const;

  // Null before Open has made it, and after Close.
  EtcdServer* server() const { return server_.get(); }
  // The member had a log when it started.
  bool restarted() const { return restarted_; }
  // Why the run ended, if its files were found damaged, or its member removed before it served.
  const std::optional<repair::Damage>& damage() const { return damage_; }

 private:
  absl::Status OpenDataDir();
  absl::Status LockDataDir();
  absl::Status ReadDamageNote();
  absl::Status OpenStorage();
  absl::Status CheckNoTwin();
  // Also if the log is lost: such a member must not start as a new one.
  bool HadWal() const;
  // With `auto`: it has joined, and has not received an entry yet.
  bool HasEmptyLog() const;
  // Finds the cluster of an empty member that has `auto`, or has given up its files.
  absl::Status FindPlace();
  absl::Status Restore();
  absl::Status DiscoverCluster();
  BootstrapOptions NewLogOptions() const;
  // What a member without a log has to learn from the others first.
  absl::Status AskOthers(BootstrapOptions* bootstrap);
  absl::StatusOr<Bootstrapped> OpenLog();
  absl::Status OpenServer();

  // On any thread that reads the storage.
  void OnDamagedRead(const absl::Status& status);
  // Returns `status`.
  absl::Status NoteDamage(absl::Status status);
  // Writes down that the member has served from these files.
  void RecordOwner();
  // Asks once the listed members from `next` on have answered.
  void AskForVote(size_t next = 0);
  void AskForVoteLater(std::string reason);
  // Removes the note on the background strand, and runs `then` there.
  void EndRejoin(base::Task then);

  Config& config_;
  const Parts parts_;
  Host& host_;
  base::FileSystem& fs_;
  const DataDir dir_;
  std::unique_ptr<base::File> lock_;
  std::optional<membership::Release> taken_over_;
  bool restarted_ = false;
  bool served_ = false;
  std::atomic<bool> damage_told_ = false;
  std::optional<repair::Owner> owner_;  // of the files, as the start found them
  repair::Place place_;                 // of this run
  std::optional<repair::Damage> damage_;
  // A note whose damage this start has not found yet. It goes once the member is open.
  std::optional<repair::Damage> doubted_note_;
  // This member is a learner in place of the one it was; until it has its vote again.
  std::optional<repair::Damage> rejoins_;
  std::optional<joining::Place> new_place_;
  std::string vote_delay_;  // why this learner has no vote yet; empty: it does not wait
  MemberStorage storage_;
  std::unique_ptr<auth::TokenProvider> tokens_;
  std::unique_ptr<EtcdServer> server_;
};

}  // namespace etcdd::server
