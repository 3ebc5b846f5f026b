#pragma once

// Parses and checks wide Txns (apply/wide_txn.h) on a worker. A parsed one takes up to 40 times the
// memory of its bytes, and apply parses it again. So the next one waits until the last that writes
// is destroyed and answered.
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
  struct Turn {
    std::string_view body;       // what is to be proposed; valid during Serve
    std::shared_ptr<void> hold;  // the next Txn waits while a copy of it lives
  };
  using Serve = absl::AnyInvocable<void(std::shared_ptr<const etcdserverpb::TxnRequest> txn,
                                        const Turn& turn)>;

  // All outlive this object. `decider` destroys a Txn, and so does that before it parses the entry.
  WideTxnQueue(base::Executor* loop, base::Executor* worker, base::Executor* decider)
      : loop_(loop), worker_(worker), decider_(decider) {}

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
  base::Executor* const decider_;
  std::deque<Waiting> waiting_;
  bool is_busy_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::rpc
