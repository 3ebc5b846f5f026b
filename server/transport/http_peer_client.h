#pragma once

// server::PeerClient over HTTP/1.1, with a pool of connections for each URL. If a used connection
// breaks before the answer begins, the question is asked again on a new one. So a question that is
// not repeatable gets a new connection at once.
//
// Answers of etcd and of older releases do not name their sender. The first such answer on a
// connection is held back until further questions on that connection have shown who is there.
//
// Confined to the loop.

#include <map>
#include <memory>
#include <string>
#include <unordered_set>
#include <vector>

#include "server/membership/peer_client.h"
#include "server/net/dialer.h"
#include "server/transport/connection_pool.h"

namespace etcdd::transport {

class HttpPeerClient final : public server::PeerClient {
 public:
  // `dialer` must outlive the client.
  explicit HttpPeerClient(net::Dialer* dialer);
  // Questions under way are given up; their `done` is not called.
  ~HttpPeerClient() override;

  // The URLs share the time, so that one that does not answer leaves some for the others. The body
  // of an answer may be kReplyBytesMax long.
  void Ask(std::vector<std::string> urls, server::PeerRequest request, absl::Duration timeout,
           Done done) override;

 private:
  class Question;

  net::Dialer* const dialer_;
  std::map<std::string, ConnectionPool> pools_;  // by URL
  std::unordered_set<std::shared_ptr<Question>> questions_;
};

}  // namespace etcdd::transport
