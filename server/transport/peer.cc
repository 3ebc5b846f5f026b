#include "server/transport/peer.h"

#include <utility>

#include "raft/describe.h"
#include "server/base/check.h"
#include "server/base/log.h"

namespace etcdd::transport {

Peer::Peer(Context* context, raft::NodeId id, std::vector<std::string> urls, Role role)
    : context_(context),
      id_(id),
      role_(role),
      metrics_(context->metrics->of(id)),
      urls_(std::move(urls)),
      message_writer_(context, this, StreamKind::kMessage),
      msgapp_writer_(context, this, StreamKind::kMsgApp),
      message_reader_(context, this, StreamKind::kMessage),
      msgapp_reader_(context, this, StreamKind::kMsgApp),
      pipeline_(context, this),
      prober_(context, this) {}

Peer::~Peer() {
  Stop();
  lifetime_.End();
}

void Peer::BecomePeer(std::vector<std::string> urls) {
  role_ = Role::kPeer;
  Update(std::move(urls));
}

void Peer::Start() {
  if (stopped_ || role_ == Role::kRemote || std::exchange(started_, true)) return;
  ETCDD_LOG(kInfo, "starting remote peer", {{"remote-peer-id", base::LogId(id_)}});
  message_reader_.Start();
  msgapp_reader_.Start();
  prober_.Start();
  ETCDD_LOG(kInfo, "started remote peer", {{"remote-peer-id", base::LogId(id_)}});
}

void Peer::Stop() {
  if (std::exchange(stopped_, true)) return;
  if (started_ && role_ == Role::kPeer) {
    ETCDD_LOG(kInfo, "stopping remote peer", {{"remote-peer-id", base::LogId(id_)}});
  }
  message_writer_.Stop();
  msgapp_writer_.Stop();
  message_reader_.Stop();
  msgapp_reader_.Stop();
  pipeline_.Stop();
  prober_.Stop();
  if (snapshot_ != nullptr) {
    snapshot_.reset();
    // Raft waits for the fate of each snapshot.
    context_->Post([context = context_, id = id_] { context->events->OnSnapshotSent(id, false); });
  }
  if (active_since_) metrics_->active->Add(-1);
  active_since_.reset();
  if (started_ && role_ == Role::kPeer) {
    ETCDD_LOG(kInfo, "stopped remote peer", {{"remote-peer-id", base::LogId(id_)}});
  }
}

bool Peer::Update(std::vector<std::string> urls) {
  if (urls == urls_) return false;
  urls_ = std::move(urls);
  picked_ = 0;
  return true;
}

std::string Peer::PickUrl() const { return urls_.empty() ? std::string() : urls_[picked_]; }

void Peer::OnUrlFailed(const std::string& url) {
  if (!urls_.empty() && urls_[picked_] == url) picked_ = (picked_ + 1) % urls_.size();
}

void Peer::OnWrongPeer(const std::string& url, const membership::PeerIdentity& sender,
                       const absl::Status& why) {
  const bool foreign = sender.cluster_id != 0 && sender.cluster_id != context_->self.cluster_id;
  const uint64_t times = context_->TimesToLog(
      foreign ? "foreign cluster" : absl::StatusCodeToString(why.code()), id_);
  if (times == 0) return;
  if (!foreign) {
    ETCDD_LOG(kWarn, "failed to verify the remote peer",
              {{"remote-peer-id", base::LogId(id_)},
               {"remote-peer-url", url},
               base::LogField(why),
               {"times", times}});
    return;
  }
  ETCDD_LOG(kError, "request sent was ignored due to cluster ID mismatch",
            {{"remote-peer-id", base::LogId(id_)},
             {"remote-peer-url", url},
             {"remote-peer-cluster-id", base::LogId(sender.cluster_id)},
             {"local-member-cluster-id", base::LogId(context_->self.cluster_id)},
             {"error", kClusterMismatch},
             {"times", times}});
}

void Peer::Send(raft::Message message) {
  if (stopped_) return;
  const raft::MessageType type = message.type;
  if (Route(std::move(message))) {
    drop_logged_ = false;
    return;
  }
  metrics_->sent_failures->Add();
  OnLost();
  if (std::exchange(drop_logged_, true)) return;
  ETCDD_LOG(kWarn, "dropped internal Raft message since sending buffer is full",
            {{"message-type", raft::Name(type)},
             {"local-member-id", base::LogId(context_->self.id)},
             {"from", base::LogId(context_->self.id)},
             {"remote-peer-id", base::LogId(id_)},
             {"remote-peer-active", active_since_.has_value()}});
}

bool Peer::Route(raft::Message message) {
  ETCDD_CHECK(message.type != raft::MessageType::kSnap);
  if (message.type == raft::MessageType::kApp && msgapp_writer_.attached()) {
    return msgapp_writer_.Write(std::move(message));
  }
  if (message_writer_.attached()) return message_writer_.Write(std::move(message));
  return pipeline_.Send(std::move(message));
}

void Peer::SendSnapshot(raft::Message message, std::unique_ptr<consensus::ImageSource> image) {
  if (stopped_ || snapshot_ != nullptr) {
    context_->blocking->Post([owned = std::move(image)]() mutable { owned.reset(); });
    context_->Post([context = context_, id = id_] { context->events->OnSnapshotSent(id, false); });
    return;
  }
  PeerHost* const host = this;
  snapshot_ = std::make_unique<SnapshotSender>(context_, host, std::move(message), std::move(image),
                                               [this](bool ok) { OnSnapshotDone(ok); });
}

void Peer::OnSnapshotDone(bool ok) {
  // Posted: the sender must not be destroyed while it tells.
  context_->Post(lifetime_.Guard([this, ok] {
    if (stopped_) return;
    snapshot_.reset();
    context_->events->OnSnapshotSent(id_, ok);
  }));
}

void Peer::Attach(StreamKind kind, std::shared_ptr<net::Http1Exchange> exchange) {
  StreamWriter& writer = kind == StreamKind::kMessage ? message_writer_ : msgapp_writer_;
  writer.Attach(std::move(exchange));
}

void Peer::OnActive() {
  if (active_since_ || stopped_ || role_ == Role::kRemote) return;
  active_since_ = context_->loop->now();
  metrics_->active->Add(1);
  ETCDD_LOG(kInfo, "peer became active", {{"peer-id", base::LogId(id_)}});
}

void Peer::OnInactive(const absl::Status& why) {
  if (!active_since_) return;
  active_since_.reset();
  metrics_->active->Add(-1);
  metrics_->disconnected->Add();
  ETCDD_LOG(kWarn, "peer became inactive (message send to peer failed)",
            {{"peer-id", base::LogId(id_)}, base::LogField(why)});
}

void Peer::OnGone() {
  context_->Post(lifetime_.Guard([this] {
    if (!stopped_) context_->events->OnGone(id_);
  }));
}

// In a partition the peer gives up its end too, and its close does not arrive. Nobody repeats a
// proposal that is written to that connection afterwards. A peer that still reads dials again.
void Peer::OnSilent() { message_writer_.Stop(); }

void Peer::OnLost() {
  if (stopped_ || std::exchange(loss_reported_, true)) return;
  context_->Post(lifetime_.Guard([this] {
    loss_reported_ = false;
    if (!stopped_) context_->events->OnUnreachable(id_);
  }));
}

bool Peer::OnReceived(raft::Message message) {
  if (stopped_) return false;
  // Nothing but a member's own words, to us; images come by another way.
  const bool acceptable = message.to == context_->self.id && !raft::IsLocalMessage(message.type) &&
                          message.type != raft::MessageType::kSnap;
  if (!acceptable) {
    metrics_->received_failures->Add();
    return true;
  }
  context_->events->OnMessage(std::move(message));
  return !stopped_;
}

}  // namespace etcdd::transport
