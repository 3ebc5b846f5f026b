#pragma once

// The services of this machine.
//
// Thread-compatible. All calls block.

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/etcddutl/cluster/machine/switch_record.h"
#include "cmd/etcddutl/cluster/plan.h"

namespace etcdd::utl::cluster {

inline constexpr char kEtcddUnit[] = "etcdd.service";

class Services {
 public:
  virtual ~Services() = default;

  // Returns when the service has ended. It does not start again until Start, not even at a boot, by
  // an upgrade of its package, or because another unit wants it.
  virtual absl::Status Block(const std::string& unit) = 0;
  // Enables the service too, and does not wait for it.
  virtual absl::Status Start(const std::string& unit) = 0;
  // etcdd then starts only after the disks with these paths are mounted.
  virtual absl::Status RequireMounts(const std::vector<std::string>& paths) = 0;
  // Runs etcd's program as etcd's user, as a unit that is gone once it ends. It does not wait.
  virtual absl::Status StartOnce(const std::string& unit, const EtcdService& etcd,
                                 const std::map<std::string, std::string>& variables) = 0;
  virtual absl::Status StopOnce(const std::string& unit) = 0;

  virtual Service StateOf(const std::string& unit) = 0;
  // The last error in its log, or nothing.
  virtual std::string LastError(const std::string& unit) = 0;
  // Waits between two looks.
  virtual void Pause() = 0;
};

std::unique_ptr<Services> NewSystemdServices();

// Makes systemd run `tool cluster machine allow-again` before each start of etcdd, and after each
// change in those folders. A renewal replaces a key, or resets its mode, and so ends the access.
absl::Status AllowAgainAfterChanges(const std::string& tool, const std::set<std::string>& folders);

// From the two states that systemd shows.
inline Service ServiceOf(const std::string& state, const std::string& substate) {
  if (substate.starts_with("auto-restart") || state == "failed") return Service::kFailing;
  if (state == "active") return Service::kReady;
  return state == "inactive" || state.empty() ? Service::kStopped : Service::kStarting;
}

// Returns what the program has printed, or that as the message of FailedPrecondition.
absl::StatusOr<std::string> RunProgram(const std::vector<std::string>& words);

}  // namespace etcdd::utl::cluster
