#include "tests/sim/client.h"

#include <algorithm>
#include <utility>

#include "tests/sim/accounts.h"

namespace etcdd::sim {
namespace {

// Then the client goes on beside its call, as a program with several threads does.
constexpr absl::Duration kBlockedMax = absl::Seconds(10);

}  // namespace

Client::Client(ClientSettings settings, uint64_t seed, const ClientWorld& world, Accounts* accounts)
    : settings_(settings), sender_(settings.number, seed, world), accounts_(accounts) {}

void Client::Think() {
  sender_.Within(settings_.think_max, [this] { IssueRandom(); });
}

void Client::IssueRandom() {
  Operation operation = RandomOperation();
  const bool needs_root = operation.kind == OperationKind::kCompact;
  operation.caller = needs_root && !sender_.OneIn(4) ? Caller{kRoot} : accounts_->PickCaller();
  sender_.DrawDeadline(&operation);
  if (sender_.OneIn(operation.streamed ? 4 : 16)) sender_.Hurry(&operation);
  if (operation.kind == OperationKind::kLeaseRevoke) ListLeasesSoon();
  const auto go_on = [this, call = ++calls_] {
    if (std::exchange(passed_calls_, std::max(passed_calls_, call)) < call) Think();
  };
  if (operation.patience > kBlockedMax) sender_.After(kBlockedMax, go_on);
  sender_.Send(std::move(operation), [this, go_on](const Operation& ended) {
    accounts_->OnEnd(ended);
    Remember(ended);
    go_on();
  });
}

// While a revocation is being applied.
void Client::ListLeasesSoon() {
  sender_.Within(absl::Milliseconds(30), [this] {
    Operation list;
    list.kind = OperationKind::kLeaseList;
    list.read_only = true;
    list.caller = accounts_->PickCaller();
    sender_.Send(std::move(list), nullptr);
  });
}

// As Kubernetes lists: behind the last key, at the revision of the first page.
void Client::NoteNextPage(const Operation& operation) {
  const etcdserverpb::RangeResponse& page = operation.response.responses(0).response_range();
  if (!page.more() || page.kvs().empty() || operation.request.compare_size() > 0) return;
  next_page_ = operation.request.success(0).request_range();
  next_page_->set_key(page.kvs().rbegin()->key() + '\0');
  if (next_page_->revision() == 0) next_page_->set_revision(operation.revision);
}

void Client::Remember(const Operation& operation) {
  revision_ = std::max(revision_, operation.revision);
  if (operation.result != Result::kOk) return;
  if (operation.read_only && operation.response.responses_size() == 1) NoteNextPage(operation);
  if (operation.kind == OperationKind::kLeaseGrant) {
    leases_.push_back(operation.lease);
    if (leases_.size() > 4) leases_.erase(leases_.begin());
  }
  const bool has_ended = operation.kind == OperationKind::kLeaseRenew && operation.ttl_seconds <= 0;
  if (operation.kind == OperationKind::kLeaseRevoke || has_ended) {
    std::erase(leases_, operation.lease);
  }
}

}  // namespace etcdd::sim
