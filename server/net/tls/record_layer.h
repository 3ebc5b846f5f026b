#pragma once

// A TLS connection after its handshake: plaintext in and out, records on a TlsSocket.
//
// One thread at a time. Nothing stays in a thread's buffer between two calls.

#include <cstddef>
#include <memory>
#include <string>

#include "server/net/byte_stream.h"
#include "server/net/limits.h"
#include "server/net/tls/openssl.h"
#include "server/net/tls/tls_socket.h"
#include "server/net/tls/traffic_key.h"

namespace etcdd::net {

// A key is changed after so many bytes. RFC 8446, 5.5, allows AES-GCM 2^38.5.
inline constexpr uint64_t kTlsBytesPerKeyMax = uint64_t{1} << 37;
// Empty records, key updates and tickets that one Read bears; more break the connection.
inline constexpr int kTlsControlRecordsPerReadMax = 64;

class RecordLayer {
 public:
  virtual ~RecordLayer() = default;

  // Reads up to `capacity` bytes, and may change all of them. `*count` is valid with every result.
  // kOk: there may be more. kWouldBlock: the next readiness event tells of more. After kClosed
  // nobody may read, and after kFailed nobody may read or write.
  virtual IoResult Read(char* into, size_t capacity, size_t* count) = 0;
  // Consumes up to kTlsBatchBytes of `output` and sends them. The result is TlsSocket::Send's.
  virtual IoResult WriteBatch(OutputBuffer* output) = 0;
  // Puts close_notify behind all that was written.
  virtual void Close() = 0;
  // Why a call failed. Empty: the socket broke.
  virtual std::string error_text() const = 0;
};

// `socket` must outlive the result of both.

// OpenSSL's records, for TLS 1.2. `ssl` works on the socket's BIO.
std::unique_ptr<RecordLayer> NewOpensslRecords(TlsSocket* socket, SslPtr ssl);

// What a handshake of TLS 1.3 has agreed on. No record has used these secrets.
struct Tls13Session {
  Aead::Cipher cipher = Aead::Cipher::kAes128Gcm;
  TrafficSecrets secrets;
  bool is_server = false;
  size_t content_bytes_max = SSL3_RT_MAX_PLAIN_LENGTH;  // less with max_fragment_length
  uint64_t bytes_per_key_max = kTlsBytesPerKeyMax;
};

// Our own records, for TLS 1.3 (ADR 0021).
std::unique_ptr<RecordLayer> NewTls13Records(TlsSocket* socket, const Tls13Session& session);

}  // namespace etcdd::net
