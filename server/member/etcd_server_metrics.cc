// What EtcdServer shows of itself: gauges, read when a page is made.

#include <string>
#include <utility>

#include "mvcc/backend/backend.h"
#include "mvcc/watch/watch_hub.h"
#include "server/apply/quota.h"
#include "server/base/log.h"
#include "server/config/version.h"
#include "server/consensus/throttle.h"
#include "server/images/snapshot_installer.h"
#include "server/member/etcd_server.h"
#include "server/member/memory_accounting.h"
#include "server/member/proposals.h"

namespace etcdd::server {

void EtcdServer::AddGauges() {
  base::Metrics& registry = own_.metrics->registry;
  // The page may still be asked for when this server is gone.
  const auto gauge = [&](std::string_view name, std::string_view help,
                         std::function<double()> read) {
    registry.AddGaugeFunction(name, help, {}, [alive = lifetime_.token(), read = std::move(read)] {
      return alive ? read() : 0.0;
    });
  };
  const auto number = [](auto value) { return static_cast<double>(value); };

  gauge("etcd_server_has_leader", "1 when this member knows a leader, else 0.",
        [=, this] { return number(has_leader()); });
  gauge("etcd_server_is_leader", "1 when this member leads, else 0.",
        [=, this] { return number(is_leader()); });
  gauge("etcd_server_is_learner", "1 when this member is a learner, else 0.",
        [=, this] { return number(own_.raft->node().IsLearner()); });
  gauge("etcd_server_proposals_committed_total", "Index of the last committed raft entry.",
        [=, this] { return number(own_.raft->node().committed()); });
  gauge("etcd_server_proposals_applied_total", "Index of the last applied raft entry.",
        [=, this] { return number(applied_index()); });
  gauge("etcd_server_proposals_pending", "Writes that wait for their result.",
        [=, this] { return number(own_.proposals->waiter().size()); });
  gauge("etcd_server_quota_backend_bytes", "Backend size from which on writes are refused.",
        [=, this] { return number(own_.quota->limit_bytes()); });
  gauge("etcd_server_snapshot_apply_in_progress_total",
        "1 while a snapshot from the leader is being taken in, else 0.",
        [=, this] { return number(own_.installer->installing()); });
  gauge("etcdd_wal_kept_bytes", "Log that this member can still send, also from purged WAL files.",
        [=, this] { return number(own_.raft->FileBytesFrom(0)); });
  gauge("etcdd_write_window_bytes",
        "Bytes of this member's writes between proposal and apply. More wait at 48 MiB.",
        [=, this] { return number(own_.raft->throttle().bytes_in_window()); });
  registry.AddCounterFunction("etcdd_write_window_held_seconds_total",
                              "Time in which at least one write has waited for the write window.",
                              {}, [alive = lifetime_.token(), this] {
                                if (!alive) return 0.0;
                                return absl::ToDoubleSeconds(own_.raft->throttle().held_time());
                              });

  gauge("etcd_debugging_auth_revision", "How often users, roles or permissions have changed.",
        [=, this] { return number(auth().revision()); });
  gauge("etcd_debugging_mvcc_current_revision", "Newest revision of the store.",
        [=, this] { return number(store().revision()); });
  gauge("etcd_debugging_mvcc_compact_revision",
        "Revision of the last compaction; -1 when there was none.",
        [=, this] { return number(store().compact_revision()); });
  gauge("etcd_debugging_mvcc_keys_total", "Keys that exist now.",
        [=, this] { return number(store().stats().keys); });
  gauge("etcd_debugging_mvcc_watch_stream_total", "Open Watch streams.",
        [=, this] { return number(own_.watch_hub->stats().streams); });
  gauge("etcd_debugging_mvcc_watcher_total", "Watches.",
        [=, this] { return number(own_.watch_hub->stats().watchers); });
  gauge("etcd_debugging_mvcc_slow_watcher_total", "Watches that are behind the newest revision.",
        [=, this] { return number(own_.watch_hub->stats().slow_watchers); });
  gauge("etcd_debugging_mvcc_pending_events_total",
        "Always 0: a watch that is behind is a position in the history and queues no events.",
        [] { return 0.0; });
  gauge("etcd_mvcc_db_total_size_in_bytes", "Size of the data, as the quota counts it.",
        [=, this] { return number(quota().used_bytes()); });
  gauge("etcd_mvcc_db_total_size_in_use_in_bytes", "The same size: garbage counts in neither.",
        [=, this] { return number(quota().used_bytes()); });
  gauge("etcdd_db_disk_bytes", "Size of the database's files and memtables, with garbage.",
        [=, this] { return number(backend().SizeBytes()); });
  registry.AddCounterFunction("etcd_debugging_mvcc_events_total", "Events sent to watches.", {},
                              [alive = lifetime_.token(), this] {
                                if (!alive) return 0.0;
                                return static_cast<double>(own_.watch_hub->stats().events_sent);
                              });

  registry
      .AddGauge("etcd_server_version", "1 for the version of etcd that is spoken.",
                {{"server_version", std::string(kEtcdVersion)}})
      .Set(1);
  registry
      .AddGauge("etcdd_build_info", "1 for the version of etcdd that this member runs.",
                {{"version", std::string(kEtcddVersion)}})
      .Set(1);
  registry
      .AddGauge("etcd_server_id", "1 for the id of this member.",
                {{"server_id", base::LogId(own_.identity.member_id)}})
      .Set(1);
  own_.memory->AddGauges();
}

}  // namespace etcdd::server
