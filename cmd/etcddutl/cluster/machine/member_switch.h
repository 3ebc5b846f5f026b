#pragma once

// The steps of switch_plan.h on one machine. At no moment can both servers start, and etcd never
// starts on data that etcdd has converted. Each step can be repeated after a crash.
//
// Thread-compatible. All calls block.

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "cmd/etcddutl/cluster/machine/file_access.h"
#include "cmd/etcddutl/cluster/machine/member_files.h"
#include "cmd/etcddutl/cluster/machine/services.h"
#include "cmd/etcddutl/cluster/machine/switch_record.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"

namespace etcdd::utl::cluster {

// What `cluster machine` prints if a step needs more than its time. Repeat the step then.
inline constexpr char kUnfinished[] = "unfinished";

class MemberSwitch {
 public:
  struct Machine {
    base::FileSystem* fs = nullptr;
    Services* services = nullptr;
    const base::Clock* clock = nullptr;
    std::string record_path;
    std::map<std::string, std::string> settings;  // etcdd's
    Account etcdd;
  };

  // `first` counts only if the machine has no record.
  static absl::StatusOr<MemberSwitch> Open(Machine machine, std::optional<SwitchRecord> first);

  const SwitchRecord& record() const { return record_; }

  // Stops both servers. If the data turns out to be converted, this and Resume complete the switch.
  absl::Status Stop();
  // Stops etcd, gives its data to etcdd, and starts that.
  absl::Status StartConversion();
  // Also waits until the data is converted. False: it takes longer than `timeout`. If etcdd exits
  // before, etcd runs again, unless all members switch at once.
  absl::StatusOr<bool> Switch(absl::Duration timeout);
  // Starts etcd on its own data, and ends the record.
  absl::Status Resume();

  // Stops etcdd for good. `member` is the ID that the cluster has yet to remove.
  absl::Status Leave(uint64_t member);
  // Lets etcd copy the data from `initial_cluster`, which must list this machine as a new member.
  // False: that takes longer than `timeout`.
  absl::StatusOr<bool> Join(const std::string& initial_cluster, absl::Duration timeout);

 private:
  using Phase = SwitchRecord::Phase;

  MemberSwitch(Machine machine, SwitchRecord record);

  absl::Status Enter(Phase phase);
  absl::Status Expect(std::initializer_list<Phase> phases) const;
  // Stops etcdd, unless it has converted the data. Returns true if it has, and has completed the
  // switch.
  absl::StatusOr<bool> StopUnlessConverted();
  absl::Status CompleteSwitch();
  absl::Status StartEtcd();
  absl::Status FailAndResume(const std::string& cause);
  std::map<std::string, std::string> SettingsToJoin(const std::string& initial_cluster) const;

  Machine machine_;
  SwitchRecord record_;
  MemberPlace etcd_;
  MemberPlace etcdd_;
};

}  // namespace etcdd::utl::cluster
