#pragma once

// Parses and checks wide Txns (apply/wide_txn.h) on a worker. A parsed one takes up to 40 times the
// memory of its bytes, so the next one that writes waits until the last is destroyed.
//
// Confined to the loop.

#include <deque>
#include <memory>
#include <string_view>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "proto/rpc.pb.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/rpc/request.h"

namespace etcdd::rpc {

class WideTxnQueue {
 public:
  // `body` is what is to be proposed, and is valid during the call.
  using Serve = absl::AnyInvocable<void(std::shared_ptr<const etcdserverpb::TxnRequest> txn,
                                        std::string_view body)>;

  // Both outlive this object.
  WideTxnQueue(base::Executor* loop, base::Executor* worker) : loop_(loop), worker_(worker) {}

  // Calls `serve` later, or finishes a request that is not valid.
  void Add(Request request, Serve serve);

 private:
  struct Waiting {
    Request request;
    Serve serve;
  };
  struct Parsed;

  void OnParsed(absl::StatusOr<Parsed> parsed);
  void Next();

  base::Executor* const loop_;
  base::Executor* const worker_;
  std::deque<Waiting> waiting_;
  bool is_busy_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::rpc
