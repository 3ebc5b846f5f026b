#include "server/transport/peer_metrics.h"

#include "server/base/log.h"
#include "server/base/text/host_port.h"

namespace etcdd::transport {

PeerMetrics::PeerMetrics(base::Metrics* metrics, raft::NodeId self)
    : metrics_(metrics), self_(base::LogId(self)) {}

void PeerMetrics::CountUndecodable(const std::string& remote) {
  // Without the port, which differs for each connection and would make a new series for each.
  const std::string host(base::SplitHostPort(remote, base::PortIs::kExpected).host);
  metrics_->AddCounter(kReceiveFailures, kReceiveFailuresHelp, {{"From", host}}).Add();
}

std::shared_ptr<const PeerMetrics::OfPeer> PeerMetrics::of(raft::NodeId id) {
  if (const auto found = peers_.find(id); found != peers_.end()) return found->second;
  std::erase_if(peers_, [this](const auto& entry) {
    const auto& former = entry.second;
    if (former.use_count() > 1) return false;
    for (const auto& labels : {former->both, former->from, former->to}) metrics_->Remove(labels);
    return true;
  });
  const std::string name = base::LogId(id);
  const OfPeer peer{
      *metrics_, {{"Local", self_}, {"Remote", name}}, {{"From", name}}, {{"To", name}}};
  return peers_.emplace(id, std::make_shared<const OfPeer>(peer)).first->second;
}

}  // namespace etcdd::transport
