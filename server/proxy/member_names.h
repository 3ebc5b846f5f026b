#pragma once

// Answers MemberList with the proxies' addresses, so that clients keep using the proxies.
//
// With a prefix, a proxy registers its address below it, with a lease, and tells those of all that
// did so; etcd's proxies read and write the same keys.
//
// Confined to the loop.

#include <cstdint>
#include <memory>
#include <string>

#include "absl/time/time.h"
#include "server/net/timer_queue.h"
#include "server/proxy/key_space.h"
#include "server/proxy/upstream.h"
#include "server/rpc/call.h"

namespace etcdd::proxy {

struct MemberNamesOptions {
  std::string advertised;  // "host:port" or a URL, as clients reach this proxy
  std::string prefix;      // --resolver-prefix; empty: this proxy tells of itself alone
  int64_t lease_seconds = 0;
  std::string host_name;  // of this machine: the name of the proxy
};

class MemberNames {
 public:
  // All must outlive it. Registers at once, if there is a prefix.
  MemberNames(Upstream* upstream, const KeySpace* space, MemberNamesOptions options);

  // Answers a MemberList.
  void List(std::shared_ptr<rpc::Call> call);

 private:
  void Grant();
  void Register(int64_t lease);
  void Renew();
  void After(absl::Duration wait);
  void Ask(const char* method, std::string message, Upstream::Answer answer);

  Upstream* const upstream_;
  const KeySpace* const space_;
  const MemberNamesOptions options_;
  int64_t lease_ = 0;  // 0: not registered
  net::Timer timer_;
};

}  // namespace etcdd::proxy
