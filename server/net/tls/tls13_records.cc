// The record protocol of TLS 1.3 (RFC 8446, 5), with the alerts (6) and the messages (4.6) that may
// follow a handshake. The cipher is the only pass over the bytes: it reads the output's pieces
// where they lie, and writes plaintext into the caller's buffer.

#include <algorithm>
#include <array>
#include <cstring>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "server/base/check.h"
#include "server/net/tls/record_layer.h"
#include "server/net/tls/tls_verify.h"

namespace etcdd::net {
namespace {

constexpr size_t kRecordHeaderBytes = SSL3_RT_HEADER_LENGTH;
constexpr size_t kContentBytesMax = SSL3_RT_MAX_PLAIN_LENGTH;
// The header, the content's type and the tag.
constexpr size_t kRecordOverheadBytes = kRecordHeaderBytes + 1 + Aead::kTagBytes;
constexpr size_t kRecordBytesMax = kContentBytesMax + kRecordOverheadBytes;
constexpr size_t kMessageHeaderBytes = SSL3_HM_HEADER_LENGTH;
// We never ask the other side to update its key.
constexpr std::string_view kKeyUpdate("\x18\0\0\1\0", 5);

// What full records with so much content take.
constexpr size_t WithOverhead(size_t content_bytes) {
  return content_bytes + content_bytes / kContentBytesMax * kRecordOverheadBytes;
}

// Ciphertext on its way to or from the kernel. All streams of a thread share it, so it stays in the
// processor's cache.
std::span<char> ThreadCiphertext() {
  thread_local std::vector<char> buffer(WithOverhead(kTlsBatchBytes));
  return buffer;
}

size_t BigEndian(std::string_view bytes) {
  size_t number = 0;
  for (const char byte : bytes) number = number << 8 | static_cast<uint8_t>(byte);
  return number;
}

// Walks through the pieces of an output.
class PieceCursor {
 public:
  explicit PieceCursor(std::span<const iovec> pieces) : rest_(pieces) {}

  // Up to `size` bytes of one piece; none at the end.
  std::string_view Next(size_t size) {
    if (piece_.empty() && !rest_.empty()) {
      piece_ = {static_cast<const char*>(rest_.front().iov_base), rest_.front().iov_len};
      rest_ = rest_.subspan(1);
    }
    const std::string_view part = piece_.substr(0, size);
    piece_.remove_prefix(part.size());
    return part;
  }

 private:
  std::string_view piece_;
  std::span<const iovec> rest_;
};

// Gives the pieces to the cipher in short steps, and prefetches two steps ahead. The values of a
// list lie apart in memory, and the cipher would wait for them longer than it works.
class Plaintext {
 public:
  explicit Plaintext(std::span<const iovec> pieces) : next_(pieces), ahead_(pieces) {
    Prefetch(2 * kStepBytes);
  }

  std::string_view Next(size_t size) {
    const std::string_view part = next_.Next(std::min(size, kStepBytes));
    Prefetch(part.size());
    return part;
  }

 private:
  static constexpr size_t kStepBytes = 3 << 10;
  static constexpr size_t kCacheLineBytes = 64;

  void Prefetch(size_t size) {
    for (std::string_view part; !(part = ahead_.Next(size)).empty(); size -= part.size()) {
      for (size_t i = 0; i < part.size(); i += kCacheLineBytes) __builtin_prefetch(&part[i], 0, 2);
    }
  }

  PieceCursor next_;
  PieceCursor ahead_;
};

class Tls13Records final : public RecordLayer {
 public:
  Tls13Records(TlsSocket* socket, const Tls13Session& session)
      : socket_(socket),
        is_server_(session.is_server),
        content_bytes_max_(session.content_bytes_max),
        bytes_per_key_max_(session.bytes_per_key_max),
        write_key_(session.cipher, Aead::Use::kSeal,
                   is_server_ ? session.secrets.server : session.secrets.client),
        read_key_(session.cipher, Aead::Use::kOpen,
                  is_server_ ? session.secrets.client : session.secrets.server) {}

  IoResult Read(char* into, size_t capacity, size_t* count) override;
  IoResult WriteBatch(OutputBuffer* output) override;
  void Close() override { SendAlert(SSL3_AL_WARNING, SSL_AD_CLOSE_NOTIFY); }
  std::string error_text() const override { return error_; }

 private:
  // One call of Read.
  struct Reading {
    std::span<char> room;  // the rest of the caller's buffer
    bool has_data = false;
    int control_records = 0;
  };

  // Makes a record at `out` of the next `size` bytes of `plaintext`. Returns the record's end.
  char* Seal(char type, Plaintext* plaintext, size_t size, char* out);
  char* Seal(char type, std::string_view content, char* out);
  void SendAlert(char level, char alert);

  // These return kOk when reading can go on.
  IoResult OpenWholeRecords(std::string_view* records, Reading* reading);
  IoResult Open(std::string_view record, Reading* reading);
  IoResult OnControlRecord(char type, std::string_view content, Reading* reading);
  IoResult OnAlert(std::string_view content);
  IoResult OnMessages(std::string_view content);
  // The other side broke the protocol: tells it so.
  IoResult Fail(char alert, std::string_view why);
  void TakeUnread(Reading* reading);
  bool inside_message() const { return !message_.empty() || ticket_bytes_left_ > 0; }

  TlsSocket* const socket_;
  const bool is_server_;
  const size_t content_bytes_max_;
  const uint64_t bytes_per_key_max_;

  TrafficKey write_key_;
  uint64_t bytes_of_key_ = 0;  // what write_key_ has encrypted, rounded up
  bool update_requested_ = false;
  bool sent_alert_ = false;  // it is the last record

  TrafficKey read_key_;
  std::string unopened_;  // ciphertext that the last Read left; begins with a record's header
  std::string unread_;    // plaintext that did not fit into the caller's buffer
  std::string message_;   // the beginning of a handshake message: no more than a KeyUpdate has
  size_t ticket_bytes_left_ = 0;
  std::string error_;
};

IoResult Tls13Records::WriteBatch(OutputBuffer* output) {
  if (sent_alert_) return IoResult::kFailed;
  // Enough for a batch in which short and shared pieces alternate.
  std::array<iovec, 2 * kTlsBatchBytes / kSharedPieceBytesMin> vectors;
  const auto count = static_cast<size_t>(output->Vectors(vectors.data(), vectors.size()));
  const std::span<const iovec> pieces(vectors.data(), count);
  size_t offered = 0;
  for (const iovec& piece : pieces) offered += piece.iov_len;

  const std::span<char> buffer = ThreadCiphertext();
  char* end = buffer.data();
  if (update_requested_ || bytes_of_key_ >= bytes_per_key_max_) {
    end = Seal(SSL3_RT_HANDSHAKE, kKeyUpdate, end);
    write_key_.Update();
    bytes_of_key_ = 0;
    update_requested_ = false;
  }
  Plaintext plaintext(pieces);
  size_t taken = 0;
  while (taken < offered) {
    const size_t size = std::min(offered - taken, content_bytes_max_);
    const auto room = static_cast<size_t>(buffer.data() + buffer.size() - end);
    if (size + kRecordOverheadBytes > room) break;
    end = Seal(SSL3_RT_APPLICATION_DATA, &plaintext, size, end);
    taken += size;
  }
  output->Consume(taken);
  return socket_->Send({buffer.data(), end}, !output->empty());
}

char* Tls13Records::Seal(char type, Plaintext* plaintext, size_t size, char* out) {
  const size_t length = size + 1 + Aead::kTagBytes;
  const std::array<char, kRecordHeaderBytes> header = {
      SSL3_RT_APPLICATION_DATA, 3, 3, static_cast<char>(length >> 8), static_cast<char>(length)};
  out = std::copy(header.begin(), header.end(), out);
  Aead& aead = write_key_.BeginRecord({header.data(), header.size()});
  bytes_of_key_ += length + Aead::kTagBytes;
  while (size > 0) {
    const std::string_view part = plaintext->Next(size);
    ETCDD_CHECK(!part.empty());
    aead.Add(part, out);
    out += part.size();
    size -= part.size();
  }
  aead.Add({&type, 1}, out++);
  aead.WriteTag(out);
  return out + Aead::kTagBytes;
}

char* Tls13Records::Seal(char type, std::string_view content, char* out) {
  const iovec piece = {const_cast<char*>(content.data()), content.size()};
  Plaintext plaintext({&piece, 1});
  return Seal(type, &plaintext, content.size(), out);
}

void Tls13Records::SendAlert(char level, char alert) {
  if (std::exchange(sent_alert_, true)) return;
  const std::array<char, 2> content = {level, alert};
  std::array<char, content.size() + kRecordOverheadBytes> record{};
  Seal(SSL3_RT_ALERT, {content.data(), content.size()}, record.data());
  socket_->Send({record.data(), record.size()});
}

IoResult Tls13Records::Read(char* into, size_t capacity, size_t* count) {
  Reading reading{.room = {into, capacity}};
  TakeUnread(&reading);
  const std::span<char> buffer = ThreadCiphertext();
  std::string_view records = unopened_;
  IoResult result = OpenWholeRecords(&records, &reading);
  // One recv is enough once there is data. Without data, only the socket can say that no more is
  // there: its end may have come with the last bytes.
  for (bool again = true; again && result == IoResult::kOk && !reading.room.empty();) {
    const size_t kept = records.size();
    std::memmove(buffer.data(), records.data(), kept);
    // No more than the caller has room for, so that about one record stays behind at most.
    const size_t wanted =
        std::clamp(WithOverhead(reading.room.size()), kRecordBytesMax, buffer.size());
    size_t got = 0;
    result = socket_->Receive(buffer.data() + kept, wanted - kept, &got);
    records = {buffer.data(), kept + got};
    if (result == IoResult::kClosed) {
      error_ = "tls: unexpected eof while reading";
      result = IoResult::kFailed;
    }
    if (result == IoResult::kOk) result = OpenWholeRecords(&records, &reading);
    again = !reading.has_data;
  }
  std::string(records).swap(unopened_);
  *count = capacity - reading.room.size();
  const bool drained = result == IoResult::kOk && !reading.room.empty() && socket_->drained();
  return drained ? IoResult::kWouldBlock : result;
}

void Tls13Records::TakeUnread(Reading* reading) {
  if (unread_.empty()) return;
  const size_t count = unread_.copy(reading->room.data(), reading->room.size());
  reading->room = reading->room.subspan(count);
  reading->has_data = true;
  unread_.erase(0, count);
  if (unread_.empty()) unread_.shrink_to_fit();
}

IoResult Tls13Records::OpenWholeRecords(std::string_view* records, Reading* reading) {
  while (records->size() >= kRecordHeaderBytes && !reading->room.empty()) {
    if (records->front() != SSL3_RT_APPLICATION_DATA) {
      return Fail(SSL_AD_UNEXPECTED_MESSAGE, "bad record type");
    }
    const size_t size = kRecordHeaderBytes + BigEndian(records->substr(3, 2));
    if (size > kRecordBytesMax) return Fail(SSL_AD_RECORD_OVERFLOW, "encrypted length too long");
    if (size > records->size()) break;
    const IoResult result = Open(records->substr(0, size), reading);
    if (result != IoResult::kOk) return result;
    records->remove_prefix(size);
  }
  return IoResult::kOk;
}

IoResult Tls13Records::Open(std::string_view record, Reading* reading) {
  constexpr std::string_view kForged = "decryption failed or bad record mac";
  if (record.size() < kRecordOverheadBytes) return Fail(SSL_AD_BAD_RECORD_MAC, kForged);
  // The last byte goes elsewhere: without padding it is the type, for which the caller has no room.
  size_t size = record.size() - kRecordOverheadBytes;
  const bool fits = size <= reading->room.size();
  std::string aside(fits ? 0 : size, '\0');
  char* const content = fits ? reading->room.data() : aside.data();
  char type = 0;
  Aead& aead = read_key_.BeginRecord(record.substr(0, kRecordHeaderBytes));
  aead.Add(record.substr(kRecordHeaderBytes, size), content);
  aead.Add(record.substr(kRecordHeaderBytes + size, 1), &type);
  if (!aead.CheckTag(record.data() + record.size() - Aead::kTagBytes)) {
    OPENSSL_cleanse(content, size);
    return Fail(SSL_AD_BAD_RECORD_MAC, kForged);
  }
  while (type == 0 && size > 0) type = content[--size];
  if (size > content_bytes_max_) return Fail(SSL_AD_RECORD_OVERFLOW, "data length too long");
  if (type != SSL3_RT_HANDSHAKE && inside_message()) {
    return Fail(SSL_AD_UNEXPECTED_MESSAGE, "mixed handshake and non handshake data");
  }
  if (type != SSL3_RT_APPLICATION_DATA || size == 0) {
    return OnControlRecord(type, {content, size}, reading);
  }
  if (fits) {
    reading->room = reading->room.subspan(size);
    reading->has_data = true;
  } else {
    aside.resize(size);
    unread_ = std::move(aside);
    TakeUnread(reading);
  }
  return IoResult::kOk;
}

IoResult Tls13Records::OnControlRecord(char type, std::string_view content, Reading* reading) {
  // Without data Read would go on for ever, and a new key costs as much as a hundred records.
  const bool counts = !reading->has_data || type == SSL3_RT_HANDSHAKE;
  if (counts && ++reading->control_records > kTlsControlRecordsPerReadMax) {
    return Fail(SSL_AD_UNEXPECTED_MESSAGE, "too many records without data");
  }
  if (type == SSL3_RT_APPLICATION_DATA) return IoResult::kOk;
  if (type == SSL3_RT_ALERT && !content.empty()) return OnAlert(content);
  if (type == SSL3_RT_HANDSHAKE && !content.empty()) return OnMessages(content);
  return Fail(SSL_AD_UNEXPECTED_MESSAGE, "unexpected record");
}

IoResult Tls13Records::OnAlert(std::string_view content) {
  if (content.size() != 2) return Fail(SSL_AD_DECODE_ERROR, "invalid alert");
  const int alert = static_cast<uint8_t>(content[1]);  // its level says nothing in TLS 1.3
  if (alert == SSL_AD_CLOSE_NOTIFY) return IoResult::kClosed;
  if (alert == SSL_AD_USER_CANCELLED) return IoResult::kOk;  // close_notify follows
  error_ = RemoteAlertText(alert);
  return IoResult::kFailed;
}

// A record may hold several messages, and a message may span records.
IoResult Tls13Records::OnMessages(std::string_view content) {
  while (!content.empty()) {
    if (ticket_bytes_left_ > 0) {  // sessions are never resumed
      const size_t skipped = std::min(ticket_bytes_left_, content.size());
      ticket_bytes_left_ -= skipped;
      content.remove_prefix(skipped);
      continue;
    }
    message_.push_back(content.front());
    content.remove_prefix(1);
    if (message_.size() < kMessageHeaderBytes) continue;
    const size_t length = BigEndian(std::string_view(message_).substr(1, 3));
    if (message_[0] == SSL3_MT_NEWSESSION_TICKET && !is_server_) {
      ticket_bytes_left_ = length;
      message_.clear();
      continue;
    }
    if (message_[0] != SSL3_MT_KEY_UPDATE) {
      return Fail(SSL_AD_UNEXPECTED_MESSAGE, "unexpected message");
    }
    if (length != 1) return Fail(SSL_AD_DECODE_ERROR, "bad key update");
    if (message_.size() == kMessageHeaderBytes) continue;
    const auto request = static_cast<uint8_t>(message_.back());
    if (request > SSL_KEY_UPDATE_REQUESTED) return Fail(SSL_AD_ILLEGAL_PARAMETER, "bad key update");
    if (!content.empty()) return Fail(SSL_AD_UNEXPECTED_MESSAGE, "not on record boundary");
    // One answer before our next data serves all requests, so they cannot pile up output.
    if (request == SSL_KEY_UPDATE_REQUESTED) update_requested_ = true;
    message_.clear();
    read_key_.Update();
  }
  return IoResult::kOk;
}

IoResult Tls13Records::Fail(char alert, std::string_view why) {
  error_ = std::string("tls: ").append(why);
  SendAlert(SSL3_AL_FATAL, alert);
  return IoResult::kFailed;
}

}  // namespace

std::unique_ptr<RecordLayer> NewTls13Records(TlsSocket* socket, const Tls13Session& session) {
  ETCDD_CHECK(session.content_bytes_max > 0 && session.content_bytes_max <= kContentBytesMax);
  return std::make_unique<Tls13Records>(socket, session);
}

}  // namespace etcdd::net
