#include "server/net/connection.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <utility>

#include "server/base/check.h"

namespace etcdd::net {
namespace {

// No HTTP/1.1 method begins like this, so three bytes of the HTTP/2 preface decide.
constexpr std::string_view kHttp2Start = "PRI";
// So little output in a stream is not counted: to hear when it has left may take a message from
// another thread.
constexpr size_t kUncountedOutputBytesMax = 16 << 10;

}  // namespace

Connection::Connection(LoopShared* shared, const Services* services, Owner* owner,
                       std::unique_ptr<ByteStream> stream, std::string peer)
    : shared_(shared),
      services_(services),
      owner_(owner),
      memory_(shared->memory),
      unsent_in_stream_(&shared->memory->unread_text, memory_.owner()),
      stream_(std::move(stream)),
      peer_(std::make_shared<const RemotePeer>(
          RemotePeer{std::move(peer), {}, false, memory_.owner()->shared_from_this()})),
      shaking_hands_(!stream_->ready()),
      flush_hook_(this, &Connection::Flush),
      read_hook_(this, &Connection::ReadInput),
      timer_([this] { OnTimeout(); }),
      stall_timer_([this] { OnStalled(); }) {
  memory_.owner()->name = peer_->address;
  memory_.owner()->disconnect = [this] { MakeWay(/*for_memory=*/true); };
  shared->memory->connections.insert(memory_.owner());
  shared->memory->sockets.Add(kSocketBytes);
  CountItself();
  stream_->Watch(&loop(), this);
  if (shaking_hands_) {
    stream_->OnHandshakeProgress([this] { loop().NextTurn(&read_hook_); });
  }
  if (shaking_hands_) timer_.Schedule(&loop().timers(), loop().now() + kTlsHandshakeMax);
}

Connection::~Connection() {
  ETCDD_CHECK(stream_ == nullptr);
}

void Connection::WantFlush() {
  if (stream_ != nullptr) loop().AtEndOfTurn(&flush_hook_);
}

void Connection::WantPush() {
  if (stream_ != nullptr) shared_->pushes.Add(this);
}

void Connection::WantInput() {
  if (paused_ && stream_ != nullptr) loop().NextTurn(&read_hook_);
}

void Connection::OnReady(uint32_t events) {
  if ((events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) hung_up_ = true;
  if ((events & EPOLLOUT) != 0 && unsent_in_stream_.bytes() > 0) {
    stall_timer_.Cancel();
    const int64_t before = unsent_in_stream_.bytes();
    CountOutputOfStream();
    // The client reads, however slowly.
    if (unsent_ != nullptr && unsent_in_stream_.bytes() < before) session_->SetOutputBlocked(true);
  }
  if ((events & EPOLLOUT) != 0 && (unsent_ != nullptr || ending_)) {
    // Much of it has to wait for its turn, as it had to before.
    if (unsent_ != nullptr && unsent_->size() > kFrameBytesMax) {
      WantPush();
    } else {
      WantFlush();
    }
  } else if ((events & EPOLLOUT) != 0 && stream_->holds_output()) {
    OutputBuffer nothing;
    stream_->Write(&nothing);  // a failure is told to Read as well
  }
  if ((events & (EPOLLIN | EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) ReadInput();
}

void Connection::ReadInput() {
  if (stream_ == nullptr) return;
  paused_ = session_ != nullptr && (!session_->wants_input() ||
                                    !shared_->input_throttle.MayRead(session_->requests(), this));
  if (paused_) return;
  std::string_view bytes;
  const IoResult result =
      stream_->ReadView(shared_->receive_buffer.data(), kReceiveBufferBytes, &bytes);
  if (shaking_hands_ && stream_->ready()) OnHandshakeDone();
  input_in_stream_.Set(stream_->input_bytes());
  switch (result) {
    case IoResult::kOk: break;
    case IoResult::kWouldBlock: return;
    case IoResult::kFailed:
      // The client is given time to read the alert: closing now could overtake it.
      if (shaking_hands_ && !lingering_) return Linger();
      return Close();
    case IoResult::kClosed:
      if (session_ == nullptr || !session_->OnEndOfInput()) Close();
      return;
  }
  if (bytes.size() == kReceiveBufferBytes || hung_up_ || stream_->has_pending()) {
    loop().NextTurn(&read_hook_);
  }
  if (!shaking_hands_ && memory_.is_newcomer()) owner_->OnNewcomerHeard(this);
  if (!lingering_) Process(bytes);
  shared_->input_throttle.OnRead(this);
}

void Connection::OnHandshakeDone() {
  shaking_hands_ = false;
  peer_ = std::make_shared<const RemotePeer>(
      RemotePeer{peer_->address, std::string(stream_->peer_common_name()), stream_->encrypted(),
                 peer_->owner});
  shared_->memory->SetUser(memory_.owner(), peer_->certificate_common_name);
  timer_.Cancel();
  CountItself();
  owner_->OnNewcomerHeard(this);
}

void Connection::CountItself() {
  own_bytes_.Set(shaking_hands_         ? kTlsHandshakeBytes
                 : stream_->encrypted() ? kTlsConnectionBytes
                                        : kPlainConnectionBytes);
  Settle();
}

void Connection::OnTimeout() {
  if (shaking_hands_) stream_->AbandonHandshake("TLS handshake timed out");
  Close();
}

void Connection::Process(std::string_view bytes) {
  if (session_ != nullptr) {
    session_->Receive(bytes);
    return;
  }
  first_bytes_.append(bytes);
  if (!ChooseProtocol() || session_ == nullptr) return;
  const std::string first = std::exchange(first_bytes_, std::string());
  session_->Receive(first);
  if (draining_) session_->Drain();
}

bool Connection::ChooseProtocol() {
  const size_t known = std::min(first_bytes_.size(), kHttp2Start.size());
  const bool http2 =
      first_bytes_.compare(0, known, kHttp2Start, 0, known) == 0;
  if (http2 && known < kHttp2Start.size()) {  // cannot tell yet
    if (!timer_.scheduled()) timer_.Schedule(&loop().timers(), loop().now() + kPrefaceWaitMax);
    return true;
  }
  SessionHost* const host = this;
  if (http2 && services_->http2 != nullptr) {
    session_ = std::make_unique<Http2Session>(services_->http2, host, &shared_->outputs,
                                              &shared_->input_throttle, services_->http1);
  } else if (!http2 && services_->http1 != nullptr) {
    session_ = std::make_unique<Http1Session>(services_->http1, host);
  } else {
    Close();
    return false;
  }
  timer_.Cancel();
  return true;
}

size_t Connection::WritePushes() {
  writing_pushes_ = true;
  Flush();
  writing_pushes_ = false;
  return written_;
}

IoResult Connection::Write(OutputBuffer* output) {
  const size_t before = output->size();
  const IoResult result = stream_->Write(output);
  written_ += before - output->size();
  CountOutputOfStream();
  return result;
}

void Connection::CountOutputOfStream() {
  const size_t bytes = stream_->output_bytes();
  const bool counts = bytes > kUncountedOutputBytesMax && stream_->holds_output();
  unsent_in_stream_.Set(counts ? bytes : 0);
  if (!counts) return stall_timer_.Cancel();
  if (stall_timer_.scheduled()) return;
  stall_timer_.Schedule(&loop().timers(), loop().now() + kAbandonedReplyTime);
}

void Connection::OnStalled() {
  // A session that knows of blocked output decides for itself.
  if (unsent_ == nullptr && shared_->memory->NeedsReplies(memory_.owner())) return Close();
  stall_timer_.Schedule(&loop().timers(), loop().now() + kAbandonedReplyTime / 10);
}

void Connection::CountUnsent(int change) {
  if (unsent_ == nullptr) return;
  memory_.owner()->Add(base::kTransient, change * static_cast<int64_t>(unsent_->size()));
  unsent_->ForEachPiece([&](size_t size, const PieceOwner& owner) {
    if (owner.bytes.empty()) return shared_->memory->CountUnread(size, {}, change);
    shared_->memory->CountUnread(owner.bytes, change);
  });
}

void Connection::Flush() {
  written_ = 0;
  shared_->pushes.Remove(this);  // they leave with the rest
  if (stream_ == nullptr || session_ == nullptr) return;
  if (unsent_ != nullptr) {
    if (session_->failed()) return Close();
    CountUnsent(-1);
    const IoResult result = Write(unsent_.get());
    CountUnsent(+1);
    if (result == IoResult::kWouldBlock) {
      if (written_ > 0) session_->SetOutputBlocked(true);
      return;
    }
    if (result != IoResult::kOk) return Close();
    unsent_.reset();
    session_->SetOutputBlocked(false);
    WantInput();
  }
  OutputBuffer& out = shared_->output;
  for (int round = 0; round < kWritesPerTurnMax; ++round) {
    // Others have their turn between two long pieces.
    if (writing_pushes_ && written_ > kFrameBytesMax) return WantPush();
    session_->Produce(&out);
    if (out.empty()) {
      // The stream may still hold the last bytes; it tells when they have left.
      ending_ = session_->finished() && stream_->holds_output();
      if (session_->finished() && !ending_) Linger();
      return;
    }
    const IoResult result = Write(&out);
    if (result == IoResult::kWouldBlock) {
      unsent_ = std::make_unique<OutputBuffer>(std::exchange(out, OutputBuffer()));
      CountUnsent(+1);
      session_->SetOutputBlocked(true);
      return;
    }
    out.Clear();
    if (result != IoResult::kOk) return Close();
  }
  loop().NextTurn(&flush_hook_);
}

void Connection::Linger() {
  lingering_ = true;
  if (session_ != nullptr) session_->OnConnectionLost();
  session_.reset();
  stream_->ShutdownWrite();
  timer_.Schedule(&loop().timers(), loop().now() + kLingerMax);
  loop().NextTurn(&read_hook_);
}

void Connection::Drain() {
  if (stream_ == nullptr || lingering_) return;
  draining_ = true;
  if (session_ != nullptr) {
    session_->Drain();
  } else {
    Close();  // it has not asked for anything yet
  }
}

bool Connection::ClientHasSpoken() const {
  // The kernel's tcp_info up to tcpi_bytes_received, which the one of glibc lacks.
  std::array<uint64_t, 17> info{};
  socklen_t size = sizeof info;
  return ::getsockopt(stream_->fd(), IPPROTO_TCP, TCP_INFO, info.data(), &size) != 0 ||
         size < sizeof info || info.back() > 0;
}

void Connection::MakeWay(bool for_memory) {
  if (stream_ == nullptr) return;
  const absl::Status why =
      for_memory ? shared_->memory->Refuse()
                 : absl::ResourceExhaustedError("too many connections to this address; try again");
  if (shaking_hands_) {
    stream_->AbandonHandshake(for_memory ? "no memory for more TLS handshakes"
                                         : "too many connections");
  }
  if (session_ != nullptr) session_->SayWhyClosed(why);
  Flush();
  Close();
}

void Connection::Close() {
  if (stream_ == nullptr) return;
  timer_.Cancel();
  stall_timer_.Cancel();
  if (session_ != nullptr) {
    session_->OnConnectionLost();
    session_.reset();
  }
  loop().Forget(&flush_hook_);
  loop().Forget(&read_hook_);
  shared_->pushes.Remove(this);
  shared_->input_throttle.Remove(this);
  stream_->Unwatch(&loop(), this);
  stream_.reset();
  CountUnsent(-1);
  unsent_.reset();
  unsent_in_stream_.Set(0);
  input_in_stream_.Set(0);
  own_bytes_.Set(0);
  shared_->memory->sockets.Add(-kSocketBytes);
  shared_->memory->connections.erase(memory_.owner());
  owner_->OnConnectionClosed(this);
}

}  // namespace etcdd::net
