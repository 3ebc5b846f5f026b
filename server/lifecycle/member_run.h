#pragma once

// Runs a member once: opens its data directory, starts its server, and stops it. A process may make
// several such runs (restart_loop.h). The work is done by member_start.h, promotion.h,
// leftover_watch.h and damage_report.h.
//
//   MemberRun run(&config, parts);
//   if (run.Open().ok()) run.Start(on_ready);   // ... until on_fatal, on_removed or a stop
//   run.Stop();                                 // then join the strands, and Close
//   if (run.damage()) ...                       // restart_loop.h repairs it
//
// Confined to the loop, or to its thread while the strand does not run.

#include <atomic>
#include <memory>
#include <optional>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "server/auth/token_provider.h"
#include "server/base/condition.h"
#include "server/config/config.h"
#include "server/datadir/damage_note.h"
#include "server/lifecycle/damage_report.h"
#include "server/lifecycle/leftover_watch.h"
#include "server/lifecycle/meeting_watch.h"
#include "server/lifecycle/member_start.h"
#include "server/lifecycle/promotion.h"
#include "server/lifecycle/run_parts.h"
#include "server/lifecycle/storage.h"
#include "server/member/etcd_server.h"

namespace etcdd::server {

class MemberRun {
 public:
  // `config` must outlive the run.
  MemberRun(const Config* config, RunParts parts);

  // Opens the files and creates the server, but does not start it. Blocks, and may wait for peers.
  // Returns Cancelled if the process is asked to stop. If IsRestart holds for this error or for the
  // one passed to on_fatal, the caller should begin another run.
  absl::Status Open();
  // Starts the server. After a repair or with `auto`, a learner then asks to be promoted.
  void Start(absl::AnyInvocable<void()> on_ready);
  // Stops the server, and fails the waiting requests with `status`. Requires: server() is not null.
  void Stop(const absl::Status& status);
  // Destroys the server. Requires: its strands are joined, and the host is disconnected.
  void Close();

  // As MemberStorage::KeepWalFrom.
  void KeepWalFrom(uint64_t index) { storage_.KeepWalFrom(index); }

  void Report(base::Conditions* out) const;

  // Null before Open has made it, and after Close.
  EtcdServer* server() const { return server_.get(); }
  // The member had a log when it started.
  bool restarted() const { return start_.restarted(); }
  // This start has completed a failover.
  bool has_failed_over() const { return start_.directory().failover.has_value(); }
  // Why the run ended, if its files were found damaged, or its member removed before it served.
  const std::optional<Damage>& damage() const { return damage_.found; }

 private:
  absl::Status MakeServer(OpenedMember member);
  // Makes the server fail because the database is corrupt. May be called on any thread.
  void OnDamagedRead(const absl::Status& status);
  // Records in damage() if `status` calls for a repair. Returns `status`.
  absl::Status NoteDamage(absl::Status status);
  // Writes down that the member has served from these files.
  void RecordOwner();
  // Writes down that peers have told of its removal, so that it stays out while they are away.
  void RecordRemoval();

  const Config& config_;
  const RunParts parts_;
  const DataDir dir_;
  bool is_removed_ = false;
  bool served_ = false;
  std::atomic<bool> damage_told_ = false;
  FileLocation location_;
  DamageReport damage_;
  MemberStart start_;  // holds the directory's lock, so it must outlive the storage
  MemberStorage storage_;
  std::unique_ptr<auth::TokenProvider> tokens_;
  std::unique_ptr<EtcdServer> server_;
  // From Start to Close.
  std::optional<Promotion> promotion_;
  std::optional<LeftoverWatch> leftovers_;
  std::optional<MeetingWatch> meetings_;
};

}  // namespace etcdd::server
