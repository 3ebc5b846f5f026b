#pragma once

// `etcd grpc-proxy`: etcd's API in front of a cluster. Watches and renewals of leases are joined,
// serializable reads are answered from recent replies, keys get a prefix; all else passes through
// as it is, tokens and errors included.
//
// Confined to the loop.

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "proto/rpc.pb.h"
#include "server/base/metrics.h"
#include "server/proxy/key_space.h"
#include "server/proxy/lease_service.h"
#include "server/proxy/member_names.h"
#include "server/proxy/reply_cache.h"
#include "server/proxy/upstream.h"
#include "server/proxy/watch_service.h"
#include "server/rpc/call.h"

namespace etcdd::proxy {

struct GrpcProxyOptions {
  // Serializable reads never go back in time, whichever member answers.
  bool ordered_reads = false;
  // A line for each unary request. It leaves out the content, which may include passwords.
  bool log_requests = false;
};

class GrpcProxy final : public rpc::Dispatcher {
 public:
  // All must outlive the proxy. `names` may be null: the members are told as they are.
  GrpcProxy(Upstream* upstream, const KeySpace* space, MemberNames* names, base::Metrics* metrics,
            GrpcProxyOptions options);

  MethodKind Classify(std::string_view method) const override;
  // A client that takes its connections in turn would reopen each stream at a proxy without
  // members.
  Connections connections() const override {
    return upstream_->connected().empty() ? Connections::kDelay : Connections::kServe;
  }
  void Dispatch(std::shared_ptr<rpc::Call> call) override;
  void Dispatch(std::shared_ptr<rpc::Stream> stream) override;

 private:
  class PassedStream;

  void Range(std::shared_ptr<rpc::Call> call, std::string body);
  // A member has answered from before revision `seen`, which a client knows. `body` is the same
  // read as a linearizable one.
  void RangeAgain(const std::shared_ptr<rpc::Call>& call, std::string body, int64_t seen);
  // For a linearizable read below a revision that was known before it: the cluster was restored.
  void ForgetLaterRevisions(int64_t revision);
  // `answer` gets the reply as the client knows its keys.
  void Ask(const std::shared_ptr<rpc::Call>& call, std::string body, Upstream::Answer answer);
  void NoteHeader(const etcdserverpb::ResponseHeader& header);

  Upstream* const upstream_;
  const KeySpace* const space_;
  MemberNames* const names_;
  const GrpcProxyOptions options_;
  std::map<std::string, MethodKind, std::less<>> methods_;
  int64_t seen_revision_ = 0;  // the latest that any client was told
  uint64_t cluster_id_ = 0;
  ReplyCache cache_;
  WatchService watches_;
  LeaseService leases_;
  base::Counter& cache_hits_;
  base::Counter& cache_misses_;
};

}  // namespace etcdd::proxy
