#include "cmd/etcdd-bench/kubernetes/loader.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "proto/rpc.pb.h"
#include "server/base/status_macros.h"

namespace etcdd::bench::kubernetes {
namespace {

// Within etcd's default limits of a request.
constexpr size_t kPutsPerTxnMax = 128;
constexpr size_t kValueBytesPerTxnMax = 500'000;
constexpr size_t kRequestsUnderWayMax = 32;
constexpr int64_t kEventTtl_s = 3600;

class Loader {
 public:
  Loader(Network* network, const Plan& plan)
      : network_(network), plan_(plan), connection_(network, 0) {}

  // The run compacts, which would destroy the history of whoever uses the store.
  absl::Status RequireUnusedStore() {
    etcdserverpb::RangeRequest request;
    request.set_key("/");
    ETCDD_RETURN_IF_ERROR(
        Send(kMethodRange, request.SerializeAsString(), [](const Connection::Answer& answer) {
          if (!answer.status.ok()) return answer.status;
          const std::optional<int64_t> revision = HeaderRevision(answer.message);
          if (!revision.has_value()) return absl::DataLossError("a get has a malformed reply");
          if (*revision == 1) return absl::OkStatus();
          return absl::FailedPreconditionError(
              "the store has been written to, and the run would compact its history; start "
              "members with empty data directories");
        }));
    return AwaitAtMost(0);
  }

  absl::Status GrantLeases(const Resource& resource) {
    const int64_t ttl_s = kEventTtl_s + static_cast<int64_t>(plan_.seconds);
    for (int64_t id = 1; id <= resource.leases(); ++id) {
      ETCDD_RETURN_IF_ERROR(Send(
          kMethodLeaseGrant, LeaseGrantMessage(ttl_s, id), [](const Connection::Answer& answer) {
            if (answer.repeated && absl::IsFailedPrecondition(answer.status)) {
              return absl::OkStatus();  // the earlier copy has granted it
            }
            if (!answer.status.ok()) return answer.status;
            return ReplyMatches({Expectation::kLeaseGrantReply}, answer.message)
                       ? absl::OkStatus()
                       : absl::DataLossError("the grant of a lease has a wrong reply");
          }));
    }
    return AwaitAtMost(0);
  }

  absl::Status PutObjects(HistoryChecker* checker) {
    const Resource& resource = checker->resource();
    const size_t puts = std::min(kPutsPerTxnMax, kValueBytesPerTxnMax / resource.value_bytes());
    for (uint32_t slot = 0; slot < resource.slots();) {
      std::vector<Write> writes;
      for (; slot < resource.slots() && writes.size() < puts; ++slot) {
        if (resource.IsLoaded(slot)) writes.push_back({.slot = slot});
      }
      if (writes.empty()) break;
      ETCDD_RETURN_IF_ERROR(
          Send(kMethodTxn, resource.TxnOf(writes), [checker, writes](const auto& answer) {
            if (!answer.status.ok()) return answer.status;
            return checker->OnLoaded(writes, answer.repeated, answer.message);
          }));
    }
    return AwaitAtMost(0);
  }

 private:
  absl::Status Send(Method method, std::string request, Connection::Done done) {
    ++under_way_;
    connection_.Ask(method, std::move(request),
                    [this, check = std::move(done)](const Connection::Answer& answer) mutable {
                      --under_way_;
                      answered_ns_ = MonotonicNow();
                      return check(answer);
                    });
    return AwaitAtMost(kRequestsUnderWayMax - 1);
  }

  absl::Status AwaitAtMost(size_t requests) {
    while (network_->failure.ok() && under_way_ > requests) {
      if (MonotonicNow() - answered_ns_ > Nanoseconds(plan_.give_up_s)) {
        return absl::DeadlineExceededError(absl::StrCat("the store does not take the objects: ",
                                                        network_->last_refusal.message()));
      }
      connection_.Tick(MonotonicNow());
      network_->RunTick();
    }
    return network_->failure;
  }

  Network* const network_;
  const Plan& plan_;
  Connection connection_;
  size_t under_way_ = 0;
  uint64_t answered_ns_ = MonotonicNow();
};

}  // namespace

absl::Status Load(Network* network, const Plan& plan, std::deque<HistoryChecker>* checkers) {
  Loader loader(network, plan);
  ETCDD_RETURN_IF_ERROR(loader.RequireUnusedStore());
  for (HistoryChecker& checker : *checkers) {
    ETCDD_RETURN_IF_ERROR(loader.GrantLeases(checker.resource()));
    ETCDD_RETURN_IF_ERROR(loader.PutObjects(&checker));
  }
  return absl::OkStatus();
}

}  // namespace etcdd::bench::kubernetes
