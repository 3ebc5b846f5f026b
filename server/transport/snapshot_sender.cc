#include "server/transport/snapshot_sender.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "raft/codec.h"
#include "server/base/coding.h"
#include "server/base/log.h"
#include "server/transport/limits.h"

namespace etcdd::transport {

SnapshotSender::SnapshotSender(Context* context, PeerHost* host, raft::Message message,
                               std::unique_ptr<consensus::ImageSource> image,
                               absl::AnyInvocable<void(bool)> done)
    : PeerCaller(context, host),
      index_(message.snapshot == nullptr ? 0 : message.snapshot->index),
      started_(context->loop->now()),
      done_(std::move(done)),
      source_(std::move(image)) {
  url_ = host->PickUrl();
  host_->metrics().snapshots_sending->Add(1);
  ETCDD_LOG(kInfo, "sending database snapshot",
            {{"snapshot-index", index_}, {"remote-peer-id", base::LogId(host_->id())}});
  raft::AppendEncoded(message, &message_);
  Pull();
}

SnapshotSender::~SnapshotSender() {
  lifetime_.End();
  if (done_) host_->metrics().snapshots_sending->Add(-1);
  context_->blocking->Post([source = std::move(source_)]() mutable { source.reset(); });
}

// Not before there is a piece to follow: an etcd that hears nothing for five seconds hangs up.
bool SnapshotSender::Start() {
  if (const absl::Status status = Connect(kSnapshotIdleMax); !status.ok()) {
    Finish(status);
    return false;
  }
  net::Http1ClientRequest request;
  request.method = "POST";
  request.target = "/raft/snapshot";
  request.headers = RequestHeaders(context_->self);
  request.headers.emplace_back("Content-Type", "application/octet-stream");
  request.streamed = true;
  Ask(std::move(request));
  net::OutputBuffer head;
  head.Append(base::BigEndian64(message_.size()));
  head.Append(std::exchange(message_, {}));
  bytes_ += head.size();
  client_->WriteBody(&head);
  return true;
}

void SnapshotSender::Pull() {
  pulling_ = true;
  context_->blocking->Post(
      [this, source = source_, loop = context_->loop, alive = lifetime_.token()]() mutable {
        auto piece = source->Next();
        loop->Post([this, alive, piece = std::move(piece)]() mutable {
          if (alive) OnPiece(std::move(piece));
        });
      });
}

void SnapshotSender::OnPiece(absl::StatusOr<std::string> piece) {
  pulling_ = false;
  if (!done_) return;
  if (!piece.ok()) return Finish(piece.status());
  if (client_ == nullptr && !Start()) return;
  if (piece->empty()) {
    client_->SetIdleWait(kSnapshotCommitWaitMax);
    client_->EndBody();
    return;
  }
  net::PieceOwner owner;
  owner.text = std::make_shared<const std::string>(*std::move(piece));
  net::OutputBuffer chunk;
  chunk.AppendShared(*owner.text, owner);
  bytes_ += chunk.size();
  if (client_->WriteBody(&chunk)) Pull();
}

void SnapshotSender::OnWritable() {
  if (done_ && !pulling_) Pull();
}

void SnapshotSender::OnEnd() {
  if (status_ == 204 || status_ == 200) return Finish(absl::OkStatus());
  if (status_ == 403 || status_ == 410) context_->ReportRemoved();
  absl::StripAsciiWhitespace(&text_);
  Finish(absl::UnavailableError(absl::StrCat("unexpected http status ", status_, ": ", text_)));
}

void SnapshotSender::Finish(const absl::Status& status) {
  if (!done_) return;
  if (client_ != nullptr) client_->Close();
  const PeerMetrics::OfPeer& metrics = host_->metrics();
  metrics.snapshots_sending->Add(-1);
  metrics.sent_bytes->Add(bytes_);
  if (status.ok()) {
    ETCDD_LOG(kInfo, "sent database snapshot",
              {{"snapshot-index", index_},
               {"remote-peer-id", base::LogId(host_->id())},
               {"bytes", bytes_}});
    metrics.snapshots_sent->Add();
    metrics.snapshot_send_seconds->Observe(
        absl::ToDoubleSeconds(context_->loop->now() - started_));
    host_->OnActive();
  } else {
    ETCDD_LOG(kWarn, "failed to send database snapshot",
              {{"snapshot-index", index_},
               {"remote-peer-id", base::LogId(host_->id())},
               {"bytes", bytes_},
               base::LogField(status)});
    metrics.snapshot_send_failures->Add();
    metrics.sent_failures->Add();
    host_->OnUrlFailed(url_);
    host_->OnInactive(status);
  }
  std::exchange(done_, nullptr)(status.ok());
}

}  // namespace etcdd::transport
