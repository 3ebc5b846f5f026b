#include "server/proxy/relay.h"

#include <utility>

namespace etcdd::proxy {

using net::IoResult;

void Relay::End::OnReady(uint32_t /*events*/) { relay->OnTurn(); }

Relay::Relay(net::EventLoop* loop, const net::ReceiveBuffer* buffer, OnOver on_over,
             std::unique_ptr<net::ByteStream> client, std::unique_ptr<net::ByteStream> server)
    : loop_(loop),
      buffer_(buffer),
      on_over_(std::move(on_over)),
      client_(this, std::move(client)),
      server_(this, std::move(server)) {
  client_.stream->Watch(loop_, &client_);
  server_.stream->Watch(loop_, &server_);
  loop_->NextTurn(this);
}

Relay::~Relay() {
  loop_->Forget(this);
  if (over_) return;
  client_.stream->Unwatch(loop_, &client_);
  server_.stream->Unwatch(loop_, &server_);
}

// Readiness comes once for each change, so both directions are looked at: the one that reads the
// connection and the one that writes to it.
void Relay::OnTurn() {
  if (over_) return;
  bool has_more = false;
  for (Direction* const direction : {&up_, &down_}) {
    switch (PassOn(direction)) {
      case Outcome::kWaits:
        break;
      case Outcome::kHasMore:
        has_more = true;
        break;
      case Outcome::kBroken:
        return Close();
    }
  }
  if (up_.end_passed_on && down_.end_passed_on) return Close();
  if (has_more) loop_->NextTurn(this);
}

Relay::Outcome Relay::PassOn(Direction* direction) {
  for (int i = 0; i < kRelayedPiecesPerTurnMax; ++i) {
    if (!direction->kept.empty()) {
      const IoResult written = direction->to->stream->Write(&direction->kept);
      if (written == IoResult::kFailed) return Outcome::kBroken;
      if (written == IoResult::kWouldBlock) return Outcome::kWaits;
      direction->kept = net::OutputBuffer();  // idle connections keep no memory
    }
    if (direction->ended) {
      if (!std::exchange(direction->end_passed_on, true)) direction->to->stream->ShutdownWrite();
      return Outcome::kWaits;
    }
    size_t count = 0;
    switch (direction->from->stream->Read(buffer_->data(), kRelayedBytesMax, &count)) {
      case IoResult::kOk:
        direction->kept.Append({buffer_->data(), count});
        break;
      case IoResult::kClosed:
        direction->ended = true;
        break;
      case IoResult::kWouldBlock:
        return Outcome::kWaits;
      case IoResult::kFailed:
        return Outcome::kBroken;
    }
  }
  return Outcome::kHasMore;
}

void Relay::Close() {
  over_ = true;
  client_.stream->Unwatch(loop_, &client_);
  server_.stream->Unwatch(loop_, &server_);
  on_over_(this);
}

}  // namespace etcdd::proxy
