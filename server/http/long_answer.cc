#include "server/http/long_answer.h"

#include <string>
#include <utility>

#include "server/http/gateway_answer.h"
#include "server/http/json_steps.h"

namespace etcdd::http {
namespace {

// A millisecond or two of the encoder.
constexpr size_t kJsonPieceBytes = 256 << 10;

class LongAnswer : public std::enable_shared_from_this<LongAnswer> {
 public:
  LongAnswer(const GatewayParts& parts, const google::protobuf::Message& prototype,
             base::Reply reply, std::shared_ptr<net::Http1Exchange> exchange)
      : parts_(parts),
        reply_(std::move(reply)),
        steps_(reply_, prototype),
        exchange_(std::move(exchange)),
        held_(nullptr, exchange_->request().owner.get()) {}

  void Start() {
    CountReply(+1);
    exchange_->OnCancel([self = shared_from_this()] { self->Close(); });
    exchange_->OnWritable([self = shared_from_this()] {
      if (std::exchange(self->blocked_, false)) self->MakePiece();
    });
    MakePiece();
  }

 private:
  void CountReply(int change) {
    held_.Add(change * static_cast<int64_t>(reply_.size()));
    parts_.clients->CountUnread(reply_.text().size(), reply_.records(), change);
  }

  void MakePiece() {
    base::Offload(
        parts_.encoder, [this] { return steps_.Next(kJsonPieceBytes); }, parts_.strand,
        [self = shared_from_this()](auto piece) { self->Send(std::move(piece)); });
  }

  void Send(absl::StatusOr<std::string> piece) {
    if (exchange_ == nullptr) return;
    if (!started_ && !piece.ok()) return Close()->Respond(ErrorAnswer(piece.status()));
    if (!started_ && steps_.done()) return Close()->Respond(OkAnswer(*std::move(piece)));
    if (!std::exchange(started_, true)) {
      net::Http1Response head = OkAnswer({});
      head.finite = true;
      exchange_->StartStream(std::move(head));
    }
    // After an error the client finds a text that is no JSON.
    const bool is_last = !piece.ok() || steps_.done();
    blocked_ = !exchange_->Write(piece.ok() ? *std::move(piece) : ErrorLine(piece.status()));
    if (exchange_ == nullptr) return;
    if (is_last) return Close()->End();
    if (!blocked_) MakePiece();
  }

  std::shared_ptr<net::Http1Exchange> Close() {
    if (exchange_ != nullptr) CountReply(-1);
    blocked_ = false;
    return std::exchange(exchange_, nullptr);
  }

  const GatewayParts parts_;
  const base::Reply reply_;
  JsonSteps steps_;                               // the encoder's, while it makes a piece
  std::shared_ptr<net::Http1Exchange> exchange_;  // null once answered or gone
  base::MemoryAccount held_;
  bool started_ = false;
  bool blocked_ = false;  // until the client has read
};

}  // namespace

void SendLongAnswer(const GatewayParts& parts, const google::protobuf::Message& prototype,
                    base::Reply reply, std::shared_ptr<net::Http1Exchange> exchange) {
  std::make_shared<LongAnswer>(parts, prototype, std::move(reply), std::move(exchange))->Start();
}

}  // namespace etcdd::http
