#include "server/metrics/server_metrics.h"

#include <string>

#include "server/base/log.h"

namespace etcdd::server {
namespace {

constexpr std::string_view kTimedRequestNames[kTimedRequestCount] = {
    "Put",         "DeleteRange",     "Txn",   "Compaction",        "LeaseGrant",
    "LeaseRevoke", "LeaseCheckpoint", "Alarm", "ClusterVersionSet", "ClusterMemberAttrSet"};

}  // namespace

ServerMetrics::ServerMetrics(base::Metrics* m) : registry(*m) {
  for (int kind = 0; kind < kTimedRequestCount; ++kind) {
    for (int success = 0; success < 2; ++success) {
      request_seconds_[kind][success] = &m->AddHistogram(
          "etcd_server_request_duration_seconds",
          "Time from the receipt of a write to its reply, in the server.", DiskBuckets(),
          {{"type", std::string(kTimedRequestNames[kind])},
           {"success", success != 0 ? "true" : "false"}});
    }
  }
  m->AddGaugeFunction("etcd_debugging_mvcc_total_put_size_in_bytes",
                      "Bytes of the keys and values put since the start.", {},
                      [this] { return static_cast<double>(put_bytes.value()); });
  m->AddGaugeFunction("etcd_disk_wal_write_bytes_total", "Bytes written to the WAL.", {},
                      [this] { return static_cast<double>(wal_write_bytes.value()); });
}

void ServerMetrics::SetClusterVersion(std::string_view former, std::string_view version) {
  const auto set = [this](std::string_view text, double value) {
    // etcd's label has major and minor only.
    const std::string label(text.substr(0, text.rfind('.')));
    registry
        .AddGauge("etcd_cluster_version", "1 for the version the cluster runs at, else 0.",
                  {{"cluster_version", label}})
        .Set(value);
  };
  if (!former.empty()) set(former, 0);
  if (!version.empty()) set(version, 1);
}

void ServerMetrics::SetAlarm(uint64_t member_id, std::string_view alarm_type, bool active) {
  registry
      .AddGauge("etcd_debugging_server_alarms", "1 for an alarm that is in force, else 0.",
                {{"server_id", base::LogId(member_id)}, {"alarm_type", std::string(alarm_type)}})
      .Set(active ? 1 : 0);
}

void ServerMetrics::CountRefusedPromotion(std::string_view reason) {
  registry
      .AddCounter("etcd_server_learner_promote_failures",
                  "Promotions refused while this member was leader.",
                  {{"Reason", std::string(reason)}})
      .Add();
}

void ServerMetrics::SetKnownPeer(uint64_t local_id, uint64_t peer_id, bool known) {
  registry
      .AddGauge("etcd_network_known_peers", "1 for each member, 0 once it was removed.",
                {{"Local", base::LogId(local_id)}, {"Remote", base::LogId(peer_id)}})
      .Set(known ? 1 : 0);
}

void ServerMetrics::CountHealthCheck(std::string_view page, std::string_view check, bool ok) {
  base::Metrics::Labels labels = {{"type", std::string(page)}, {"name", std::string(check)}};
  registry
      .AddGauge("etcd_server_healthcheck", "The last result of a check: 1 passed, 0 failed.",
                labels)
      .Set(ok ? 1 : 0);
  labels.emplace_back("status", ok ? "success" : "error");
  registry.AddCounter("etcd_server_healthchecks_total", "Checks run, by their result.", labels)
      .Add();
}

}  // namespace etcdd::server
