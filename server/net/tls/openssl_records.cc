// The records of TLS 1.2, which OpenSSL makes and reads.

#include <openssl/err.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <span>
#include <utility>

#include "server/net/tls/record_layer.h"
#include "server/net/tls/tls_verify.h"

namespace etcdd::net {
namespace {

class OpensslRecords final : public RecordLayer {
 public:
  OpensslRecords(TlsSocket* socket, SslPtr ssl) : socket_(socket), ssl_(std::move(ssl)) {
    SSL_set_read_ahead(ssl_.get(), 1);
  }

  IoResult Read(char* into, size_t capacity, size_t* count) override;
  IoResult WriteBatch(OutputBuffer* output) override;
  void Close() override {
    SSL_shutdown(ssl_.get());  // does not wait for the other side's close_notify
    ERR_clear_error();
  }
  std::string error_text() const override { return error_; }

 private:
  static constexpr size_t kContentBytes = SSL3_RT_MAX_PLAIN_LENGTH;

  bool Encrypt(OutputBuffer* output);
  bool EncryptPiece(const char* bytes, size_t count) {
    size_t written = 0;  // all or nothing: the BIO never asks to wait
    return SSL_write_ex(ssl_.get(), bytes, count, &written) == 1;
  }
  // Others may have left errors in the thread's queue. To look costs less than to clear.
  static void ClearErrors() {
    if (ERR_peek_error() != 0) ERR_clear_error();
  }
  IoResult Fail() {
    error_ = HandshakeErrorText({});
    return IoResult::kFailed;
  }

  TlsSocket* const socket_;
  const SslPtr ssl_;
  std::string error_;
};

IoResult OpensslRecords::Read(char* into, size_t capacity, size_t* count) {
  ClearErrors();
  for (*count = 0; *count < capacity;) {
    size_t got = 0;
    const int outcome = SSL_read_ex(ssl_.get(), into + *count, capacity - *count, &got);
    if (outcome == 1) {
      *count += got;
      continue;
    }
    switch (SSL_get_error(ssl_.get(), outcome)) {
      case SSL_ERROR_WANT_READ:
      case SSL_ERROR_WANT_WRITE:
        return IoResult::kWouldBlock;
      case SSL_ERROR_ZERO_RETURN:
        return IoResult::kClosed;
      default:
        return Fail();
    }
  }
  return IoResult::kOk;
}

IoResult OpensslRecords::WriteBatch(OutputBuffer* output) {
  thread_local std::string batch;
  batch.clear();
  ClearErrors();
  socket_->CollectIn(&batch);
  const bool encrypted = Encrypt(output);
  socket_->CollectIn(nullptr);
  return encrypted ? socket_->Send(batch, !output->empty()) : Fail();
}

bool OpensslRecords::Encrypt(OutputBuffer* output) {
  std::array<iovec, 64> vectors;
  const int count = output->Vectors(vectors.data(), vectors.size());
  // Short pieces are put together: a record costs as much for 20 bytes as for some thousand.
  std::array<char, kContentBytes> joined;
  size_t joined_bytes = 0;
  size_t taken = 0;
  for (const iovec& vector : std::span(vectors).first(static_cast<size_t>(count))) {
    const char* piece = static_cast<const char*>(vector.iov_base);
    size_t left = std::min(vector.iov_len, kTlsBatchBytes - taken);
    taken += left;
    while (left > 0) {
      const size_t part = std::min(left, kContentBytes - joined_bytes);
      if (part == kContentBytes) {
        if (!EncryptPiece(piece, part)) return false;
      } else {
        std::memcpy(joined.data() + joined_bytes, piece, part);
        joined_bytes = (joined_bytes + part) % kContentBytes;
        if (joined_bytes == 0 && !EncryptPiece(joined.data(), kContentBytes)) return false;
      }
      piece += part;
      left -= part;
    }
  }
  if (joined_bytes > 0 && !EncryptPiece(joined.data(), joined_bytes)) return false;
  output->Consume(taken);
  return true;
}

}  // namespace

std::unique_ptr<RecordLayer> NewOpensslRecords(TlsSocket* socket, SslPtr ssl) {
  return std::make_unique<OpensslRecords>(socket, std::move(ssl));
}

}  // namespace etcdd::net
