#include "server/transport/stream_reader.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/base/log.h"
#include "server/transport/limits.h"

namespace etcdd::transport {

StreamReader::StreamReader(Context* context, PeerHost* host, StreamKind kind)
    : PeerCaller(context, host),
      kind_(kind),
      redial_wait_(kRedialWaitMin),
      redial_timer_([this] { Dial(); }) {}

void StreamReader::Start() {
  stopped_ = false;
  Dial();
}

void StreamReader::Stop() {
  if (std::exchange(stopped_, true)) return;
  redial_timer_.Cancel();
  Disconnect();
}

void StreamReader::Dial() {
  url_ = host_->PickUrl();
  decoder_.reset();
  const absl::Status status = Connect(context_->timeouts.read);
  if (!status.ok()) return Retry(status);
  net::Http1ClientRequest request;
  request.target = absl::StrCat("/raft/stream/", std::string(StreamPathName(kind_)), "/",
                                base::LogId(context_->self.id));
  request.headers = RequestHeaders(context_->self, host_->id());
  Ask(std::move(request));
}

void StreamReader::OnVerified(const net::Http1Headers& headers) {
  just_lost_ = false;
  if (status_ != 200) return;
  if (!SpeaksStreams(net::FindHeader(headers, "X-Server-Version"))) {
    return Retry(absl::FailedPreconditionError("stream type is not supported by the remote peer"));
  }
  decoder_ = NewStreamDecoder(kind_, context_->self.id, host_->id());
  heard_at_ = established_at_ = context_->loop->now();
  ETCDD_LOG(kInfo, "established TCP streaming connection with remote peer",
            {{"stream-reader-type", StreamTypeName(kind_)},
             {"local-member-id", base::LogId(context_->self.id)},
             {"remote-peer-id", base::LogId(host_->id())}});
  host_->OnActive();
}

void StreamReader::OnBody(std::string_view piece) {
  if (decoder_ == nullptr) return PeerCaller::OnBody(piece);
  // Until this member has its bootstrap id it learns more, also by the replay of its WAL. The peer
  // may have changed too, so a new connection decides.
  if (!asked_as_.bootstrap.known() && (sender_.bootstrap.known() || asked_as_.bootstrap.upgraded)) {
    asked_as_ = context_->self.For(host_->id());
    if (!membership::VerifyPeer(asked_as_, sender_).ok()) {
      return Retry(absl::UnavailableError("the peer must be verified again"));
    }
  }
  heard_at_ = context_->loop->now();
  host_->OnActive();  // another connection may have failed since this one was established
  host_->metrics().received_bytes->Add(piece.size());
  const absl::Status status = decoder_->Feed(piece, [this](raft::Message message) {
    return host_->OnReceived(std::move(message)) && !stopped_;
  });
  if (status.ok() || stopped_) return;
  host_->metrics().received_failures->Add();
  Retry(status);
}

void StreamReader::OnEnd() {
  if (decoder_ != nullptr) return Retry(absl::UnavailableError("EOF"));
  OnRefused();
}

void StreamReader::OnRefused() {
  const std::string text(absl::StripAsciiWhitespace(text_));
  switch (status_) {
    case 410:
      Retry(absl::FailedPreconditionError(
          "the member has been permanently removed from the cluster"));
      context_->ReportRemoved();
      return;
    case 404:
      return Retry(absl::NotFoundError(absl::StrCat(
          "remote peer does not know this member yet: ", text)));
    case 412:
      return Retry(absl::FailedPreconditionError(text));
    default:
      return Retry(absl::UnavailableError(absl::StrCat("unhandled stream status ", status_)));
  }
}

void StreamReader::OnFailed(const absl::Status& status) {
  if (net::IsRefusal(status) && std::exchange(just_lost_, false)) host_->OnGone();
  Retry(status);
}

void StreamReader::Retry(const absl::Status& why) {
  if (stopped_) return;
  Disconnect();
  if (decoder_ != nullptr) {
    ETCDD_LOG(kWarn, "lost TCP streaming connection with remote peer",
              {{"stream-reader-type", StreamTypeName(kind_)},
               {"local-member-id", base::LogId(context_->self.id)},
               {"remote-peer-id", base::LogId(host_->id())},
               base::LogField(why)});
    just_lost_ = true;
    const bool was_silent = context_->loop->now() - heard_at_ > 2 * kLinkHeartbeatInterval;
    if (was_silent && kind_ == StreamKind::kMessage) host_->OnSilent();
    // Streams that break as soon as they stand must not keep the loop busy.
    const bool stood = context_->loop->now() - established_at_ >= kRedialWaitMin;
    redial_wait_ = stood ? absl::ZeroDuration() : kRedialWaitMin;
  } else {
    host_->OnUrlFailed(url_);
  }
  redial_timer_.Schedule(&context_->loop->timers(), context_->loop->now() + redial_wait_);
  redial_wait_ = std::clamp(redial_wait_ * 2, kRedialWaitAfterLoss, kRedialWaitMax);
  host_->OnInactive(why);
}

}  // namespace etcdd::transport
