#include "server/rpc/txn_cost.h"

#include <algorithm>
#include <string>

#include "proto/parse.h"
#include "proto/rpc.pb.h"
#include "server/apply/txn.h"
#include "server/rpc/request_keys.h"

namespace etcdd::rpc {
namespace {

using etcdserverpb::RequestOp;
using etcdserverpb::TxnRequest;

// An object's place in a list that doubles, or what the allocator adds to it.
constexpr uint64_t kOverheadBytes = 16;
// An operation's place in the list of responses, which doubles, and a short response.
constexpr uint64_t kResponseBytes = 3 * sizeof(base::Reply);
// A write's record, and its places in the index's journal and in the batch.
constexpr uint64_t kChangeBytes = 300;
// These do not all exist at once. Measured with 120,000 puts.
constexpr uint64_t kChangeLikelyBytes = 130;
// The outcome of a nested Txn's compares, in a list that doubles.
constexpr uint64_t kDecisionBytes = 120;
// A read that apply leaves to a reader, and the place for its pairs.
constexpr uint64_t kLateReadBytes = sizeof(apply::LatePairs) + 2 * sizeof(base::Reply);

template <typename Message>
constexpr uint64_t kObjectBytes = sizeof(Message) + kOverheadBytes;

// What operations take beside the parsed request.
struct Work {
  uint64_t peak_bytes = 0;
  uint64_t likely_bytes = 0;

  Work& operator+=(const Work& more) {
    peak_bytes += more.peak_bytes;
    likely_bytes += more.likely_bytes;
    return *this;
  }
};

class Walk {
 public:
  // Returns the work of the costliest path.
  Work Txn(std::string_view txn, int depth) {
    cost.parsed_bytes += kObjectBytes<TxnRequest>;
    Work success;
    Work failure;
    for (WireField field; depth <= proto::kDepthMax / 2 && TakeField(&txn, &field);) {
      if (!field.has_bytes) continue;
      if (field.number == TxnRequest::kCompareFieldNumber) {
        Leaf(kObjectBytes<etcdserverpb::Compare>, field.bytes);
      } else if (field.number == TxnRequest::kSuccessFieldNumber) {
        success += Op(field.bytes, depth);
      } else if (field.number == TxnRequest::kFailureFieldNumber) {
        failure += Op(field.bytes, depth);
      }
    }
    return success.peak_bytes < failure.peak_bytes ? failure : success;
  }

  TxnCost cost;

 private:
  Work Op(std::string_view op, int depth) {
    cost.parsed_bytes += kObjectBytes<RequestOp>;
    Work work;
    for (WireField field; TakeField(&op, &field);) {
      if (!field.has_bytes) continue;
      if (field.number == RequestOp::kRequestRangeFieldNumber) {
        cost.linearizable |= !Leaf(kObjectBytes<etcdserverpb::RangeRequest>, field.bytes,
                                   etcdserverpb::RangeRequest::kSerializableFieldNumber);
        work += Response(/*reads=*/true);
      } else if (field.number == RequestOp::kRequestPutFieldNumber) {
        work += Change<etcdserverpb::PutRequest>(field.bytes);
      } else if (field.number == RequestOp::kRequestDeleteRangeFieldNumber) {
        work += Change<etcdserverpb::DeleteRangeRequest>(field.bytes);
      } else if (field.number == RequestOp::kRequestTxnFieldNumber) {
        cost.writes = true;  // KV-054
        work += Txn(field.bytes, depth + 1);
        work += {kDecisionBytes, kDecisionBytes};
      }
    }
    return work;
  }

  template <typename Message>
  Work Change(std::string_view message) {
    cost.writes = true;
    const bool reads = Leaf(kObjectBytes<Message>, message, Message::kPrevKvFieldNumber);
    return Response(reads) += {kChangeBytes, kChangeLikelyBytes};
  }

  // Usually half of it is resident.
  Work Response(bool reads) {
    cost.reads |= reads;
    const uint64_t bytes = kResponseBytes + (reads ? kLateReadBytes : 0);
    return {bytes, bytes / 2};
  }

  // Counts a message without messages in it. Returns whether it sets the field `flag`.
  bool Leaf(uint64_t object_bytes, std::string_view message, uint32_t flag = 0) {
    cost.parsed_bytes += object_bytes + message.size();
    bool is_set = false;
    for (WireField field; TakeField(&message, &field);) {
      if (field.has_bytes) cost.parsed_bytes += kObjectBytes<std::string>;
      is_set |= field.number == flag && field.value != 0;
    }
    return is_set;
  }
};

}  // namespace

TxnCost CostOfTxn(std::string_view body) {
  Walk walk;
  const Work work = walk.Txn(body, 0);
  TxnCost cost = walk.cost;
  // A write's reads are copied for a trial (member/requests/writes.h).
  const uint64_t copies = cost.writes && cost.reads ? 2 : 1;
  cost.peak_bytes = copies * cost.parsed_bytes + work.peak_bytes;
  cost.likely_bytes = std::max(copies * cost.parsed_bytes, cost.parsed_bytes + work.likely_bytes);
  return cost;
}

}  // namespace etcdd::rpc
