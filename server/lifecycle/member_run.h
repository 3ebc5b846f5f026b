#pragma once

// One run of a member, from its data directory to the end of its server. It joins four jobs:
// member_start.h, promotion.h, leftover_watch.h and damage_report.h.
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
#include "server/lifecycle/member_start.h"
#include "server/lifecycle/promotion.h"
#include "server/lifecycle/run_parts.h"
#include "server/lifecycle/storage.h"
#include "server/member/etcd_server.h"

namespace etcdd::server {

class MemberRun {
 public:
  // The start changes `config`, so each run needs its own copy.
  MemberRun(Config* config, RunParts parts);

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
  // The member had a log when it started.
  bool restarted() const { return start_.restarted(); }
  // Why the run ended, if its files were found damaged, or its member removed before it served.
  const std::optional<Damage>& damage() const { return damage_.found; }

 private:
  absl::Status MakeServer(OpenedMember member);
  // On any thread that reads the storage.
  void OnDamagedRead(const absl::Status& status);
  // Returns `status`.
  absl::Status NoteDamage(absl::Status status);
  // Writes down that the member has served from these files.
  void RecordOwner();

  const Config& config_;
  const RunParts parts_;
  const DataDir dir_;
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
};

}  // namespace etcdd::server
