#include "server/lifecycle/restart_loop.h"

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/start/stop_reason.h"

namespace etcdd::server {
namespace {

// A member that is damaged again so soon after a repair, so many times in a row, has a disk that is
// not worth another try.
constexpr absl::Duration kRepairedInVain = absl::Seconds(10);
constexpr int kRepairedInVainMax = 5;

// Whether a volume has come late. Either the member still waited, or it began empty and the path
// leads to the files of its former id. A member that had data has lost its volume instead.
bool MayUseNewDirectory(const Config& config, const RunHistory& history, MemberProcess& process) {
  if (!config.IsAuto()) return false;
  if (history.is_waiting) return true;
  const std::optional<Owner> owner = process.OwnerOfNewDirectory();
  return history.began_empty && owner.has_value() && owner->member_id != history.member_id &&
         (owner->member_id == history.replaced_id || !owner->peer_urls.empty());
}

// A restart error if the repair has succeeded. `in_vain` counts the repairs in a row.
absl::Status RepairAfterRun(MemberProcess& process, const Damage& damage, int* in_vain,
                            RunHistory* history) {
  if (!damage.removed && *in_vain >= kRepairedInVainMax) {
    return absl::DataLossError(
        absl::StrCat(damage.found, ". This member was healed ", kRepairedInVainMax,
                     " times in a row and was damaged again at once: replace its disk"));
  }
  const absl::StatusOr<DamagedPart> part = process.Repair(damage);
  // A server that hears of its removal has logged it, and ends without an error (CLUS-030).
  if (damage.removed && damage.found_while_running && IsRemoval(part.status()))
    return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(part.status());
  if (!damage.removed) {
    ++*in_vain;
    ++(*part == DamagedPart::kStorage ? history->storage_repairs : history->log_repairs);
  }
  return RestartError("its files are repaired");
}

}  // namespace

MemberEnd RunMember(const Config& config, const base::Clock& clock, MemberProcess& process) {
  RunHistory history;
  int in_vain = 0;
  while (!process.IsInterrupted()) {
    const absl::Duration began = clock.Monotonic();
    const RunEnd run = process.RunOnce(&history);
    MemberEnd end{run.status};
    if (clock.Monotonic() - began >= kRepairedInVain) in_vain = 0;
    if (run.damage.has_value() && !IsRestart(end.status) && !process.IsInterrupted()) {
      history.is_waiting = config.initial_cluster.size() > 1;
      end = {RepairAfterRun(process, *run.damage, &in_vain, &history), /*is_from_repair=*/true};
    }
    if (IsDiskFull(end.status) && !IsRestart(end.status) && !run.is_final &&
        !process.IsInterrupted()) {
      process.WaitForSpace(end.status);
      end = {RestartError("its disk may have space")};
      in_vain = 0;
    }
    if (process.HasLostDirectory() && MayUseNewDirectory(config, history, process)) {
      ETCDD_LOG(kWarn, "this member starts again in the new directory");
      history = RunHistory();
      history.is_first_start = false;
      process.UseNewDirectory();
    } else if (!IsRestart(end.status)) {
      return end;
    }
  }
  return {};
}

}  // namespace etcdd::server
