#pragma once

// A model of machines and their data, for the planner of `cluster restore`. It does what restore.sh
// and the members do, and knows nothing of the planner's rules.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "cmd/etcddutl/cluster/restore_plan.h"

namespace etcdd::utl::cluster {

// A member's data. Members with the same `cluster` work together.
struct ModelData {
  std::string cluster;
  int restored_write = 0;  // the last write that the restore has put in
  int last_write = 0;      // writes are numbered across all clusters
  int64_t revision = 1;
  bool is_unserved = false;
};

struct ModelStage {
  std::optional<ModelData> other;  // the new data before the switch, and the old data after it
  RestorePhase phase = RestorePhase::kRecorded;
  bool is_recorded = false;
  SinceStop since_stop = SinceStop::kUnknown;
};

struct ModelRecord {
  RestoreChoice choice;
  bool ran_before = false;
  bool was_started = false;
  bool is_outdated = false;  // its member has run on other data since the recording command
};

struct ModelHost {
  bool is_standby = false;
  bool is_reachable = true;  // by ssh; its member may run all the same
  bool is_full = false;
  bool is_installed = true;
  bool is_enabled = true;
  bool runs = true;
  bool has_ended_restore = false;
  int64_t set_aside_revision = 0;
  std::optional<ModelData> data = ModelData{"first"};
  std::optional<ModelStage> stage;
  std::optional<ModelRecord> record;

  // Whether its member has the data of the recorded restore.
  bool HasRestoredData() const;
  void Start();
  void Stop();
};

struct ModelSite {
  std::vector<ModelHost> hosts;
  int writes = 0;
  int archived_write = 0;

  // The data of the cluster that has a quorum, or null.
  const ModelData* Serving() const;
  // Lets the members form a cluster and catch up.
  void Settle();
  // A client writes, if a cluster serves.
  void Write();
  // What `etcddutl restore` builds on that host. `snapshot` is the write that a file would have.
  RestoredCopy Build(size_t host, const RestoreStep& step, std::optional<int> snapshot);
  // Any other step. With `is_cut_short`, the machine loses power in the middle of it.
  void Take(size_t host, const RestoreStep& step, const RestoreMachine& seen, bool is_cut_short);
  // The shells end, and delete the copies that no record names.
  void EndRun();

  RestoreFacts Read() const;
};

}  // namespace etcdd::utl::cluster
