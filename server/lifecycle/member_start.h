#pragma once

// Takes a member from its data directory to an open WAL and database. `Bootstrap` has the three
// cases of a start. `Prepare` comes first: it takes the steps that start_decision.h chooses.
//
// Blocks. Confined to the thread that starts the member.

#include <memory>
#include <optional>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"
#include "server/config/config.h"
#include "server/config/data_dir.h"
#include "server/lifecycle/damage_report.h"
#include "server/lifecycle/joining/joiner.h"
#include "server/lifecycle/joining/log_rate_limiter.h"
#include "server/lifecycle/run_parts.h"
#include "server/lifecycle/start_decision.h"
#include "server/lifecycle/storage.h"
#include "server/start/bootstrap.h"

namespace etcdd::server {

// The open WAL and the server's options. A server is created from these and a MemberStorage.
struct OpenedMember {
  Bootstrapped log;
  EtcdServerOptions options;
};

class MemberStart {
 public:
  // The constructor only keeps the pointer `storage`, so that object may be constructed later.
  MemberStart(const Config* config, const RunParts* parts, MemberStorage* storage,
              DamageReport* damage);

  // Opens the storage and connects the host. The directory stays locked while this object lives.
  absl::StatusOr<OpenedMember> Open();

  const DirectoryState& directory() const { return facts_.directory; }
  // This start completes a failover, or is about to write one.
  bool forces() const { return facts_.obeys_force_flag || facts_.directory.failover.has_value(); }
  // The member had a log already.
  bool restarted() const { return restarted_; }

 private:
  absl::StatusOr<Bootstrapped> Bootstrap(StartCase start_case);
  // These two ask the listed peers, unless the member knows its place already. They write no file
  // of a member.
  absl::Status CheckClusterIsNew();
  absl::Status FetchCluster();
  absl::Status FindListedPeers();
  // Creates the WAL if there is none.
  absl::StatusOr<Bootstrapped> OpenLog(const BootstrapOptions& options);
  // Checks and records the member's identity, and connects the host.
  absl::StatusOr<OpenedMember> OpenMember(Bootstrapped member);

  // Locks the directory, opens the database, and does what `auto`, a repair, a restore or a
  // failover needs.
  absl::StatusOr<StartCase> Prepare();
  absl::Status Act(const StartStep& step);
  absl::Status ReadFiles();
  // Reads the directory again after a step that should change its layout. Fails if it has not.
  absl::Status ExpectNewLayout();
  // A restart error if files have come or gone during a wait.
  absl::Status CheckSameFiles() const;
  absl::Status PrepareDataDir();
  absl::Status LockDataDir();
  absl::Status DropUnusedLog();
  absl::Status AskPeers();
  // Only a member that will wait opens its database for this.
  void ReadRevisionToShow();
  absl::Status WaitForPeers(const absl::Status& reason);
  absl::Status ListenForClients();
  absl::Status OpenStorage();
  absl::Status CheckNoTwin();
  absl::Status ReportLostLog();
  absl::Status PlanFailover();
  absl::Status WriteFailover();
  absl::Status IgnoreForceFlag(const absl::Status& reason);
  // With `auto`, --force-new-cluster counts again only after a start without it.
  absl::Status RecordForceFlag();
  // Finds the cluster of an empty member that has `auto`, or has given up its files.
  absl::StatusOr<StartCase> JoinOrFound();
  absl::Status Restore();
  BootstrapOptions NewLogOptions() const;
  // The settings by which a new WAL is made.
  const Config& ListedConfig() const { return discovered_.has_value() ? *discovered_ : config_; }
  BootstrapOptions OpenLogOptions() const;
  // Records in the DamageReport if `status` calls for a repair. Returns `status`.
  absl::Status NoteDamage(absl::Status status);

  const Config& config_;
  const RunParts& parts_;
  Host& host_;
  RunHistory& history_;
  base::FileSystem& fs_;
  MemberStorage& storage_;
  DamageReport& damage_;
  const DataDir dir_;

  std::unique_ptr<base::File> lock_;
  StartFacts facts_;
  std::optional<membership::Release> taken_over_;
  std::optional<FailoverRecord> planned_failover_;
  std::optional<joining::Admission> new_place_;  // of a member without a WAL, once it is known
  std::optional<Config> discovered_;             // with the members and the token from discovery
  bool restarted_ = false;
  bool listens_for_clients_ = false;
  joining::LogRateLimiter log_limiter_{host_.clock()};
};

}  // namespace etcdd::server
