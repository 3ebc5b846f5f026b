#include "server/lifecycle/restart_loop.h"

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "server/base/status_macros.h"
#include "server/start/stop_reason.h"

namespace etcdd::server {
namespace {

// A member that is damaged again so soon after a repair, so many times in a row, has a disk that is
// not worth another try.
constexpr absl::Duration kRepairedInVain = absl::Seconds(10);
constexpr int kRepairedInVainMax = 5;

}  // namespace

absl::Status RunAndRepair(
    const base::Clock& clock,
    absl::FunctionRef<std::optional<repair::Damage>(const RepairCounts&)> run,
    absl::FunctionRef<absl::StatusOr<DamagedPart>(const repair::Damage&)> repair) {
  RepairCounts counts;
  int in_vain = 0;
  while (true) {
    const absl::Duration began = clock.Monotonic();
    const std::optional<repair::Damage> damage = run(counts);
    if (!damage.has_value()) return absl::OkStatus();
    if (damage->removed) {
      const absl::Status joins = repair(*damage).status();
      if (joins.ok()) continue;
      // A server that hears of its removal has logged it, and ends without an error (CLUS-030).
      const bool logged = damage->found_while_running && IsRemoval(joins);
      return logged ? absl::OkStatus() : joins;
    }
    in_vain = clock.Monotonic() - began < kRepairedInVain ? in_vain + 1 : 1;
    if (in_vain > kRepairedInVainMax) {
      return absl::DataLossError(
          absl::StrCat(damage->found, ". This member was healed ", kRepairedInVainMax,
                       " times in a row and was damaged again at once: replace its disk"));
    }
    ETCDD_ASSIGN_OR_RETURN(const DamagedPart part, repair(*damage));
    ++(part == DamagedPart::kStorage ? counts.storage : counts.log);
  }
}

}  // namespace etcdd::server
