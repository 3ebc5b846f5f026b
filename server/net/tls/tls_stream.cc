#include "server/net/tls/tls_stream.h"

#include <openssl/err.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "server/base/check.h"
#include "server/base/log.h"
#include "server/net/limits.h"
#include "server/net/tls/certificate_names.h"
#include "server/net/tls/revocable_connections.h"
#include "server/net/tls/tls_socket.h"
#include "server/net/tls/tls_verify.h"

namespace etcdd::net {
namespace {

constexpr size_t kRecordContentBytes = SSL3_RT_MAX_PLAIN_LENGTH;

// Others may have left errors in the thread's queue. To look costs less than to clear.
void ClearErrors() {
  if (ERR_peek_error() != 0) ERR_clear_error();
}

// Whether OpenSSL holds input that it has not delivered. "RB": a record's header is there, and its
// body is not.
bool HoldsInput(const SSL* ssl) {
  return SSL_has_pending(ssl) == 1 || std::strcmp(SSL_rstate_string(ssl), "RB") == 0;
}

// OpenSSL would keep both sides' key shares as long as the connection: 7 KiB or more for ML-KEM.
// Only a second handshake would need them, and we allow none.
void EmptyKeyShares(SSL* ssl) {
  EVP_PKEY* ours = nullptr;
  EVP_PKEY* theirs = nullptr;
  SSL_get_tmp_key(ssl, &ours);
  SSL_get_peer_tmp_key(ssl, &theirs);
  for (const KeyPtr& share : {KeyPtr(ours), KeyPtr(theirs)}) {
    // To set a type, whichever, frees the key's data.
    if (share != nullptr) EVP_PKEY_set_type(share.get(), EVP_PKEY_EC);
  }
}

// What an SSL call that returned `outcome` means for the caller.
IoResult ResultOfCall(const SSL* ssl, int outcome) {
  switch (SSL_get_error(ssl, outcome)) {
    case SSL_ERROR_WANT_READ:
    case SSL_ERROR_WANT_WRITE:
      return IoResult::kWouldBlock;
    case SSL_ERROR_ZERO_RETURN:
      return IoResult::kClosed;
    default:
      return IoResult::kFailed;
  }
}

// All that a step of the handshake uses. A step on another thread shares it, because the stream
// may be destroyed meanwhile.
struct TlsSession {
  explicit TlsSession(int fd) : socket(fd) {}

  // Takes the handshake as far as the input allows. Its output waits in the socket.
  void Step() {
    ERR_clear_error();
    const int outcome = SSL_do_handshake(ssl.get());
    handshake = outcome == 1 ? IoResult::kOk : ResultOfCall(ssl.get(), outcome);
    answered |= socket.holds_output();
    if (handshake == IoResult::kOk || handshake == IoResult::kWouldBlock) return;
    failure = socket.broken() != 0 ? std::string(std::strerror(socket.broken()))
              : socket.ended()     ? "EOF"
                                   : HandshakeErrorText(facts.refusal);
  }

  TlsSocket socket;
  TlsHandshakeFacts facts;
  SslPtr ssl;                                  // from when the context's files have been looked at
  IoResult handshake = IoResult::kWouldBlock;  // kWouldBlock: it needs another step
  bool answered = false;                       // a step has made output
  std::string failure;                         // not empty: why the handshake has failed
};

class TlsStream final : public ByteStream {
 public:
  // `remote` is set on the accepting side only, which tells in the log whom it refused `now`.
  // `hostname` is set on the dialing side only.
  TlsStream(int fd, TlsContext* context, std::string remote, CallerNames* caller_names,
            absl::Duration now, std::optional<std::string> hostname, HandshakeThreads* threads)
      : context_(context),
        remote_(std::move(remote)),
        began_(now),
        caller_names_(caller_names),
        hostname_(std::move(hostname)),
        threads_(threads),
        tls_(std::make_shared<TlsSession>(fd)) {}

  void Watch(EventLoop* loop, IoHandler* handler) override;
  void Unwatch(EventLoop* loop, IoHandler* handler) override;
  IoResult Read(char* into, size_t capacity, size_t* count) override;
  IoResult Write(OutputBuffer* output) override;
  void ShutdownWrite() override;
  int fd() const override { return tls_->socket.fd(); }
  bool has_pending() const override { return end_ == IoResult::kOk ? more_input_ : !refused_; }
  bool holds_output() const override { return !on_thread_ && tls_->socket.holds_output(); }
  size_t output_bytes() const override { return on_thread_ ? 0 : tls_->socket.output_bytes(); }
  size_t input_bytes() const override { return input_bytes_; }
  bool ready() const override { return ready_; }
  std::string_view peer_common_name() const override { return common_name_; }
  std::string error_text() const override { return error_; }
  void OnHandshakeProgress(absl::AnyInvocable<void()> callback) override {
    on_progress_ = std::move(callback);
  }
  void AbandonHandshake(std::string_view reason) override {
    if (!ready_ && !refused_) Refuse(std::string(reason), true);
  }

 private:
  void Begin(std::shared_ptr<const TlsState> state);
  IoResult Handshake();
  void StartStep();
  void OnStepDone();
  // OpenSSL is content; the rest of the rules.
  IoResult OnShaken();
  // Whether the caller's address fits its certificate. kWouldBlock: its names are being looked up.
  IoResult CheckCaller(const Certificate* certificate);
  // The handshake has failed.
  void Refuse(std::string why, bool worth_a_warning);
  void LogRefusal(bool warn) const;
  IoResult SendOutput();

  // These are for the time after the handshake.
  static void CountControlMessage(int sending, int, int type, const void*, size_t, SSL*,
                                  void* self);
  // Fails the stream if a CRL has revoked the other side's certificate.
  bool EndIfRevoked();
  // As ResultOfCall. It also ends the stream at a failure, or at the other side's close_notify.
  IoResult AfterRecord(int outcome);
  // `*count` is valid with every result. kOk: there may be more.
  IoResult Decrypt(char* into, size_t capacity, size_t* count);
  // Frees OpenSSL's buffers if they are empty. Returns the memory of those that stay.
  size_t ReleaseBuffers();
  // Consumes up to kTlsBatchBytes of `output`, and sends their records with one system call.
  IoResult WriteBatch(OutputBuffer* output);
  bool Encrypt(OutputBuffer* output);
  bool EncryptRecord(const char* bytes, size_t count);

  TlsContext* const context_;
  const std::string remote_;
  const absl::Duration began_;
  CallerNames* const caller_names_;  // may be null
  const std::optional<std::string> hostname_;
  HandshakeThreads* const threads_;  // null: the caller's thread runs the handshake
  const std::shared_ptr<TlsSession> tls_;
  std::optional<RevocableConnections::Entry> revocable_;  // destroyed before the socket closes
  std::shared_ptr<const TlsState> state_;                 // until the handshake is over
  EventLoop* loop_ = nullptr;                             // with the handler, for the handshake
  IoHandler* handler_ = nullptr;
  bool on_thread_ = false;    // a step has tls_; only its fd may be used here
  bool step_again_ = false;   // input may have come that this step does not see
  int control_messages_ = 0;  // received since the kernel last had all of our output
  int records_of_key_ = 0;    // sent since we last changed the key by ourselves
  size_t input_bytes_ = 0;
  bool more_input_ = false;  // the last Read may have left some
  bool ready_ = false;
  bool refused_ = false;             // the handshake has failed
  bool close_after_output_ = false;  // ShutdownWrite waits for what the kernel did not take
  IoResult end_ = IoResult::kOk;     // kClosed or kFailed: what Read tells from now on
  std::string common_name_;
  std::string error_;
  absl::AnyInvocable<void()> on_progress_;
  std::shared_ptr<void> waiting_;  // for the files, a step, or the caller's names
  std::optional<bool> names_fit_;
};

void TlsStream::Watch(EventLoop* loop, IoHandler* handler) {
  loop->Watch(fd(), handler);
  if (tls_->ssl != nullptr || ready_) return;
  loop_ = loop;
  handler_ = handler;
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
  tls_->ssl.reset(SSL_new(state_->context.get()));
  ETCDD_CHECK(tls_->ssl != nullptr);
  BIO* bio = tls_->socket.NewBio();
  SSL_set_bio(tls_->ssl.get(), bio, bio);
  // A Write may end the handshake. What follows stays in the socket, so that an event tells of it.
  SSL_set_read_ahead(tls_->ssl.get(), 0);
  tls_->facts.config = &context_->config();
  tls_->facts.revoked = state_->revoked;
  SetHandshakeFacts(tls_->ssl.get(), &tls_->facts);
  if (hostname_.has_value()) {
    ConnectTo(*hostname_, tls_->ssl.get(), &tls_->facts);
  } else {
    SSL_set_accept_state(tls_->ssl.get());
  }
}

void TlsStream::StartStep() {
  on_thread_ = true;
  step_again_ = false;
  waiting_ = threads_->Run(
      loop_, {began_, tls_->answered, [tls = tls_] { tls->Step(); }, [this] { OnStepDone(); }});
}

void TlsStream::OnStepDone() {
  waiting_ = nullptr;
  on_thread_ = false;
  if (tls_->handshake != IoResult::kWouldBlock) return handler_->OnReady(EPOLLIN);
  SendOutput();  // an event tells of a broken socket
  if (step_again_) StartStep();
}

IoResult TlsStream::Handshake() {
  if (refused_) return IoResult::kFailed;
  step_again_ = true;
  if (waiting_ != nullptr) return IoResult::kWouldBlock;
  if (tls_->ssl == nullptr) Begin(context_->Current());  // no loop watches this stream
  if (tls_->handshake == IoResult::kWouldBlock) {
    if (threads_ != nullptr) {
      StartStep();
      return IoResult::kWouldBlock;
    }
    tls_->Step();
  }
  const bool gone = tls_->socket.ended() || tls_->socket.broken() != 0;
  const IoResult sent = SendOutput();  // our part of the handshake, or the alert
  if (!tls_->failure.empty()) {
    Refuse(tls_->failure, !gone);
    return IoResult::kFailed;
  }
  if (sent == IoResult::kFailed) {
    Refuse(std::strerror(tls_->socket.broken()), false);
    return IoResult::kFailed;
  }
  return tls_->handshake == IoResult::kOk ? OnShaken() : IoResult::kWouldBlock;
}

IoResult TlsStream::OnShaken() {
  const Certificate* const certificate = tls_->facts.verified.get();
  if (const IoResult caller = CheckCaller(certificate); caller != IoResult::kOk) return caller;
  if (!tls_->facts.serials.empty()) {
    revocable_.emplace(state_->connections, fd(), std::move(tls_->facts.serials));
    if (const std::string* const serial = revocable_->revoked_serial()) {
      Refuse(RevocationText(*serial), true);
      return IoResult::kFailed;
    }
  }
  ready_ = true;
  state_.reset();
  tls_->facts.revoked.reset();
  if (certificate != nullptr) common_name_ = certificate->common_name;
  tls_->facts.verified.reset();
  // OpenSSL would keep these certificates as long as the connection: some KiB for each.
  while (X509* each = sk_X509_pop(SSL_get_peer_cert_chain(tls_->ssl.get()))) X509_free(each);
  EmptyKeyShares(tls_->ssl.get());
  SSL_set_read_ahead(tls_->ssl.get(), 1);
  SSL_set_msg_callback(tls_->ssl.get(), CountControlMessage);
  SSL_set_msg_callback_arg(tls_->ssl.get(), this);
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
  const SSL* const ssl = on_thread_ ? nullptr : tls_->ssl.get();
  const char* asked = ssl == nullptr ? nullptr : SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name);
  const std::string server_name = asked == nullptr ? "" : asked;
  const base::LogLevel level = warn ? base::LogLevel::kWarn : base::LogLevel::kDebug;
  if (!base::LogEnabled(level)) return;
  const uint64_t times = context_->TimesToLog(AddressOf(remote_) + error_, began_);
  if (times == 0) return;
  const Certificate* const certificate = on_thread_ ? nullptr : tls_->facts.verified.get();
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

bool TlsStream::EndIfRevoked() {
  const std::string* const serial = revocable_ ? revocable_->revoked_serial() : nullptr;
  if (serial == nullptr) return false;
  error_ = RevocationText(*serial);
  end_ = IoResult::kFailed;
  return true;
}

IoResult TlsStream::Read(char* into, size_t capacity, size_t* count) {
  *count = 0;
  if (refused_ && !on_thread_) {
    SendOutput();
    return tls_->socket.Receive(into, capacity, count);
  }
  if (EndIfRevoked() || end_ != IoResult::kOk) return end_;
  if (!ready_) {
    const IoResult shaken = Handshake();
    if (shaken != IoResult::kOk) return shaken;
  }
  const IoResult result = Decrypt(into, capacity, count);
  more_input_ = result == IoResult::kOk;
  input_bytes_ = ReleaseBuffers();
  // Reading can make records of its own: alerts, and answers to key updates.
  if (SendOutput() == IoResult::kFailed && *count == 0) return end_ = IoResult::kFailed;
  return *count > 0 ? IoResult::kOk : result;
}

IoResult TlsStream::Decrypt(char* into, size_t capacity, size_t* count) {
  ClearErrors();
  // OpenSSL would read records without data for as long as they come.
  tls_->socket.LimitBioInput(kTlsBatchBytes);
  IoResult result = IoResult::kOk;
  while (result == IoResult::kOk && *count < capacity) {
    size_t got = 0;
    const int outcome = SSL_read_ex(tls_->ssl.get(), into + *count, capacity - *count, &got);
    if (outcome != 1) {
      result = AfterRecord(outcome);
      break;
    }
    *count += got;
    // This saves the recv that would say so.
    if (tls_->socket.drained() && SSL_has_pending(tls_->ssl.get()) == 0)
      result = IoResult::kWouldBlock;
  }
  const bool at_limit = result == IoResult::kWouldBlock && tls_->socket.bio_input_at_limit();
  if (control_messages_ > kTlsControlMessagesMax || (at_limit && *count == 0)) {
    error_ = "tls: too many records without data";
    return end_ = IoResult::kFailed;
  }
  return at_limit ? IoResult::kOk : result;
}

void TlsStream::CountControlMessage(int sending, int, int type, const void*, size_t, SSL*,
                                    void* self) {
  auto* const stream = static_cast<TlsStream*>(self);
  if (sending != 0 || type != SSL3_RT_HANDSHAKE) return;
  if (++stream->control_messages_ > kTlsControlMessagesMax) stream->tls_->socket.LimitBioInput(0);
}

IoResult TlsStream::AfterRecord(int outcome) {
  const IoResult result = ResultOfCall(tls_->ssl.get(), outcome);
  // As in Go, the input may end without close_notify, but only between two records.
  if (result == IoResult::kClosed && tls_->socket.ended() && HoldsInput(tls_->ssl.get())) {
    error_ = "tls: unexpected eof while reading";
    return end_ = IoResult::kFailed;
  }
  if (result != IoResult::kWouldBlock) end_ = result;
  if (result == IoResult::kFailed && tls_->socket.broken() == 0) error_ = HandshakeErrorText({});
  return result;
}

size_t TlsStream::ReleaseBuffers() {
  SSL* const ssl = tls_->ssl.get();
  if (SSL_in_init(ssl) == 1) return kTlsHandshakeBytes;  // a control message is incomplete
  // SSL_MODE_RELEASE_BUFFERS leaves the write buffer of a control message.
  return SSL_free_buffers(ssl) == 1 ? 0 : kTlsRecordBufferBytes;
}

IoResult TlsStream::SendOutput() {
  const IoResult result = tls_->socket.Flush();
  if (result != IoResult::kOk) return result;
  control_messages_ = 0;
  if (std::exchange(close_after_output_, false)) ::shutdown(tls_->socket.fd(), SHUT_WR);
  return result;
}

IoResult TlsStream::Write(OutputBuffer* output) {
  if (EndIfRevoked()) return end_;
  if (!ready_) {
    const IoResult shaken = Handshake();
    if (shaken != IoResult::kOk) return shaken;
  }
  IoResult result = SendOutput();
  while (result == IoResult::kOk && !output->empty()) {
    result = end_ == IoResult::kFailed ? end_ : WriteBatch(output);
  }
  return result;
}

IoResult TlsStream::WriteBatch(OutputBuffer* output) {
  SSL* const ssl = tls_->ssl.get();
  if (records_of_key_ >= context_->config().records_per_key_max &&
      (SSL_version(ssl) != TLS1_3_VERSION || SSL_key_update(ssl, SSL_KEY_UPDATE_NOT_REQUESTED))) {
    records_of_key_ = 0;
  }
  ClearErrors();
  if (SSL_in_init(ssl) == 1) {
    // OpenSSL writes no data inside a control message: ours, or one that has arrived in part.
    tls_->socket.LimitBioInput(kTlsBatchBytes);
    SSL_set_read_ahead(ssl, 0);
    const int outcome = SSL_do_handshake(ssl);
    SSL_set_read_ahead(ssl, 1);
    if (outcome != 1) {
      return AfterRecord(outcome) == IoResult::kWouldBlock ? IoResult::kWouldBlock
                                                           : IoResult::kFailed;
    }
  }
  thread_local std::string batch;  // all streams of a thread share it, so it stays in the cache
  batch.clear();
  tls_->socket.CollectIn(&batch);
  const bool encrypted = Encrypt(output);
  tls_->socket.CollectIn(nullptr);
  if (encrypted) return tls_->socket.Send(batch, !output->empty());
  error_ = HandshakeErrorText({});
  return IoResult::kFailed;
}

bool TlsStream::Encrypt(OutputBuffer* output) {
  // Enough for a batch in which short and shared pieces alternate.
  std::array<iovec, 2 * kTlsBatchBytes / kSharedPieceBytesMin> vectors;
  const int count = output->Vectors(vectors.data(), vectors.size());
  // Short pieces are put together: a record costs as much for 20 bytes as for some thousand.
  std::array<char, kRecordContentBytes> joined;
  size_t joined_bytes = 0;
  size_t taken = 0;
  for (const iovec& vector : std::span(vectors).first(static_cast<size_t>(count))) {
    const char* piece = static_cast<const char*>(vector.iov_base);
    size_t left = std::min(vector.iov_len, kTlsBatchBytes - taken);
    taken += left;
    while (left > 0) {
      const size_t part = std::min(left, joined.size() - joined_bytes);
      if (part == joined.size()) {
        if (!EncryptRecord(piece, part)) return false;
      } else {
        std::memcpy(joined.data() + joined_bytes, piece, part);
        joined_bytes = (joined_bytes + part) % joined.size();
        if (joined_bytes == 0 && !EncryptRecord(joined.data(), joined.size())) return false;
      }
      piece += part;
      left -= part;
    }
  }
  if (joined_bytes > 0 && !EncryptRecord(joined.data(), joined_bytes)) return false;
  output->Consume(taken);
  return true;
}

bool TlsStream::EncryptRecord(const char* bytes, size_t count) {
  ++records_of_key_;
  size_t written = 0;  // all or nothing: the BIO never asks to wait
  return SSL_write_ex(tls_->ssl.get(), bytes, count, &written) == 1;
}

void TlsStream::ShutdownWrite() {
  if (ready_ && end_ != IoResult::kFailed) {
    SSL_shutdown(tls_->ssl.get());  // does not wait for the other side's close_notify
    ERR_clear_error();
  }
  close_after_output_ = true;
  SendOutput();
}

}  // namespace

std::unique_ptr<ByteStream> NewTlsServerStream(int fd, TlsServerContext* context,
                                               std::string remote, absl::Duration now,
                                               HandshakeThreads* threads) {
  return std::make_unique<TlsStream>(fd, context, std::move(remote), context->caller_names(), now,
                                     std::nullopt, threads);
}

std::unique_ptr<ByteStream> NewTlsClientStream(int fd, TlsClientContext* context,
                                               const std::string& hostname) {
  return std::make_unique<TlsStream>(fd, context, std::string(), nullptr, absl::ZeroDuration(),
                                     hostname, nullptr);
}

}  // namespace etcdd::net
