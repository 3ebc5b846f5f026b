#pragma once

// One run of a member, from its data directory to a server, and what the run finds out about
// damage. A start reads the directory (directory_state.h), decides (start_decision.h), and acts
// (member_run_start.cc).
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
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/auth/token_provider.h"
#include "server/base/condition.h"
#include "server/config/config.h"
#include "server/config/data_dir.h"
#include "server/lifecycle/joining/joiner.h"
#include "server/lifecycle/joining/log_rate_limiter.h"
#include "server/lifecycle/repair/damage_note.h"
#include "server/lifecycle/repair/owner.h"
#include "server/lifecycle/revision_bump.h"
#include "server/lifecycle/start_decision.h"
#include "server/lifecycle/storage.h"
#include "server/member/etcd_server.h"
#include "server/start/bootstrap.h"
#include "server/start/host.h"

namespace etcdd::server {

// What a process remembers from one run of its member to the next.
struct RunHistory {
  bool has_force_flag = false;
  bool is_force_ignored = false;
  bool is_force_spent = false;            // the flag counts once: it was used or ignored
  std::optional<ForcedEntry> bump_after;  // the result of StartAction::kApplyForcedLog
  // The last run has stopped since its data is left over: its members, and its peers' answers.
  std::optional<std::pair<repair::LogFacts, Survey>> leftover;
  bool is_waiting = false;   // for a cluster, with no data that it could serve
  bool began_empty = false;  // it has joined or founded a cluster
  uint64_t member_id = 0;    // of the last server
  // The member whose place this one took when it started without data; 0: none.
  uint64_t replaced_id = 0;
  absl::Time replaced_at = absl::UnixEpoch();
};

class MemberRun {
 public:
  // What is borrowed outlives this object.
  struct Parts {
    Host* host = nullptr;
    RunHistory* history = nullptr;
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
    // The newest revision that the archive has of this cluster; 0: none.
    std::function<absl::StatusOr<int64_t>(uint64_t cluster_id)> archived_revision;
    // Change sizes that no flag sets.
    std::function<void(BootstrapOptions*)> tune_log;
    std::function<void(EtcdServerOptions*)> tune_server;
  };
  // Discovery changes `config`. Its force_new_cluster stays set only if this run obeys it.
  MemberRun(Config* config, Parts parts);

  // Blocks until there is a server, which has not started. Cancelled: the process is to stop.
  // If IsRestart holds for this error or that of on_fatal, another run is to follow.
  absl::Status Open();
  // Starts the server. A learner asks for its vote after a repair, and with `auto`.
  void Start(absl::AnyInvocable<void()> on_ready);
  // Stops the server with `status` for all who wait. Requires: there is one.
  void Stop(const absl::Status& status);
  // Destroys the server. Requires: its strands are joined, and the host is disconnected.
  void Close();

  // As MemberStorage::KeepWalFrom.
  void KeepWalFrom(uint64_t index) { storage_.KeepWalFrom(index); }

  void Report(base::Conditions* out) const;

  // Null before Open has made it, and after Close.
  EtcdServer* server() const { return server_.get(); }
  // The server only applies its log, and never becomes ready. Connect no peer and no archive to it.
  bool is_isolated() const { return action_ == StartAction::kApplyForcedLog; }
  // The member had a log when it started.
  bool restarted() const { return restarted_; }
  // Why the run ended, if its files were found damaged, or its member removed before it served.
  const std::optional<repair::Damage>& damage() const { return damage_; }

 private:
  // --- The start ---

  absl::Status Act(const StartStep& step);
  absl::Status ReadFiles();
  // Reads the files after a conversion. An error: their layout is still the same.
  absl::Status ExpectNewLayout();
  // A restart error if files have come or gone during a wait.
  absl::Status CheckSameFiles() const;
  absl::Status PrepareDataDir();
  absl::Status LockDataDir();
  absl::Status DropUnusedLog();
  absl::Status AskPeers();
  absl::Status WaitForPeers(const absl::Status& reason);
  absl::Status ListenForClients();
  absl::Status OpenStorage();
  absl::Status CheckNoTwin();
  absl::Status ReportLostLog();
  void ReadArchivedRevision();
  // Finds the cluster of an empty member that has `auto`, or has given up its files.
  absl::Status FindPlace();
  absl::Status Restore();
  absl::Status DiscoverCluster();
  BootstrapOptions NewLogOptions() const;
  // What a member without a log has to learn from the others first.
  absl::Status AskOthers(BootstrapOptions* bootstrap);
  absl::StatusOr<Bootstrapped> OpenLog();
  absl::Status OpenServer();

  // --- The run ---

  // Ends a run that is isolated.
  void RestartForBump();
  void WarnOfLostWrites() const;
  // An operator may repeat a refused --force-new-cluster. But a flag that stays while the cluster
  // works is left over, and must not force at a later start that finds no quorum.
  void DisableForceLater();
  // Repeats itself after a failover. The former voters may not list the standby. If they return
  // empty, only this tells them not to found a cluster.
  void DialFormerVoters();
  // Repeats itself until the second data directory is gone.
  void WatchOtherData();
  // Repeats itself. It asks the listed peers while this member is alone in its cluster.
  void WatchPeers();
  void OnSurvey(Survey peers);
  // None if the database cannot be read.
  repair::KnownMembers StoredMembers() const;
  // On any thread that reads the storage.
  void OnDamagedRead(const absl::Status& status);
  // Returns `status`.
  absl::Status NoteDamage(absl::Status status);
  // Writes down that the member has served from these files.
  void RecordOwner();
  // Beside a single voter, it asks once a possible third one from `next` on has answered.
  void AskForVote(size_t next = 0);
  void AskForVoteLater(std::string reason);
  // Removes the note on the background strand, and runs `then` there.
  void EndRejoin(base::Task then);

  Config& config_;
  const Parts parts_;
  Host& host_;
  RunHistory& history_;
  base::FileSystem& fs_;
  const DataDir dir_;
  std::unique_ptr<base::File> lock_;
  std::optional<membership::Release> taken_over_;
  bool restarted_ = false;
  bool served_ = false;
  std::atomic<bool> damage_told_ = false;
  StartFacts facts_;
  StartAction action_ = StartAction::kLock;  // the last one
  bool listens_for_clients_ = false;
  std::optional<absl::Duration> first_asked_at_;
  joining::LogRateLimiter log_limiter_{host_.clock()};
  int64_t archived_revision_ = 0;  // read only before forcing
  Survey watched_peers_;           // empty unless this member is alone
  repair::Place place_;            // of this run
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
