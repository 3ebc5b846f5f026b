// `etcddutl failover`: the flags and the machine for server/lifecycle/failover/command.h.

#include <cstdio>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/confirm.h"
#include "cmd/etcddutl/member_settings.h"
#include "cmd/etcddutl/subcommands.h"
#include "cmd/etcddutl/terminal.h"
#include "mvcc/backend/rocks_backend.h"
#include "server/backup/replay/next_revision.h"
#include "server/base/disk/volume.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/daemon/archive_start.h"
#include "server/daemon/host.h"
#include "server/daemon/memory.h"
#include "server/datadir/own_dir.h"
#include "server/health/advice.h"
#include "server/lifecycle/failover/command.h"
#include "server/process/signals.h"
#include "server/start/damage.h"

namespace etcdd::utl {
namespace {

struct FailoverFlags {
  std::vector<std::string> member;
  std::string data_dir;
  std::string wal_dir;
  server::FailoverRequest request;
};

absl::Status FailOverHere(const server::Config& config, server::FailoverRequest request) {
  // Files that root makes in a held directory get the directory's owner.
  const auto held = server::HoldDataDir(server::DataDir(config.data_dir, config.wal_dir));
  const std::unique_ptr<base::FileSystem> fs = base::NewPosixFileSystem(held);
  const std::unique_ptr<base::Clock> clock = base::NewSystemClock();
  base::Metrics metrics;
  net::EventLoop loop(clock.get());
  int stop_signal = 0;
  server::ProbeServer probes(&config, clock.get());
  probes.Close();  // the client URLs stay closed
  server::DaemonHost host({fs.get(), clock.get(), &loop, &metrics, &stop_signal, &probes});
  replay::ReplayOptions place;
  place.fs = fs.get();
  request.set_aside_revision =
      replay::ReadDiskRevisions(place, server::DataDir(config.data_dir, config.wal_dir)).set_aside;
  request.read_archive = server::NewArchiveReader(&host, config.backup);
  const server::MemoryBudget memory = server::DaemonMemory(*fs, config).budget();
  const auto open_backend = [&](const std::string& path) {
    return mvcc::OpenRocksBackend(path, {memory.block_cache_bytes, memory.write_buffer_bytes},
                                  held);
  };
  const auto print = [](const std::string& line) {
    std::puts(ForTerminal(line).c_str());
    std::fflush(stdout);
  };
  const auto wal_free_bytes = [path = server::DataDir(config.data_dir, config.wal_dir).WalDir()] {
    return base::VolumeFreeBytes(path);
  };
  return server::RunFailoverCommand(host, config, request,
                                    {memory, open_backend, print, wal_free_bytes});
}

absl::Status FailOver(const CLI::App& command, const FailoverFlags& flags) {
  constexpr uint64_t kUsualBump = 1'000'000'000;
  ETCDD_ASSIGN_OR_RETURN(server::Config config, ReadMemberConfig(command, flags.member));
  if (!flags.data_dir.empty()) config.data_dir = flags.data_dir;
  if (!flags.wal_dir.empty()) config.wal_dir = flags.wal_dir;
  server::FailoverRequest request = flags.request;
  if (request.bump_revisions == 0) request.bump_revisions = config.force_bump_revisions;
  if (request.bump_revisions == 0) request.bump_revisions = kUsualBump;
  // The member's log speaks of the flag. This command prints its own result.
  base::SetLogLevel(base::LogLevel::kError);
  server::IgnoreHarmlessSignals();
  const absl::Status status = FailOverHere(config, std::move(request));
  if (!server::PartDamagedBy(status).has_value()) {
    return {status.code(), ForTerminal(std::string(status.message()))};
  }
  return absl::FailedPreconditionError(absl::StrCat(
      status.message(),
      ". This member's files are damaged. Start it, so that it repairs what it can. Then stop it, "
      "and run this command again. If the error stays, see ",
      server::kPageOnDamage));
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
      .add_option("--bump-revision", flags->request.bump_revisions,
                  "Bump the revision by this amount (default: the member's "
                  "--force-new-cluster-bump-amount, or 1000000000)")
      ->check(CLI::Range(uint64_t{1}, kBumpMax));
  command.add_flag("--dry-run", flags->request.is_dry_run,
                   "Ask the peers and the archive, and change nothing");
  command.add_flag("--yes", kUnusedYesHelp);
  command.add_flag("--ignore-archive", flags->request.gives_up_others,
                   "Fail over even if the archive or a removed member shows a newer cluster, and "
                   "give up its writes");
  command.callback(
      [&run, &command, flags] { run = [&command, flags] { return FailOver(command, *flags); }; });
}

}  // namespace etcdd::utl
