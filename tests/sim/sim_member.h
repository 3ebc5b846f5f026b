#pragma once

// One simulated machine and the process that runs on it: the daemon's own start, repair and restart
// (server/lifecycle) around the true EtcdServer, on virtual time, disk and network. The machine
// outlives the process: Crash and Start again.
//
// Confined to the simulator's thread, outside of the member's own tasks.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "proto/rpc.pb.h"
#include "server/base/condition.h"
#include "server/base/random.h"
#include "server/base/threads/pausable_work.h"
#include "server/config/config.h"
#include "server/datadir/damage_note.h"
#include "server/images/snapshot_provider.h"
#include "server/member/cluster/members.h"
#include "server/member/cluster/versions.h"
#include "server/member/etcd_server.h"
#include "server/member/leases/leases.h"
#include "server/member/memory_accounting.h"
#include "server/member/proposals.h"
#include "server/member/requests/maintenance.h"
#include "server/member/requests/users.h"
#include "server/member/requests/writes.h"
#include "server/member/status/disk_watch.h"
#include "tests/sim/recorder.h"
#include "tests/sim/request_side.h"
#include "tests/sim/scheduler.h"
#include "tests/sim/sim_disk.h"
#include "tests/sim/sim_network.h"

namespace etcdd::server {
class Host;
struct RunEnd;
struct RunHistory;
struct RunParts;
}  // namespace etcdd::server

namespace etcdd::sim {

class SimMember;

// A further part of a process, which lives as long as its server serves.
class Attachment {
 public:
  virtual ~Attachment() = default;
  virtual void SetPaused(bool paused) = 0;
};

// A change counts from the next start on.
struct MemberSettings {
  int index = 0;  // from 0; names and URLs derive from it
  server::Config flags;
  RequestSettings requests;

  // What no flag sets.
  uint64_t segment_bytes = 64 * 1024;
  consensus::LogLimits log;
  mvcc::StoreOptions store;
  int64_t short_range_keys_max = server::EtcdServerOptions().short_range_keys_max;
  int64_t changes_at_once_max = server::EtcdServerOptions().changes_at_once_max;
  absl::Duration compaction_pause_max = server::EtcdServerOptions().compaction_pause_max;
  uint64_t pool_bytes = server::MemoryBudget().pool_bytes;
  int64_t drift_ppm = 0;
  // These may be empty. The last two are those of RunParts.
  std::function<void(server::RunParts*)> adjust_parts;
  std::function<std::unique_ptr<Attachment>(SimMember*)> attach;
  std::function<absl::Status()> read_archive;
  std::function<absl::Status(const server::BootstrapOptions&)> restore;
};

// How a process ends.
enum class CrashKind {
  kKill,      // kill -9: files as written
  kPowerOff,  // of what was not synced, anything may be left
};

// What a repair has replaced.
enum class Repaired { kStorageFromLog, kStorageFromOther, kLog };

class SimMember {
 public:
  struct World {
    Scheduler* scheduler = nullptr;
    SimStrand* strand = nullptr;  // for what is nobody's
    SimNetwork* network = nullptr;
    // These three are called within the process, and must not end it. It has made a server; it
    // begins a repair; it has finished one.
    std::function<void(SimMember*)> on_running;
    std::function<void(SimMember*, const server::Damage&)> on_damage;
    std::function<void(SimMember*, Repaired)> on_repaired;
    // The process has ended by itself. OK: the member was removed from its cluster.
    std::function<void(SimMember*, const absl::Status&)> on_exit;
    // A response of the member's recorder: a watch of everything.
    std::function<void(SimMember*, const etcdserverpb::WatchResponse&)> on_recorded;
  };
  // The parts of `world` outlive the member.
  SimMember(World world, MemberSettings settings, uint64_t seed);
  ~SimMember();

  // Starts the process. With whole files the member runs at once; one without a log asks the others
  // first. Requires: not alive().
  void Start();
  // Starts `tool` as the process instead. Requires: not alive().
  void StartTool(std::function<absl::Status(server::Host&)> tool);
  // Requires: alive().
  void Crash(CrashKind kind);
  // SIGSTOP and SIGCONT. Requires: running().
  void SetPaused(bool paused);

  int index() const { return settings_.index; }
  const std::string& name() const { return settings_.flags.name; }
  const std::vector<std::string>& peer_urls() const { return peer_urls_; }
  MemberSettings& settings() { return settings_; }
  // There is a process. It may wait for the others, or repair its files.
  bool alive() const { return process_.has_value(); }
  // The process has a server.
  bool running() const { return server_ != nullptr; }
  bool paused() const { return paused_; }
  bool ready() const { return ready_; }
  // What a process without a server last told probes.
  const std::string& reason() const { return reason_; }
  void set_reason(std::string reason) { reason_ = std::move(reason); }
  // A repair has begun and not ended; after one of the log that takes until the vote is back.
  bool has_damage_note();
  // Removed from the cluster, or never a part of it: does not come back.
  void Retire() { retired_ = true; }
  bool retired() const { return retired_; }
  // Of the last start: the storage held entries, so the log was not applied from its first one;
  // a torn tail of the WAL was cut.
  bool started_from_storage() const { return started_from_storage_; }
  bool cut_torn_tail() const { return cut_torn_tail_; }
  // Of its last server; 0: it has had none.
  uint64_t id() const { return id_; }
  // Counts the servers that it has had.
  uint64_t life() const { return life_; }
  // Requires: running().
  server::EtcdServer& server() { return *server_; }
  void KeepWalFrom(uint64_t index);  // as MemberRun's
  bool has_failed_over() const;      // likewise
  // Likewise.
  void Report(base::Conditions* out) const;
  SimStrand& strand() { return *strand_; }
  SimDisk& disk() { return disk_; }
  SimClock& clock() { return clock_; }
  base::Random& random() { return *random_; }

  // Where clients send their requests. Requires: running().
  RequestSide& requests() { return requests_; }
  // The server is being ended: what it says now is not heard any more.
  bool ending() const { return ending_; }

  // Within the process: sleeps until Wake. False: it is killed, and has to return.
  bool Block();
  void Wake();
  bool killed() const { return killed_; }

 private:
  class Process;
  struct Run;

  absl::Status Main();
  server::RunEnd RunOnce(server::RunHistory* history);
  absl::StatusOr<server::DamagedPart> Repair(const server::Damage& damage);
  void Serve(Run& run);
  void Resume();
  void ReportExit();
  void Kill();
  void StartRecorder(int64_t from);
  void OnRecorded(const etcdserverpb::WatchResponse& response);
  size_t CountBrokenSegments();

  const World world_;
  MemberSettings settings_;
  std::vector<std::string> peer_urls_;
  const std::unique_ptr<base::Random> random_;
  SimDisk disk_;
  SimClock clock_;
  RequestSide requests_{world_.scheduler, world_.strand, &clock_};
  uint64_t id_ = 0;
  uint64_t life_ = 0;
  bool retired_ = false;
  bool started_from_storage_ = false;
  bool cut_torn_tail_ = false;

  // Of the process.
  std::optional<base::PausableWork> process_;  // while it is alive
  server::Config config_;
  absl::Status exit_;
  std::string reason_;
  uint64_t wakes_ = 0;  // counts, so that a wake-up that is late is dropped
  bool killed_ = false;

  // While it is running. They lie on the stack of the process.
  Run* run_ = nullptr;
  server::EtcdServer* server_ = nullptr;
  SimStrand* strand_ = nullptr;
  std::unique_ptr<Recorder> recorder_;
  std::unique_ptr<Attachment> attachment_;
  bool paused_ = false;
  bool ready_ = false;
  bool ending_ = false;
};

}  // namespace etcdd::sim
