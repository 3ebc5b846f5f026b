#include "server/apply/txn_path.h"

#include <algorithm>
#include <array>
#include <optional>

#include "proto/rpc.pb.h"
#include "server/apply/compares.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"

namespace etcdd::apply {
namespace {

using etcdserverpb::Compare;
using etcdserverpb::RequestOp;
using etcdserverpb::TxnRequest;

// A compare that one key answers.
absl::StatusOr<bool> HoldsForOne(const Compare& compare, const mvcc::ReadTxn& txn) {
  if (compare.range_end().empty()) {
    const bool want_value = compare.target() == Compare::VALUE;
    ETCDD_ASSIGN_OR_RETURN(auto found, txn.Lookup(compare.key(), want_value));
    return Holds(compare, found.state);
  }
  bool holds = Holds(compare, mvcc::KeyState());
  ETCDD_RETURN_IF_ERROR(txn.ForEach(compare.key(), compare.range_end(), /*want_value=*/false,
                                    [&](const mvcc::KeyState& state) {
                                      holds = Holds(compare, state);
                                      return false;
                                    }));
  return holds;
}

bool IsForMany(const Compare& compare) {
  return !compare.range_end().empty() && !IsAlikeForAll(compare);
}

class PathFinder {
 public:
  explicit PathFinder(const mvcc::ReadTxn& txn) : txn_(txn) {}

  absl::StatusOr<TxnPath> Find(const TxnRequest& request) {
    Decision decision;
    ETCDD_RETURN_IF_ERROR(Begin(request, &decision));
    TxnPath path;
    const auto is_known = [&] {
      path.clear();
      return Append(&decision, &path);
    };
    if (is_known()) return path;
    ETCDD_RETURN_IF_ERROR(ranges_.Run(txn_, is_known));
    ETCDD_CHECK(is_known());
    return path;
  }

 private:
  struct Decision {
    std::optional<bool> succeeded;
    std::vector<size_t> compares;                 // over ranges, which decide it
    std::array<std::vector<Decision>, 2> nested;  // of failure and success
  };

  // Does what is short, and adds what is left to `ranges_`, for branches that may be taken.
  absl::Status Begin(const TxnRequest& request, Decision* decision) {
    std::vector<const Compare*> left;
    for (const Compare& compare : request.compare()) {
      if (IsForMany(compare)) {
        left.push_back(&compare);
        continue;
      }
      ETCDD_ASSIGN_OR_RETURN(const bool holds, HoldsForOne(compare, txn_));
      if (holds) continue;
      decision->succeeded = false;
      break;
    }
    if (!decision->succeeded) {
      if (left.empty()) decision->succeeded = true;
      for (const Compare* compare : left) decision->compares.push_back(ranges_.Add(*compare));
    }
    for (const bool branch : {false, true}) {
      if (decision->succeeded.value_or(branch) != branch) continue;
      for (const RequestOp& op : branch ? request.success() : request.failure()) {
        if (!op.has_request_txn()) continue;
        ETCDD_RETURN_IF_ERROR(Begin(op.request_txn(), &decision->nested[branch].emplace_back()));
      }
    }
    return absl::OkStatus();
  }

  // False: the path is not known yet.
  bool Append(Decision* decision, TxnPath* path) {
    if (!decision->succeeded) {
      const bool fails = std::any_of(decision->compares.begin(), decision->compares.end(),
                                     [this](size_t compare) { return ranges_.Fails(compare); });
      if (!fails && !ranges_.complete()) return false;
      decision->succeeded = !fails;
    }
    path->push_back(*decision->succeeded);
    std::vector<Decision>& nested = decision->nested[*decision->succeeded];
    return std::all_of(nested.begin(), nested.end(),
                       [&](Decision& inner) { return Append(&inner, path); });
  }

  const mvcc::ReadTxn& txn_;
  RangeCompares ranges_;
};

}  // namespace

absl::StatusOr<TxnPath> DecidePath(const TxnRequest& request, const mvcc::ReadTxn& txn) {
  return PathFinder(txn).Find(request);
}

}  // namespace etcdd::apply
