// `etcddutl failover`: the plan and the write of server/lifecycle/failover, for a stopped member.

#include <algorithm>
#include <cstdio>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/member_settings.h"
#include "cmd/etcddutl/subcommands.h"
#include "cmd/etcddutl/terminal.h"
#include "mvcc/backend/rocks_backend.h"
#include "proto/overview.pb.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/daemon/archive_start.h"
#include "server/daemon/host.h"
#include "server/daemon/memory.h"
#include "server/datadir/own_dir.h"
#include "server/health/member/overview.h"
#include "server/lifecycle/failover/failover.h"
#include "server/lifecycle/options.h"
#include "server/lifecycle/storage.h"
#include "server/process/signals.h"
#include "server/start/damage.h"

namespace etcdd::utl {
namespace {

struct FailoverFlags {
  std::vector<std::string> member;
  std::string data_dir;
  std::string wal_dir;
  uint64_t bump_revisions = 0;
  bool is_dry_run = false;
  bool ignores_archive = false;
};

class FailoverCommand {
 public:
  explicit FailoverCommand(server::Config config) : config_(std::move(config)) {
    probes_.Close();  // the client URLs stay closed
  }

  absl::Status Run(const FailoverFlags& flags) {
    ETCDD_ASSIGN_OR_RETURN(const server::DirectoryState state, LockAndRead());
    server::FailoverRequest request;
    request.bump_revisions = config_.force_bump_revisions;
    request.is_dry_run = flags.is_dry_run;
    if (!flags.ignores_archive && !config_.backup.url.empty()) {
      request.read_archive = [this](const server::FailoverRecord& member) {
        return server::ReadArchivedHistory(host_, config_.backup, member);
      };
    }
    ETCDD_ASSIGN_OR_RETURN(server::FailoverPlan plan,
                           server::PlanFailover(host_, config_, state, request));
    server::FailoverRecord& record = plan.record;
    if (!plan.refusal.ok()) {
      return absl::FailedPreconditionError(ForTerminal(absl::StrCat(
          config_.name, " does not fail over: ", plan.refusal.message(), ". Nothing was changed")));
    }
    if (!state.failover && record.others.empty() && fs_->Exists(server::FailoverRecordPath(dir_))) {
      Say(config_.name + " has failed over already, and is the only member. Nothing was changed.");
      return absl::OkStatus();
    }
    CompareSources(plan, /*has_read_archive=*/request.read_archive != nullptr);
    if (flags.is_dry_run && record.stage == server::FailoverRecord::Stage::kWritten) {
      Say(config_.name + " has failed over already. Start it with the same settings.");
      return absl::OkStatus();
    }
    if (flags.is_dry_run) {
      Say(absl::StrCat("Dry run: ", config_.name,
                       " would become the only voter, and bump its revision by ",
                       record.bump_revisions, ". Nothing was changed."));
      return absl::OkStatus();
    }
    ETCDD_RETURN_IF_ERROR(Write(&record));
    if (record.last_revision != 0) {
      Say(absl::StrCat("last revision: ", record.last_revision));
      Say(absl::StrCat("new revision: ",
                       static_cast<uint64_t>(record.last_revision) + record.bump_revisions));
      Say("The new cluster lacks all writes after the last revision.");
    }
    if (record.archived_revision > record.last_revision) {
      Say("The archive holds newer writes. After the start, `etcddutl backup lost-writes` fetches "
          "them.");
    }
    Say(config_.name +
        " is the only voter. Start it with the same settings, and keep the other members stopped.");
    return absl::OkStatus();
  }

 private:
  static void Say(const std::string& line) {
    std::puts(ForTerminal(line).c_str());
    std::fflush(stdout);
  }

  absl::StatusOr<server::DirectoryState> LockAndRead() {
    using State = server::DirectoryState;
    const absl::Status no_data = absl::FailedPreconditionError(
        absl::StrCat(dir_.root(),
                     " holds no member with a WAL. Give the member's settings with --env-file or "
                     "--config-file, and check that its disks are mounted"));
    ETCDD_ASSIGN_OR_RETURN(State state, server::ReadDirectory(*fs_, config_, /*is_locked=*/false));
    if (state.layout == State::Layout::kVersionLost) {
      return absl::DataLossError(dir_.VersionFile() + " is missing or corrupt");
    }
    ETCDD_RETURN_IF_ERROR(state.problem);
    if (state.layout != State::Layout::kOurs) return no_data;
    ETCDD_ASSIGN_OR_RETURN(lock_, server::TryLockDataDir(*fs_, dir_));
    if (lock_ == nullptr) {
      return absl::FailedPreconditionError(
          absl::StrCat("another process uses ", dir_.root(), ": stop the member first"));
    }
    ETCDD_ASSIGN_OR_RETURN(state, server::ReadDirectory(*fs_, config_, /*is_locked=*/true));
    if (state.log != State::Log::kPresent) return no_data;
    if (state.note == State::Note::kDeleting || state.note == State::Note::kSettingAside) {
      return absl::FailedPreconditionError(
          "a repair has begun to replace this member's files. Fail over to another member");
    }
    return state;
  }

  // 0: the peer does not tell, as etcd and a member that is starting do not.
  uint64_t CommitIndexOf(const server::SurveyedPeer& peer) {
    if (peer.members.empty()) return peer.log_index;
    server::PeerRequest question{"GET", std::string(server::kVitalsPath), {}, {}, {}};
    question.headers = {{membership::kClusterIdHeader, base::LogId(peer.cluster_id)}};
    const auto reply = host_.Ask(peer.urls, std::move(question), config_.timeouts().Question());
    v1::Vitals vitals;
    return reply.ok() && reply->status == 200 && vitals.ParseFromString(reply->body)
               ? vitals.commit_index()
               : 0;
  }

  void CompareSources(const server::FailoverPlan& plan, bool has_read_archive) {
    using Kind = server::SurveyedPeer::Kind;
    uint64_t most = plan.record.log_index;
    std::string best = "this member";
    Say(absl::StrCat(config_.name, " (this member): raft index ", most));
    for (const server::SurveyedPeer& peer : plan.peers) {
      if (peer.kind == Kind::kSilent) {
        Say(absl::StrCat(peer.Label(), ": no answer, so it may still run",
                         peer.error.empty() ? "" : ": ", peer.error));
      } else if (peer.kind != Kind::kOwnCluster ||
                 plan.record.removed_ids.contains(peer.member_id)) {
        Say(peer.Label() + ": has no data of this cluster");
      } else if (const uint64_t index = CommitIndexOf(peer); index == 0) {
        Say(peer.Label() + ": runs, and does not tell its raft index");
      } else {
        Say(absl::StrCat(peer.Label(), ": raft index ", index));
        if (index > most) best = peer.Label() + ". A failover there loses less";
        most = std::max(most, index);
      }
    }
    if (!plan.archive.ok()) {
      Say(absl::StrCat("the archive: not checked: ", plan.archive.status().message()));
    } else if (!plan.archive->timeline.empty()) {
      Say(absl::StrCat("the archive: raft index ", plan.archive->index, ", revision ",
                       plan.archive->revision, ", timeline ", plan.archive->timeline));
      if (plan.archive->index > most) best = "the archive";
    } else if (has_read_archive) {
      Say("the archive: has no data of this cluster");
    }
    Say("most writes: " + best);
  }

  absl::Status Write(server::FailoverRecord* record) {
    const server::MemoryBudget memory = server::DaemonMemory(*fs_, config_).budget();
    server::ServerMetrics counts(&metrics_);
    const server::EtcdServerParts no_server;
    const auto open_backend = [&](const std::string& path) {
      return mvcc::OpenRocksBackend(path, {memory.block_cache_bytes, memory.write_buffer_bytes},
                                    held_);
    };
    server::MemberStorage storage({&config_, fs_.get(), clock_.get(), &counts, open_backend,
                                   nullptr, [](const absl::Status&) {}, &no_server});
    ETCDD_RETURN_IF_ERROR(storage.Open());
    server::StoppedMember member{storage.backend(), server::LogOptions(config_, memory, &counts),
                                 server::ServerOptions(config_, memory)};
    member.log.backend_existed = storage.backend_existed();
    member.log.backend_path = storage.backend_path();
    member.log.wal.clock = clock_.get();
    return server::WriteFailover(host_, config_, std::move(member), record);
  }

  const server::Config config_;
  const server::DataDir dir_{config_.data_dir, config_.wal_dir};
  // Files that root makes in a held directory get the directory's owner.
  const std::shared_ptr<base::HeldPaths> held_ = server::HoldDataDir(dir_);
  const std::unique_ptr<base::FileSystem> fs_ = base::NewPosixFileSystem(held_);
  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  std::unique_ptr<base::File> lock_;
  base::Metrics metrics_;
  net::EventLoop loop_{clock_.get()};
  int stop_signal_ = 0;
  server::ProbeServer probes_{&config_, clock_.get()};
  server::DaemonHost host_{{fs_.get(), clock_.get(), &loop_, &metrics_, &stop_signal_, &probes_}};
};

absl::Status FailOver(const CLI::App& command, const FailoverFlags& flags) {
  constexpr uint64_t kUsualBump = 1'000'000'000;
  ETCDD_ASSIGN_OR_RETURN(server::Config config, ReadMemberConfig(command, flags.member));
  if (!flags.data_dir.empty()) config.data_dir = flags.data_dir;
  if (!flags.wal_dir.empty()) config.wal_dir = flags.wal_dir;
  if (flags.bump_revisions != 0) config.force_bump_revisions = flags.bump_revisions;
  if (config.force_bump_revisions == 0) config.force_bump_revisions = kUsualBump;
  // The member's log speaks of the flag. This command prints its own result.
  base::SetLogLevel(base::LogLevel::kError);
  server::IgnoreHarmlessSignals();
  absl::Status status = FailoverCommand(std::move(config)).Run(flags);
  if (!server::PartDamagedBy(status).has_value()) return status;
  return absl::FailedPreconditionError(absl::StrCat(
      status.message(),
      ". This member's files are damaged. Start it, so that it repairs what it can. Then stop it, "
      "and run this command again. If the error stays, fail over to another member, or restore a "
      "backup"));
}

}  // namespace

void AddFailoverCommand(CLI::App& app, std::function<absl::Status()>& run) {
  constexpr uint64_t kBumpMax = 1'000'000'000'000'000;  // as for the server's flag
  CLI::App& command = *app.add_subcommand(
      "failover", "Make a stopped standby or survivor the only voter, after a loss of quorum");
  const auto flags = std::make_shared<FailoverFlags>();
  AddSettingsFlags(command);
  command
      .add_option("FLAGS", flags->member,
                  "After --: the member's own flags, if it is started with any")
      ->take_all();
  command.add_option("--data-dir", flags->data_dir,
                     "Data directory, in place of that in the settings");
  command.add_option("--wal-dir", flags->wal_dir,
                     "WAL directory, in place of that in the settings");
  command
      .add_option("--bump-revision", flags->bump_revisions,
                  "Bump the revision by this amount (default: the member's "
                  "--force-new-cluster-bump-amount, or 1000000000)")
      ->check(CLI::Range(uint64_t{1}, kBumpMax));
  command.add_flag("--dry-run", flags->is_dry_run,
                   "Ask the peers and the archive, and change nothing");
  command.add_flag("--ignore-archive", flags->ignores_archive,
                   "Fail over even if the archive shows a newer cluster");
  command.callback(
      [&run, &command, flags] { run = [&command, flags] { return FailOver(command, *flags); }; });
}

}  // namespace etcdd::utl
