#pragma once

// The connections of one run to a cluster's machines and members, and the readings through them.
// A machine whose connection fails stays unreached for the rest of the run.
//
// Thread-compatible. All calls block.

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "cmd/etcddutl/cluster/admin_client.h"
#include "cmd/etcddutl/cluster/backup_check.h"
#include "cmd/etcddutl/cluster/commands.h"
#include "cmd/etcddutl/cluster/desired_state.h"
#include "cmd/etcddutl/cluster/last_seen.h"
#include "cmd/etcddutl/cluster/machine/switch_record.h"
#include "cmd/etcddutl/cluster/plan.h"
#include "cmd/etcddutl/cluster/probe.h"
#include "cmd/etcddutl/cluster/remote_shell.h"
#include "cmd/etcddutl/init/directory.h"
#include "proto/rpc.pb.h"

namespace etcdd::utl::cluster {

// What a command needs of a machine beside the planner's facts.
struct Host {
  DesiredMember desired;
  RemoteShell* shell = nullptr;  // never null; the Fleet owns it
  Probe probe;
  uint64_t member_id = 0;  // 0: the cluster does not list it
  etcdserverpb::StatusResponse status = {};
  // These are for a machine that came from etcd.
  SwitchRecord record = {};       // before its switch, only what etcd is
  std::string etcd_release = {};  // empty unless etcd runs
  bool lacks_install = false;     // no server runs, and the folder or package has changed
  bool is_uncompared = false;     // its hash has not been compared since its switch
};

struct Reading {
  DesiredState desired;
  Facts facts;
  std::vector<Host> hosts;     // in the order of facts.machines
  int64_t revision = 0;        // the highest that a member has told
  std::string listed_members;  // as the value of --initial-cluster, with the directory's names

  // Requires: there is one.
  const Host& HostAt(const std::string& peer_url) const;
};

class Fleet {
 public:
  // With `locks`, it excludes other such runs from each machine that it reaches.
  Fleet(Options options, bool locks, std::string package_hash = "");

  absl::StatusOr<Reading> Read() { return ReadWith(Obstacles::kFail); }
  // If the directory has revocations, a faulty folder or a lock that another run holds is no error.
  // It goes to Facts::obstacle, and the reading has the other machines.
  absl::StatusOr<Reading> ReadForRevocations() { return ReadWith(Obstacles::kReport); }
  // Waits for its lock, which each reading of another run holds for a moment.
  absl::StatusOr<init::ClusterDirectory> OpenDirectory() const;
  // Adds that machine's revocations and client certificates to the directory, and gives each folder
  // the whole list.
  absl::Status TakeRevocations(const Host& host) const;

  // Fails if a lock has ended since `reading`. Another run may then have changed what it shows.
  absl::Status CheckLocks(const Reading& reading) const;

  // Updates the record in that member's folder of what its machine has.
  using LastSeenNote = void (LastSeen::*)(const FileHashes&, const FileHashes&);
  void Remember(const Host& host, LastSeenNote note) const;

  // They ask the members that serve in `reading`.
  absl::Status AddLearner(const Reading& reading, const Host& host) const;
  absl::Status PromoteLearner(const Reading& reading, const Host& host) const;
  absl::Status RemoveMember(const Reading& reading, const Host& host) const;
  // Lets each member that is settled try its archive, for about short_timeout() at most. The
  // results are in the order of the hosts.
  std::vector<BackupCheck> CheckBackups(const Reading& reading) const;

  // False only if no user or role has ever been changed. Such a change raises no revision of keys.
  bool MayHaveUsedAuth(const Reading& reading) const;

  // For a login, and for a request that only looks.
  absl::Duration short_timeout() const { return options_.timeout / 4; }
  // Names the machine, the cause and the member's last error.
  absl::Status Failure(const Host& host, const std::string& cause) const;
  // Waits between two readings.
  static void Pause();

 private:
  struct Answer;
  enum class Obstacles { kFail, kReport };

  absl::StatusOr<Reading> ReadWith(Obstacles obstacles);
  RemoteShell* Connect(const DesiredMember& member, const DesiredState& desired);
  Answer Ask(const DesiredMember& member, const DesiredState& desired,
             std::unique_ptr<client::Client>& client) const;
  absl::Status Look(const std::vector<DesiredMember>& members, Obstacles obstacles,
                    Reading& reading, std::vector<Answer>& answers);
  static void DescribeCluster(const std::vector<Answer>& answers, Reading& reading);

  const Options options_;
  const bool locks_;
  const std::string package_hash_;
  std::map<std::string, std::unique_ptr<RemoteShell>> shells_;  // by destination
  std::map<const RemoteShell*, std::string> lock_faults_;       // of those without their lock
  Tunnels tunnels_;
  std::map<const RemoteShell*, std::unique_ptr<client::Client>> clients_;  // may be null
};

// Calls `work` for each number below `count`, each on a thread of its own.
void InParallel(size_t count, absl::FunctionRef<void(size_t)> work);

// SHA-256, in hexadecimal.
absl::StatusOr<std::string> HashOfFile(const std::string& path);

// The same for the file of --package, whose name it checks. Empty for an empty path.
absl::StatusOr<std::string> HashOfPackage(const std::string& path);

// Prints a line of progress.
void Say(const std::string& text);

// Shows the plan, and asks unless --yes or --dry-run is given.
absl::Status ShowAndConfirm(const std::vector<std::string>& steps, const Options& options);

}  // namespace etcdd::utl::cluster
