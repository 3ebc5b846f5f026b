#pragma once

// The etcd_network_* metrics of peers. Handles for one peer's label are made when it first appears.
//
// Confined to one strand.

#include <memory>
#include <string>
#include <unordered_map>

#include "raft/types.h"
#include "server/base/metrics.h"

namespace etcdd::transport {

inline constexpr char kReceiveFailures[] = "etcd_network_peer_received_failures_total";
inline constexpr char kReceiveFailuresHelp[] = "The total number of receive failures from peers.";

class PeerMetrics {
 public:
  struct OfPeer {
    base::Metrics& m;
    base::Metrics::Labels both;
    base::Metrics::Labels from;
    base::Metrics::Labels to;

    base::Gauge* active = &m.AddGauge("etcd_network_active_peers",
                                      "The current number of active peer connections.", both);
    base::Counter* disconnected = &m.AddCounter("etcd_network_disconnected_peers_total",
                                                "The total number of disconnected peers.", both);
    base::Counter* received_bytes =
        &m.AddCounter("etcd_network_peer_received_bytes_total",
                      "The total number of bytes received from peers.", from);
    base::Counter* received_failures = &m.AddCounter(kReceiveFailures, kReceiveFailuresHelp, from);
    base::Counter* sent_bytes = &m.AddCounter("etcd_network_peer_sent_bytes_total",
                                              "The total number of bytes sent to peers.", to);
    base::Counter* sent_failures =
        &m.AddCounter("etcd_network_peer_sent_failures_total",
                      "The total number of send failures from peers.", to);
    base::Histogram* round_trip_seconds = &m.AddHistogram(
        "etcd_network_peer_round_trip_time_seconds", "Round-Trip-Time histogram between peers",
        base::ExponentialBuckets(0.0001, 2, 16), to);
    base::Counter* snapshots_sent = &m.AddCounter("etcd_network_snapshot_send_success",
                                                  "Total number of successful snapshot sends", to);
    base::Counter* snapshot_send_failures = &m.AddCounter(
        "etcd_network_snapshot_send_failures", "Total number of snapshot send failures", to);
    base::Gauge* snapshots_sending = &m.AddGauge("etcd_network_snapshot_send_inflights_total",
                                                 "Total number of inflight snapshot sends", to);
    base::Histogram* snapshot_send_seconds =
        &m.AddHistogram("etcd_network_snapshot_send_total_duration_seconds",
                        "Total latency distributions of v3 snapshot sends",
                        base::ExponentialBuckets(0.1, 2, 10), to);
    base::Counter* snapshots_received =
        &m.AddCounter("etcd_network_snapshot_receive_success",
                      "Total number of successful snapshot receives", from);
    base::Counter* snapshot_receive_failures =
        &m.AddCounter("etcd_network_snapshot_receive_failures",
                      "Total number of snapshot receive failures", from);
    base::Gauge* snapshots_receiving =
        &m.AddGauge("etcd_network_snapshot_receive_inflights_total",
                    "Total number of inflight snapshot receives", from);
    base::Histogram* snapshot_receive_seconds =
        &m.AddHistogram("etcd_network_snapshot_receive_total_duration_seconds",
                        "Total latency distributions of v3 snapshot receives",
                        base::ExponentialBuckets(0.1, 2, 10), from);
  };

  // `metrics` must outlive this.
  PeerMetrics(base::Metrics* metrics, raft::NodeId self);
  // The series of an id stay while somebody holds the result, and then until a new id appears. So
  // former members do not add up.
  std::shared_ptr<const OfPeer> of(raft::NodeId id);
  // A request whose sender cannot be told from its content, by address.
  void CountUndecodable(const std::string& remote);

 private:
  base::Metrics* const metrics_;
  const std::string self_;
  std::unordered_map<raft::NodeId, std::shared_ptr<const OfPeer>> peers_;
};

}  // namespace etcdd::transport
