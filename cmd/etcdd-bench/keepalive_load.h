#pragma once

// Renewals on LeaseKeepAlive streams in a closed loop: every lease is renewed again as soon as its
// renewal was confirmed. One renewal of a lease is under way at a time.

#include <cstdint>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "cmd/etcdd-bench/client.h"
#include "cmd/etcdd-bench/options.h"
#include "cmd/etcdd-bench/report.h"
#include "proto/rpc.pb.h"

namespace etcdd::bench {

class KeepAliveLoad {
 public:
  // `client` and `meter` must outlive the load.
  KeepAliveLoad(Client* client, Meter* meter) : client_(client), meter_(meter) {}

  // Renews `leases` over options.streams streams on options.connections connections.
  // Requires: at least one lease per stream.
  absl::Status Begin(const Options& options, const std::vector<int64_t>& leases);

 private:
  struct Stream final : net::AnswerHandler {
    void Renew(int64_t lease, uint64_t now_ns);
    void OnMessage(std::string_view message) override;
    void OnEnd(net::RequestEnd end) override;

    Meter* meter = nullptr;
    net::GrpcLink* link = nullptr;
    int32_t id = 0;
    absl::flat_hash_map<int64_t, uint64_t> sent_ns;  // by lease under way
    etcdserverpb::LeaseKeepAliveResponse reply;      // reused memory
  };

  Client* const client_;
  Meter* const meter_;
  std::vector<Stream> streams_;
};

}  // namespace etcdd::bench
