#include "tests/sim/member_flags.h"

namespace etcdd::sim {
namespace {

bool OneIn(uint64_t count, base::Random& random) { return random.Uniform(count) == 0; }

void DrawUpkeepFlags(base::Random& random, server::Config* flags) {
  flags->snapshot_count_entries = OneIn(4, random) ? 1000 : 20 + random.Uniform(180);
  flags->snapshot_catchup_entries = OneIn(3, random) ? 1 : 1 + random.Uniform(100);
  // Not given. With little memory, the size of the store then decides what the log keeps.
  if (flags->snapshot_catchup_entries > 70) flags->snapshot_catchup_entries = 0;
  flags->pre_vote = !OneIn(4, random);
  flags->features.lease_checkpoint = OneIn(3, random);
  flags->features.lease_checkpoint_persist = flags->features.lease_checkpoint && OneIn(2, random);
  flags->compaction_batch_revisions = OneIn(2, random) ? 10 : 1000;
}

// So little that the usual case is the rare one elsewhere: entries are read back from the WAL to be
// applied and sent, values from the backend, snapshots are taken by size, and a start reads the
// stored index.
void GiveLittleMemory(base::Random& random, MemberSettings* settings) {
  settings->log.memory_bytes = 1 + random.Uniform(1000);
  settings->log.apply_bytes = 1 + random.Uniform(1000);
  settings->log.snapshot_bytes = 1000 + random.Uniform(10'000);
  settings->log.catch_up_bytes = 1000 + random.Uniform(10'000);
  settings->log.unsaved_bytes = 5000 + random.Uniform(50'000);
  settings->log.piece_bytes = 1 + random.Uniform(1000);
  settings->log.window_bytes = settings->log.piece_bytes;
  settings->store.resident_bytes_max = random.Uniform(400);
  settings->store.full_scan_bytes_max = 0;
  settings->store.whole_hash_bytes_max = 0;
  settings->store.index_changes_max = 1 + random.Uniform(200);
  settings->store.index_record_bytes = 1 + random.Uniform(500);
}

}  // namespace

MemberSettings DrawCommonSettings(base::Random& random) {
  MemberSettings settings;
  DrawUpkeepFlags(random, &settings.flags);
  settings.flags.wal_files_max = 2;
  settings.flags.snapshot_files_max = 2;
  settings.compaction_pause_max = absl::Milliseconds(random.Uniform(20));
  return settings;
}

void DrawSizes(base::Random& random, MemberSettings* settings) {
  const MemberSettings plenty;
  // Members that do a part of a Txn elsewhere, beside others that do not.
  const bool splits = OneIn(2, random);
  settings->short_range_keys_max =
      splits ? static_cast<int64_t>(random.Uniform(6)) : plenty.short_range_keys_max;
  settings->changes_at_once_max =
      splits ? static_cast<int64_t>(random.Uniform(3)) : plenty.changes_at_once_max;
  settings->segment_bytes = OneIn(2, random) ? 16 * 1024 : 256 * 1024;
  settings->log = plenty.log;
  settings->store = plenty.store;
  settings->store.compaction_step_scan_max = OneIn(2, random) ? 100 : 10'000;
  // Some sweep their long deletions, and others suspend them.
  settings->store.sweeps_max = OneIn(3, random) ? 0 : 4;
  settings->store.sweep_step_keys_max = 1;
  if (OneIn(2, random)) GiveLittleMemory(random, settings);
}

void DrawFlags(base::Random& random, server::Config* flags) {
  DrawUpkeepFlags(random, flags);
  flags->learners_max = OneIn(2, random) ? 1 : 2 + random.Uniform(3);
  flags->heartbeat_interval_ms = OneIn(2, random) ? 100 : 200;
  // Without pre-vote, a member that lags and times out first resets the others' timers with each of
  // its elections, as in etcd. There may be no leader for minutes.
  flags->election_timeout_ms = !flags->pre_vote || OneIn(3, random) ? 1600 : 1000;
  flags->initial_election_tick_advance = !OneIn(4, random);
  flags->features.fast_lease_keep_alive = !OneIn(4, random);
  flags->txn_ops_max = OneIn(8, random) ? 2 : 128;
  flags->wal_files_max = 1 + random.Uniform(3);
  flags->snapshot_files_max = 1 + random.Uniform(3);
}

}  // namespace etcdd::sim
