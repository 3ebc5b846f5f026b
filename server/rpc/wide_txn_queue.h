#pragma once

// Books the memory of wide Txns (apply/wide_txn.h), and then parses and checks them on a worker. A
// parsed one takes up to 40 times the memory of its bytes. They wait only for memory and for the
// workers (member/admission/parse_admission.h), so many can share a commit.
//
// Confined to the loop.

#include <memory>
#include <string_view>

#include "absl/functional/any_invocable.h"
#include "proto/rpc.pb.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/member/admission/parse_admission.h"
#include "server/rpc/request.h"
#include "server/rpc/txn_cost.h"

namespace etcdd::rpc {

class WideTxnQueue {
 public:
  struct Turn {
    std::string_view body;                  // what is to be proposed; valid during Serve
    std::shared_ptr<void> booking;          // to be kept until the request is answered
    uint64_t reply_bytes_max = UINT64_MAX;  // that fit beside the parsed Txn
  };
  // The last copy of `txn` must be destroyed on the loop; that of a write as soon as it is
  // proposed.
  using Serve = absl::AnyInvocable<void(std::shared_ptr<const etcdserverpb::TxnRequest> txn,
                                        const Turn& turn)>;

  // All outlive this object. `reader` parses the Txns that only read. `decider` parses the others,
  // and apply uses the same thread, so the two never parse at the same time.
  WideTxnQueue(server::LocalMember* member, base::Executor* reader, base::Executor* decider)
      : member_(member), reader_(reader), decider_(decider) {}

  // Calls `serve` later, or finishes a request that is not valid or gets no memory.
  void Add(Request request, const TxnCost& cost, Serve serve);

 private:
  class Parsed;

  void Parse(Request request, std::shared_ptr<Parsed> parsed, Serve serve);

  server::LocalMember* const member_;
  base::Executor* const reader_;
  base::Executor* const decider_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::rpc
