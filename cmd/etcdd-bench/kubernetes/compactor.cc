#include "cmd/etcdd-bench/kubernetes/compactor.h"

#include <string>

#include "proto/parse.h"
#include "proto/rpc.pb.h"
#include "server/base/status_macros.h"

namespace etcdd::bench::kubernetes {
namespace {

constexpr char kCompactKey[] = "compact_rev_key";

}  // namespace

Compactor::Compactor(Network* network, const Plan& plan)
    : step_ns_(Nanoseconds(plan.compact_s / 2)),
      end_ns_(Nanoseconds(plan.seconds)),
      connection_(network, 0) {}

void Compactor::Tick(uint64_t now_ns) {
  connection_.Tick(now_ns);
  if (under_way_ || now_ns < began_ns_ || now_ns - began_ns_ < OldestOpenTime()) return;
  under_way_ = true;
  if (steps_ % 2 == 0) return NoteRevision();
  Compact();
}

uint64_t Compactor::OldestOpenTime() const {
  return steps_ * step_ns_ < end_ns_ ? steps_ * step_ns_ : UINT64_MAX;
}

void Compactor::NoteRevision() {
  etcdserverpb::TxnRequest txn;
  etcdserverpb::Compare& compare = *txn.add_compare();
  compare.set_key(kCompactKey);
  compare.set_version(static_cast<int64_t>(compactions()));
  etcdserverpb::PutRequest& put = *txn.add_success()->mutable_request_put();
  put.set_key(kCompactKey);
  put.set_value(std::to_string(compacted_revision_));
  txn.add_failure()->mutable_request_range()->set_key(kCompactKey);
  connection_.Ask(kMethodTxn, txn.SerializeAsString(), [this](const Connection::Answer& answer) {
    ETCDD_RETURN_IF_ERROR(answer.status);
    etcdserverpb::TxnResponse reply;
    if (!proto::Parse(answer.message, &reply) || !(reply.succeeded() || answer.repeated) ||
        reply.header().revision() <= noted_revision_) {
      return absl::DataLossError("the Txn before a compaction has a wrong reply");
    }
    noted_revision_ = reply.header().revision();
    return FinishStep();
  });
}

void Compactor::Compact() {
  compacted_revision_ = noted_revision_;
  etcdserverpb::CompactionRequest request;
  request.set_revision(compacted_revision_);
  connection_.Ask(kMethodCompact, request.SerializeAsString(),
                  [this](const Connection::Answer& answer) {
                    const bool done_before = answer.repeated && absl::IsOutOfRange(answer.status);
                    return answer.status.ok() || done_before ? FinishStep() : answer.status;
                  });
}

absl::Status Compactor::FinishStep() {
  ++steps_;
  under_way_ = false;
  return absl::OkStatus();
}

}  // namespace etcdd::bench::kubernetes
