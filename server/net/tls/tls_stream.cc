#include "server/net/tls/tls_stream.h"

#include <openssl/err.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <cstring>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/strip.h"
#include "server/base/check.h"
#include "server/base/log.h"
#include "server/net/tls/certificate_names.h"
#include "server/net/tls/record_layer.h"
#include "server/net/tls/tls_verify.h"

namespace etcdd::net {
namespace {

// What `ssl` has agreed on in a handshake of TLS 1.3.
Tls13Session SessionOf(const SSL* ssl, const TrafficSecrets& secrets) {
  Tls13Session session{.secrets = secrets, .is_server = SSL_is_server(ssl) == 1};
  switch (SSL_CIPHER_get_id(SSL_get_current_cipher(ssl))) {
    case TLS1_3_CK_AES_128_GCM_SHA256: session.cipher = Aead::Cipher::kAes128Gcm; break;
    case TLS1_3_CK_AES_256_GCM_SHA384: session.cipher = Aead::Cipher::kAes256Gcm; break;
    case TLS1_3_CK_CHACHA20_POLY1305_SHA256:
      session.cipher = Aead::Cipher::kChaCha20Poly1305;
      break;
    default: ETCDD_CHECK_MSG(false, "a cipher suite that no context offers");
  }
  const int fragment = SSL_SESSION_get_max_fragment_length(SSL_get_session(ssl));
  if (fragment >= TLSEXT_max_fragment_length_512 && fragment <= TLSEXT_max_fragment_length_4096) {
    session.content_bytes_max = size_t{256} << fragment;
  }
  // A ticket would have used the first numbers of the server's key.
  ETCDD_CHECK(SSL_get_num_tickets(ssl) == 0);
  return session;
}

class TlsStream final : public ByteStream {
 public:
  // `remote` is set on the accepting side only, which tells in the log whom it refused `now`.
  // `hostname` is set on the dialing side only.
  TlsStream(int fd, TlsContext* context, std::string remote, CallerNames* caller_names,
            absl::Duration now, std::optional<std::string> hostname)
      : context_(context),
        remote_(std::move(remote)),
        began_(now),
        caller_names_(caller_names),
        hostname_(std::move(hostname)),
        socket_(fd) {}

  void Watch(EventLoop* loop, IoHandler* handler) override;
  void Unwatch(EventLoop* loop, IoHandler* handler) override;
  IoResult Read(char* into, size_t capacity, size_t* count) override;
  IoResult Write(OutputBuffer* output) override;
  void ShutdownWrite() override;
  int fd() const override { return socket_.fd(); }
  bool has_pending() const override { return end_ == IoResult::kOk ? more_input_ : !refused_; }
  bool holds_output() const override { return socket_.holds_output(); }
  size_t output_bytes() const override { return socket_.output_bytes(); }
  bool ready() const override { return ready_; }
  std::string_view peer_common_name() const override { return common_name_; }
  std::string error_text() const override { return ready_ ? records_->error_text() : error_; }
  void OnHandshakeProgress(absl::AnyInvocable<void()> callback) override {
    on_progress_ = std::move(callback);
  }
  void AbandonHandshake(std::string_view reason) override {
    if (!ready_ && !refused_) Refuse(std::string(reason), true);
  }

 private:
  void Begin(std::shared_ptr<const TlsState> state);
  IoResult Handshake();
  // OpenSSL is content; the rest of the rules.
  IoResult OnShaken();
  // Whether the caller's address fits its certificate. kWouldBlock: its names are being looked up.
  IoResult CheckCaller(const Certificate* certificate);
  // The handshake has failed.
  void Refuse(std::string why, bool worth_a_warning);
  void LogRefusal(bool warn) const;
  // What an SSL call that returned `outcome` means for the caller.
  IoResult After(int outcome);
  IoResult SendOutput();

  TlsContext* const context_;
  const std::string remote_;
  const absl::Duration began_;
  CallerNames* const caller_names_;  // may be null
  const std::optional<std::string> hostname_;
  TlsSocket socket_;
  std::shared_ptr<const TlsState> state_;  // until the handshake is over
  TlsHandshakeFacts facts_;
  TrafficSecrets secrets_;  // until the handshake is over
  SslPtr ssl_;              // from when the context's files have been looked at until then
  std::unique_ptr<RecordLayer> records_;  // from then on
  bool more_input_ = false;               // the last Read may have left some
  bool ready_ = false;
  bool refused_ = false;            // the handshake has failed
  bool close_after_output_ = false;  // ShutdownWrite waits for what the kernel did not take
  IoResult end_ = IoResult::kOk;    // kClosed or kFailed: what Read tells from now on
  std::string common_name_;
  std::string error_;
  absl::AnyInvocable<void()> on_progress_;
  std::shared_ptr<void> waiting_;  // for the files, or for the caller's names
  std::optional<bool> names_fit_;
};

void TlsStream::Watch(EventLoop* loop, IoHandler* handler) {
  loop->Watch(fd(), handler);
  if (ssl_ != nullptr || ready_) return;
  waiting_ = context_->AwaitCurrent(loop, [this, handler](std::shared_ptr<const TlsState> state) {
    waiting_ = nullptr;
    Begin(std::move(state));
    handler->OnReady(EPOLLIN | EPOLLOUT);  // what came meanwhile is not announced again
  });
}

void TlsStream::Unwatch(EventLoop* loop, IoHandler* handler) {
  waiting_ = nullptr;
  loop->Unwatch(fd(), handler);
}

void TlsStream::Begin(std::shared_ptr<const TlsState> state) {
  state_ = std::move(state);
  ssl_.reset(SSL_new(state_->context.get()));
  ETCDD_CHECK(ssl_ != nullptr);
  BIO* bio = socket_.NewBio();
  SSL_set_bio(ssl_.get(), bio, bio);
  SSL_set_read_ahead(ssl_.get(), 0);  // what follows the handshake is for records_
  CollectTrafficSecrets(ssl_.get(), &secrets_);
  facts_.config = &context_->config();
  facts_.revoked = state_->revoked;
  SetHandshakeFacts(ssl_.get(), &facts_);
  if (hostname_.has_value()) {
    ConnectTo(*hostname_, ssl_.get(), &facts_);
  } else {
    SSL_set_accept_state(ssl_.get());
  }
}

IoResult TlsStream::After(int outcome) {
  switch (SSL_get_error(ssl_.get(), outcome)) {
    case SSL_ERROR_WANT_READ:
    case SSL_ERROR_WANT_WRITE: return IoResult::kWouldBlock;
    case SSL_ERROR_ZERO_RETURN: return IoResult::kClosed;
    default: return IoResult::kFailed;
  }
}

IoResult TlsStream::Handshake() {
  if (refused_) return IoResult::kFailed;
  if (waiting_ != nullptr) return IoResult::kWouldBlock;
  if (ssl_ == nullptr) Begin(context_->Current());  // no loop watches this stream
  ERR_clear_error();
  const int outcome = SSL_do_handshake(ssl_.get());
  const IoResult result = outcome == 1 ? IoResult::kOk : After(outcome);
  const bool gone = socket_.ended() || socket_.broken() != 0;
  const std::string why =
      result == IoResult::kFailed || result == IoResult::kClosed
          ? (socket_.broken() != 0 ? std::string(std::strerror(socket_.broken()))
                                   : socket_.ended() ? "EOF" : HandshakeErrorText(facts_.refusal))
          : std::string();
  const IoResult sent = SendOutput();  // our part of the handshake, or the alert
  if (!why.empty()) {
    Refuse(why, !gone);
    return IoResult::kFailed;
  }
  if (sent == IoResult::kFailed) {
    Refuse(std::strerror(socket_.broken()), false);
    return IoResult::kFailed;
  }
  return result == IoResult::kOk ? OnShaken() : result;
}

IoResult TlsStream::OnShaken() {
  const Certificate* const certificate = facts_.verified.get();
  if (const IoResult caller = CheckCaller(certificate); caller != IoResult::kOk) return caller;
  ready_ = true;
  state_.reset();
  facts_.revoked.reset();
  if (certificate != nullptr) common_name_ = certificate->common_name;
  facts_.verified.reset();
  if (SSL_version(ssl_.get()) == TLS1_3_VERSION) {
    records_ = NewTls13Records(&socket_, SessionOf(ssl_.get(), secrets_));
    ssl_.reset();
  } else {
    records_ = NewOpensslRecords(&socket_, std::move(ssl_));
  }
  secrets_ = {};
  return IoResult::kOk;
}

IoResult TlsStream::CheckCaller(const Certificate* certificate) {
  if (!context_->config().check_client_address || remote_.empty() || certificate == nullptr) {
    return IoResult::kOk;
  }
  const std::string address = AddressOf(remote_);
  const std::string refusal = AddressRefusal(*certificate, address);
  if (refusal.empty() || names_fit_.value_or(false)) return IoResult::kOk;
  const std::vector<std::string>& names = certificate->extensions.alt_names.dns;
  if (names.empty() || caller_names_ == nullptr || names_fit_.has_value()) {
    Refuse(refusal, true);
    return IoResult::kFailed;
  }
  waiting_ = caller_names_->Check(address, names, [this](bool belongs) {
    waiting_ = nullptr;
    names_fit_ = belongs;
    if (on_progress_) on_progress_();
  });
  return IoResult::kWouldBlock;
}

void TlsStream::Refuse(std::string why, bool worth_a_warning) {
  refused_ = true;
  end_ = IoResult::kFailed;
  error_ = std::move(why);
  if (!remote_.empty()) LogRefusal(worth_a_warning);
}

void TlsStream::LogRefusal(bool warn) const {
  const char* message = context_->config().for_peers ? "rejected connection on peer endpoint"
                                                     : "rejected connection on client endpoint";
  const char* asked =
      ssl_ == nullptr ? nullptr : SSL_get_servername(ssl_.get(), TLSEXT_NAMETYPE_host_name);
  const std::string server_name = asked == nullptr ? "" : asked;
  const base::LogLevel level = warn ? base::LogLevel::kWarn : base::LogLevel::kDebug;
  if (!base::LogEnabled(level)) return;
  const uint64_t times = context_->TimesToLog(AddressOf(remote_) + error_, began_);
  if (times == 0) return;
  const Certificate* const certificate = facts_.verified.get();
  if (certificate == nullptr) {
    base::Log(level, "", __FILE__, __LINE__, message,
              {{"remote-addr", remote_},
               {"server-name", server_name},
               {"times", times},
               {"error", error_}});
    return;
  }
  base::Log(level, "", __FILE__, __LINE__, message,
            {{"remote-addr", remote_},
             {"server-name", server_name},
             {"ip-addresses", IpAddresses(*certificate)},
             {"dns-names", certificate->extensions.alt_names.dns},
             {"times", times},
             {"error", error_}});
}

IoResult TlsStream::Read(char* into, size_t capacity, size_t* count) {
  *count = 0;
  if (refused_) {
    SendOutput();
    return socket_.Receive(into, capacity, count);
  }
  if (end_ != IoResult::kOk) return end_;
  if (!ready_) {
    const IoResult shaken = Handshake();
    if (shaken != IoResult::kOk) return shaken;
  }
  size_t done = 0;
  const IoResult result = records_->Read(into, capacity, &done);
  more_input_ = result == IoResult::kOk;
  if (result == IoResult::kClosed || result == IoResult::kFailed) end_ = result;
  // Reading can make records of its own: alerts.
  if (socket_.holds_output() && SendOutput() == IoResult::kFailed && done == 0) {
    return end_ = IoResult::kFailed;
  }
  if (done == 0) return result;
  *count = done;
  return IoResult::kOk;
}

IoResult TlsStream::SendOutput() {
  const IoResult result = socket_.Flush();
  if (result == IoResult::kOk && close_after_output_) {
    close_after_output_ = false;
    ::shutdown(socket_.fd(), SHUT_WR);
  }
  return result;
}

IoResult TlsStream::Write(OutputBuffer* output) {
  if (!ready_) {
    const IoResult shaken = Handshake();
    if (shaken != IoResult::kOk) return shaken;
  }
  IoResult result = SendOutput();
  while (result == IoResult::kOk && !output->empty()) {
    result = end_ == IoResult::kFailed ? end_ : records_->WriteBatch(output);
  }
  return result;
}

void TlsStream::ShutdownWrite() {
  if (ready_ && end_ != IoResult::kFailed) records_->Close();
  close_after_output_ = true;
  SendOutput();
}

}  // namespace

std::unique_ptr<ByteStream> NewTlsServerStream(int fd, TlsServerContext* context,
                                               std::string remote, absl::Duration now) {
  return std::make_unique<TlsStream>(fd, context, std::move(remote), context->caller_names(), now,
                                     std::nullopt);
}

std::unique_ptr<ByteStream> NewTlsClientStream(int fd, TlsClientContext* context,
                                               const std::string& hostname) {
  return std::make_unique<TlsStream>(fd, context, std::string(), nullptr, absl::ZeroDuration(),
                                     hostname);
}

}  // namespace etcdd::net
