#include "server/transport/peer_metrics.h"

#include "server/base/log.h"

namespace etcdd::transport {

PeerMetrics::PeerMetrics(base::Metrics* metrics, raft::NodeId self)
    : metrics_(metrics), self_(base::LogId(self)) {}

void PeerMetrics::CountUndecodable(const std::string& remote) {
  // Without the port, which differs for each connection and would make a new series for each.
  const std::string host = remote.substr(0, remote.rfind(':'));
  metrics_->AddCounter(kReceiveFailures, kReceiveFailuresHelp, {{"From", host}}).Add();
}

const PeerMetrics::OfPeer& PeerMetrics::of(raft::NodeId id) {
  if (const auto found = peers_.find(id); found != peers_.end()) return found->second;
  const std::string name = base::LogId(id);
  const OfPeer peer{
      *metrics_, {{"Local", self_}, {"Remote", name}}, {{"From", name}}, {{"To", name}}};
  return peers_.emplace(id, peer).first->second;
}

}  // namespace etcdd::transport
