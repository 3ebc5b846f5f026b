#pragma once

// A record layer of TLS 1.3 whose other side holds the right keys and follows no rules.

#include <sys/socket.h>

#include <array>
#include <memory>
#include <string>
#include <string_view>

#include "server/base/check.h"
#include "server/net/tls/record_layer.h"

namespace etcdd::net {

class RecordForger {
 public:
  static Tls13Session Session(bool is_server) {
    Tls13Session session;
    session.is_server = is_server;
    session.secrets.client.bytes.fill(1);
    session.secrets.server.bytes.fill(2);
    session.secrets.client.known = session.secrets.server.known = true;
    return session;
  }

  explicit RecordForger(const Tls13Session& session)
      : socket_(fds_[0]),
        other_socket_(fds_[1]),
        records_(NewTls13Records(&socket_, session)),
        key_(session.cipher, Aead::Use::kSeal,
             session.is_server ? session.secrets.client : session.secrets.server) {}

  // The other side's next record. `inner` is content, type and padding.
  std::string Seal(std::string_view inner) {
    const size_t length = inner.size() + Aead::kTagBytes;
    std::string record = {23, 3, 3, static_cast<char>(length >> 8), static_cast<char>(length)};
    Aead& aead = key_.BeginRecord(record);
    record.resize(5 + length);
    aead.Add(inner, &record[5]);
    aead.WriteTag(&record[5 + inner.size()]);
    return record;
  }
  void UpdateKey() { key_.Update(); }

  // Sends `bytes`, and reads in pieces of `capacity` until the layer waits or has ended.
  IoResult Deliver(std::string_view bytes, size_t capacity = 100'000) {
    other_socket_.Send(bytes);
    std::string buffer(capacity, '\0');
    while (end_ == IoResult::kWouldBlock) {
      const bool all_sent = other_socket_.Flush() == IoResult::kOk;
      size_t count = 0;
      const IoResult result = records_->Read(buffer.data(), capacity, &count);
      received_.append(buffer, 0, count);
      if (result == IoResult::kWouldBlock && all_sent) break;
      if (result != IoResult::kOk) end_ = result;
    }
    return end_;
  }

  const std::string& received() const { return received_; }
  RecordLayer& records() { return *records_; }
  TlsSocket& other_socket() { return other_socket_; }

 private:
  static std::array<int, 2> SocketPair() {
    std::array<int, 2> fds{};
    ETCDD_CHECK(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds.data()) == 0);
    return fds;
  }

  const std::array<int, 2> fds_ = SocketPair();
  TlsSocket socket_;
  TlsSocket other_socket_;
  const std::unique_ptr<RecordLayer> records_;
  TrafficKey key_;
  std::string received_;
  IoResult end_ = IoResult::kWouldBlock;
};

}  // namespace etcdd::net
