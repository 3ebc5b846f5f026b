// A list of operations counts in this order: its deletes, its nested Txns, its puts. A put must not
// meet a put or a delete that counts before it, unless the two are in opposite branches of a Txn.
// So a delete does not look back at the puts of an earlier nested Txn.

#include "server/rpc/duplicate_keys.h"

#include <algorithm>
#include <cstddef>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/types/span.h"
#include "proto/rpc.pb.h"

namespace etcdd::rpc {
namespace {

using etcdserverpb::RequestOp;
using etcdserverpb::TxnRequest;

struct Step {
  enum Kind { kPut, kDelete, kBranches };
  Kind kind = kBranches;
  std::string_view key = {};
  std::string_view range_end = {};  // one zero byte is taken literally, and so covers nothing
  // Of a write: the keys that it covers, by their places among all keys that are put.
  size_t first = 0;
  size_t end = 0;
  // Of kBranches: the steps of both branches follow it.
  size_t success_steps = 0;
  size_t failure_steps = 0;
};

void AddSteps(const TxnRequest& txn, std::vector<Step>* steps);

size_t AddSteps(const google::protobuf::RepeatedPtrField<RequestOp>& ops,
                std::vector<Step>* steps) {
  const size_t before = steps->size();
  for (const RequestOp& op : ops) {
    if (!op.has_request_delete_range()) continue;
    const auto& range = op.request_delete_range();
    steps->push_back({Step::kDelete, range.key(), range.range_end()});
  }
  for (const RequestOp& op : ops) {
    if (op.has_request_txn()) AddSteps(op.request_txn(), steps);
  }
  for (const RequestOp& op : ops) {
    if (op.has_request_put()) steps->push_back({Step::kPut, op.request_put().key()});
  }
  return steps->size() - before;
}

void AddSteps(const TxnRequest& txn, std::vector<Step>* steps) {
  if (txn.success().empty() || txn.failure().empty()) {
    AddSteps(txn.success().empty() ? txn.failure() : txn.success(), steps);
    return;
  }
  const size_t at = steps->size();
  steps->emplace_back();
  const size_t success = AddSteps(txn.success(), steps);
  const size_t failure = AddSteps(txn.failure(), steps);
  (*steps)[at].success_steps = success;
  (*steps)[at].failure_steps = failure;
}

// Sets Step::first and Step::end, and returns the number of places.
size_t PlaceKeys(std::vector<Step>* steps) {
  std::vector<std::string_view> keys;
  for (const Step& step : *steps) {
    if (step.kind == Step::kPut) keys.push_back(step.key);
  }
  std::ranges::sort(keys);
  for (Step& step : *steps) {
    const auto first = std::ranges::lower_bound(keys, step.key);
    const auto end = step.range_end.empty() ? std::upper_bound(first, keys.end(), step.key)
                                            : std::lower_bound(first, keys.end(), step.range_end);
    if (step.kind == Step::kBranches) continue;
    step.first = static_cast<size_t>(first - keys.begin());
    step.end = static_cast<size_t>(end - keys.begin());
  }
  return keys.size();
}

// How many writes cover each place, as a Fenwick tree of the differences between neighbours.
class Coverage {
 public:
  explicit Coverage(size_t places) : sums_(places + 1) {}

  void Add(absl::Span<const Step> steps, int count) {
    for (const Step& step : steps) {
      AddFrom(step.first, count);
      AddFrom(step.end, -count);
    }
  }
  bool Covers(size_t place) const {
    int sum = 0;
    for (size_t at = place + 1; at > 0; at &= at - 1) sum += sums_[at];
    return sum > 0;
  }

 private:
  void AddFrom(size_t place, int count) {
    for (size_t at = place + 1; at < sums_.size(); at += at & -at) sums_[at] += count;
  }

  std::vector<int> sums_;
};

// Adds the writes of `steps` to `earlier`. False: one of their puts is covered.
bool AddUnlessCovered(absl::Span<const Step> steps, Coverage* earlier) {
  while (!steps.empty()) {
    const Step& step = steps.front();
    if (step.kind == Step::kPut && earlier->Covers(step.first)) return false;
    earlier->Add(steps.first(1), 1);
    if (step.kind == Step::kBranches) {
      // One branch is hidden from the other. If that is the shorter one, it is seldom the same
      // step.
      auto shorter = steps.subspan(1, step.success_steps);
      auto longer = steps.subspan(1 + step.success_steps, step.failure_steps);
      if (shorter.size() > longer.size()) std::swap(shorter, longer);
      if (!AddUnlessCovered(shorter, earlier)) return false;
      earlier->Add(shorter, -1);
      if (!AddUnlessCovered(longer, earlier)) return false;
      earlier->Add(shorter, 1);
    }
    steps.remove_prefix(1 + step.success_steps + step.failure_steps);
  }
  return true;
}

bool CanWriteTwice(const google::protobuf::RepeatedPtrField<RequestOp>& ops) {
  return ops.size() > 1 || (ops.size() == 1 && ops[0].has_request_txn());
}

}  // namespace

bool HasDuplicateKey(const TxnRequest& txn) {
  if (!CanWriteTwice(txn.success()) && !CanWriteTwice(txn.failure())) return false;
  std::vector<Step> steps;
  AddSteps(txn, &steps);
  Coverage earlier(PlaceKeys(&steps));
  return !AddUnlessCovered(steps, &earlier);
}

}  // namespace etcdd::rpc
