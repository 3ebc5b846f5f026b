#include "server/client/tls.h"

#include <openssl/err.h>

#include <algorithm>
#include <climits>
#include <utility>

#include "server/base/check.h"
#include "server/base/status_macros.h"
#include "server/net/tls/tls_context.h"
#include "server/net/tls/tls_verify.h"

namespace etcdd::client {
namespace {

// TLS between two memory buffers; what comes out of one goes to the stream below, what the stream
// brings goes into the other. So the socket is written in one place, which knows about SIGPIPE.
class TlsStream final : public ByteStream {
 public:
  // As a client of the server `host`. `config` must outlive the handshake.
  TlsStream(const net::TlsState& state, const net::TlsConfig* config, const std::string& host,
            std::unique_ptr<ByteStream> below)
      : ssl_(SSL_new(state.context.get())), below_(std::move(below)) {
    ETCDD_CHECK(ssl_ != nullptr);
    SSL_set_bio(ssl_.get(), BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    facts_.config = config;
    net::SetHandshakeFacts(ssl_.get(), &facts_);
    net::ConnectTo(host, ssl_.get(), &facts_);
  }

  absl::Status Connect(absl::Duration deadline) {
    return Run([this] { return SSL_connect(ssl_.get()); }, deadline).status();
  }

  absl::StatusOr<size_t> Read(char* buffer, size_t size, absl::Duration deadline) override {
    ETCDD_CHECK(size > 0);
    const int limit = static_cast<int>(std::min<size_t>(size, INT_MAX));
    return Run([&] { return SSL_read(ssl_.get(), buffer, limit); }, deadline);
  }

  absl::Status WriteAll(std::string_view bytes, absl::Duration deadline) override {
    while (!bytes.empty()) {
      const int limit = static_cast<int>(std::min<size_t>(bytes.size(), INT_MAX));
      ETCDD_ASSIGN_OR_RETURN(
          const size_t written,
          Run([&] { return SSL_write(ssl_.get(), bytes.data(), limit); }, deadline));
      if (written == 0) return absl::UnavailableError("TLS: closed by the server");
      bytes.remove_prefix(written);
    }
    return absl::OkStatus();
  }

  int socket() const override { return below_->socket(); }

 private:
  // Calls `operation` until it needs no more of the other side. Returns what it returned, 0 when
  // the other side has closed.
  template <typename Operation>
  absl::StatusOr<size_t> Run(Operation operation, absl::Duration deadline) {
    for (;;) {
      ERR_clear_error();
      const int result = operation();
      const int error = SSL_get_error(ssl_.get(), result);
      const std::string why =
          error == SSL_ERROR_SSL ? net::HandshakeErrorText(facts_.refusal) : std::string();
      ETCDD_RETURN_IF_ERROR(SendPending(deadline));  // also the alert that says why
      if (result > 0) return static_cast<size_t>(result);
      if (error == SSL_ERROR_ZERO_RETURN) return size_t{0};
      if (error == SSL_ERROR_SSL) return absl::UnavailableError(why);
      if (error != SSL_ERROR_WANT_READ) return absl::UnavailableError("TLS: broken connection");
      ETCDD_ASSIGN_OR_RETURN(const size_t got, below_->Read(chunk_, sizeof chunk_, deadline));
      if (got == 0) return absl::UnavailableError("TLS: the connection was closed");
      const int taken = BIO_write(SSL_get_rbio(ssl_.get()), chunk_, static_cast<int>(got));
      ETCDD_CHECK(taken == static_cast<int>(got));
    }
  }

  absl::Status SendPending(absl::Duration deadline) {
    char pending[4096];
    for (;;) {
      const int size = BIO_read(SSL_get_wbio(ssl_.get()), pending, sizeof pending);
      if (size <= 0) return absl::OkStatus();
      ETCDD_RETURN_IF_ERROR(below_->WriteAll({pending, static_cast<size_t>(size)}, deadline));
    }
  }

  net::TlsHandshakeFacts facts_;  // ssl_ refers to them
  const net::SslPtr ssl_;
  const std::unique_ptr<ByteStream> below_;
  char chunk_[16 << 10];
};

}  // namespace

absl::StatusOr<std::unique_ptr<TlsClient>> TlsClient::Make(const TlsOptions& options) {
  net::TlsConfig config;
  config.cert_file = options.cert_file;
  config.key_file = options.key_file;
  config.trusted_ca_file = options.ca_file;
  config.skip_server_verification = options.skip_verify;
  config.alpn_protocols = {"h2"};
  auto client = std::make_unique<TlsClient>();
  ETCDD_ASSIGN_OR_RETURN(client->context_,
                         net::TlsClientContext::Create(client->files_.get(), std::move(config)));
  return client;
}

absl::StatusOr<std::unique_ptr<ByteStream>> TlsClient::Handshake(std::unique_ptr<ByteStream> below,
                                                                 const std::string& host,
                                                                 absl::Duration deadline) {
  auto stream = std::make_unique<TlsStream>(*context_->Current(), &context_->config(), host,
                                            std::move(below));
  ETCDD_RETURN_IF_ERROR(stream->Connect(deadline));
  return stream;
}

}  // namespace etcdd::client
