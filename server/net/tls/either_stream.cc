#include "server/net/tls/either_stream.h"

#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "server/net/tls/tls_stream.h"

namespace etcdd::net {
namespace {

constexpr char kTlsHandshake = 22;  // record type, the first byte of every ClientHello

class EitherStream final : public ByteStream {
 public:
  EitherStream(int fd, TlsServerContext* context, std::string remote, absl::Duration now,
               HandshakeThreads* threads)
      : fd_(fd), context_(context), remote_(std::move(remote)), now_(now), threads_(threads) {}
  ~EitherStream() override {
    if (inner_ == nullptr) ::close(fd_);
  }

  IoResult Read(char* into, size_t capacity, size_t* count) override {
    if (inner_ == nullptr) {
      const IoResult decided = Decide();
      if (decided != IoResult::kOk) return decided;
    }
    return inner_->Read(into, capacity, count);
  }
  // Before the client has spoken there is nothing to say.
  IoResult Write(OutputBuffer* output) override {
    return inner_ != nullptr ? inner_->Write(output) : IoResult::kFailed;
  }
  void ShutdownWrite() override {
    if (inner_ != nullptr) inner_->ShutdownWrite();
  }
  int fd() const override { return fd_; }
  void Watch(EventLoop* loop, IoHandler* handler) override {
    loop_ = loop;
    handler_ = handler;
    loop->Watch(fd_, handler);
  }
  void Unwatch(EventLoop* loop, IoHandler* handler) override {
    if (inner_ != nullptr) return inner_->Unwatch(loop, handler);
    loop->Unwatch(fd_, handler);
  }

  bool has_pending() const override { return inner_ != nullptr && inner_->has_pending(); }
  bool holds_output() const override { return inner_ != nullptr && inner_->holds_output(); }
  size_t output_bytes() const override { return inner_ != nullptr ? inner_->output_bytes() : 0; }
  size_t input_bytes() const override { return inner_ != nullptr ? inner_->input_bytes() : 0; }
  bool ready() const override { return inner_ != nullptr && inner_->ready(); }
  bool encrypted() const override { return inner_ != nullptr && inner_->encrypted(); }
  std::string_view peer_common_name() const override {
    return inner_ != nullptr ? inner_->peer_common_name() : std::string_view();
  }
  std::string error_text() const override {
    return inner_ != nullptr ? inner_->error_text() : std::string();
  }
  void OnHandshakeProgress(absl::AnyInvocable<void()> callback) override {
    on_progress_ = std::move(callback);
  }
  void AbandonHandshake(std::string_view reason) override {
    if (inner_ != nullptr) inner_->AbandonHandshake(reason);
  }

 private:
  IoResult Decide() {
    char first;
    const ssize_t got = ::recv(fd_, &first, 1, MSG_PEEK);
    if (got == 0) return IoResult::kClosed;
    if (got < 0) {
      const bool later = errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR;
      return later ? IoResult::kWouldBlock : IoResult::kFailed;
    }
    inner_ = first == kTlsHandshake
                 ? NewTlsServerStream(fd_, context_, std::move(remote_), now_, threads_)
                 : NewSocketStream(fd_);
    inner_->OnHandshakeProgress(std::move(on_progress_));
    if (loop_ != nullptr) {
      loop_->Unwatch(fd_, handler_);
      inner_->Watch(loop_, handler_);
    }
    return IoResult::kOk;
  }

  const int fd_;
  TlsServerContext* const context_;
  std::string remote_;
  const absl::Duration now_;
  HandshakeThreads* const threads_;
  EventLoop* loop_ = nullptr;  // with the handler, for the inner stream
  IoHandler* handler_ = nullptr;
  absl::AnyInvocable<void()> on_progress_;
  std::unique_ptr<ByteStream> inner_;  // owns the socket; null until the client has spoken
};

}  // namespace

std::unique_ptr<ByteStream> NewEitherStream(int fd, TlsServerContext* context, std::string remote,
                                            absl::Duration now, HandshakeThreads* threads) {
  return std::make_unique<EitherStream>(fd, context, std::move(remote), now, threads);
}

}  // namespace etcdd::net
