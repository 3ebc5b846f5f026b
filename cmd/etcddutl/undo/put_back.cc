#include "cmd/etcddutl/undo/put_back.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/types/span.h"
#include "cmd/etcddutl/undo/kubernetes/selection.h"
#include "server/base/api_error.h"
#include "server/base/status_macros.h"

namespace etcdd::undo {
namespace {

// Within the defaults of --max-txn-ops and --max-request-bytes. Servers do not tell their limits,
// so lower ones are learned from refusals.
constexpr size_t kTxnWritesMax = 128;
constexpr size_t kTxnBytesMax = 1 << 20;
constexpr size_t kBytesPerWrite = 48;  // beside key and value

size_t BytesInTxn(const Difference& write) {
  return 2 * write.key.size() + write.value.size() + kBytesPerWrite;
}

etcdserverpb::TxnRequest TxnOf(absl::Span<const Difference> writes) {
  etcdserverpb::TxnRequest txn;
  for (const Difference& write : writes) {
    etcdserverpb::Compare& compare = *txn.add_compare();
    compare.set_key(write.key);
    compare.set_target(etcdserverpb::Compare::MOD);
    compare.set_result(etcdserverpb::Compare::EQUAL);
    compare.set_mod_revision(write.mod_revision);
    if (write.action == Action::kDelete) {
      txn.add_success()->mutable_request_delete_range()->set_key(write.key);
      continue;
    }
    etcdserverpb::PutRequest& put = *txn.add_success()->mutable_request_put();
    put.set_key(write.key);
    put.set_value(write.value);
    put.set_lease(write.lease);
  }
  return txn;
}

class TxnWriter {
 public:
  TxnWriter(Cluster* cluster, std::function<void(const Difference&, Outcome)> tell)
      : cluster_(*cluster), tell_(std::move(tell)) {}

  absl::Status Add(Difference write) {
    const bool is_alone = write.is_of_kubernetes();
    if (is_alone || waiting_.size() >= writes_max_ ||
        waiting_bytes_ + BytesInTxn(write) > bytes_max_) {
      ETCDD_RETURN_IF_ERROR(Flush());
    }
    waiting_bytes_ += BytesInTxn(write);
    waiting_.push_back(std::move(write));
    return is_alone ? Flush() : absl::OkStatus();
  }

  absl::Status Flush() {
    if (!waiting_.empty()) ETCDD_RETURN_IF_ERROR(Send(waiting_));
    waiting_.clear();
    waiting_bytes_ = 0;
    return absl::OkStatus();
  }

 private:
  // A Txn that fails is sent again in halves, until the writes that cause it stand alone.
  absl::Status Send(absl::Span<const Difference> writes) {
    const etcdserverpb::TxnRequest txn = TxnOf(writes);
    const absl::StatusOr<etcdserverpb::TxnResponse> reply = cluster_.Txn(txn);
    if (reply.ok() && reply->succeeded()) {
      for (const Difference& write : writes) tell_(write, Outcome::kWritten);
      return absl::OkStatus();
    }
    const absl::Status& status = reply.status();
    if (IsReplyLost(status)) return ConfirmDone(writes, status);
    Outcome outcome = Outcome::kChanged;
    if (IsTooLarge(status)) {
      outcome = Outcome::kTooLarge;
      if (writes.size() > 1) bytes_max_ = std::min(bytes_max_, txn.ByteSizeLong() / 2);
    } else if (client::IsAnswer(status, base::ErrorId::kLeaseNotFound)) {
      outcome = Outcome::kLeaseEnded;
    } else if (client::IsAnswer(status, base::ErrorId::kTooManyOps) && writes.size() > 1) {
      writes_max_ = std::min(writes_max_, writes.size() / 2);
    } else if (!status.ok()) {
      return status;
    }
    if (writes.size() > 1) {
      ETCDD_RETURN_IF_ERROR(Send(writes.first(writes.size() / 2)));
      return Send(writes.subspan(writes.size() / 2));
    }
    if (outcome == Outcome::kChanged) {
      ETCDD_ASSIGN_OR_RETURN(const bool is_done, IsDone(writes.front()));
      if (writes.front().action == Action::kRestore && IsInEveryNamespace(writes.front().key)) {
        outcome = Outcome::kMadeAnew;
      }
      if (is_done) outcome = Outcome::kWritten;
    }
    tell_(writes.front(), outcome);
    return absl::OkStatus();
  }

  // A key that is absent may have been put and deleted again, so it is not sent once more.
  absl::Status ConfirmDone(absl::Span<const Difference> writes, const absl::Status& lost) {
    absl::Status status;
    for (const Difference& write : writes) {
      ETCDD_ASSIGN_OR_RETURN(const bool is_done, IsDone(write));
      if (is_done) tell_(write, Outcome::kWritten);
      if (!is_done) status = lost;
    }
    return status;
  }

  // The other writer may have been this one, in a Txn whose reply was lost.
  absl::StatusOr<bool> IsDone(const Difference& write) {
    etcdserverpb::RangeRequest request;
    request.set_key(write.key);
    ETCDD_ASSIGN_OR_RETURN(const etcdserverpb::RangeResponse now, cluster_.Range(request));
    if (now.kvs().empty()) return write.action == Action::kDelete;
    return write.action != Action::kDelete && now.kvs(0).value() == write.value &&
           now.kvs(0).lease() == write.lease;
  }

  Cluster& cluster_;
  const std::function<void(const Difference&, Outcome)> tell_;
  size_t writes_max_ = kTxnWritesMax;  // only falls
  size_t bytes_max_ = kTxnBytesMax;    // only falls
  std::vector<Difference> waiting_;
  size_t waiting_bytes_ = 0;
};

}  // namespace

absl::Status PutBack(Plan& plan, const std::vector<int64_t>& object_order, Cluster& cluster,
                     std::function<void(const Difference&, Outcome)> tell) {
  TxnWriter writer(&cluster, std::move(tell));
  const auto write_others = [&](bool grows) {
    return plan.ForEach([&](Difference& one) {
      const bool is_due = one.is_write() && !one.puts_object() && one.grows() == grows;
      return is_due ? writer.Add(std::move(one)) : absl::OkStatus();
    });
  };
  ETCDD_RETURN_IF_ERROR(write_others(/*grows=*/false));
  for (const int64_t offset : object_order) {
    ETCDD_ASSIGN_OR_RETURN(Difference object, plan.At(offset));
    ETCDD_RETURN_IF_ERROR(writer.Add(std::move(object)));
  }
  ETCDD_RETURN_IF_ERROR(write_others(/*grows=*/true));
  return writer.Flush();
}

}  // namespace etcdd::undo
