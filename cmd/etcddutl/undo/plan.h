#pragma once

// What differs in some ranges of keys between then and now. The plan is made once, shown, and then
// carried out as it was shown. It is kept in a file, so its length costs no memory.
//
// Keys differ by value and lease, not by revision: what an undo has put back differs no more.
//
// Confined to one thread; blocks.

#include <array>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "cmd/etcddutl/undo/cluster.h"
#include "cmd/etcddutl/undo/kubernetes/object.h"

namespace etcdd::undo {

// As wide as the fields beside it, so that DifferenceHead has no padding.
enum class Action : uint64_t {
  kRestore,  // the key was deleted since
  kRevert,   // it has another value or lease
  kDelete,   // it did not exist then
  kKeep,     // the cluster has a newer write, which stays
  kSkip,     // it is left as it is, for a reason
};
inline constexpr size_t kActionCount = 5;

inline constexpr char kLeaseIsGone[] = "its lease is gone";  // so the key would never expire
inline constexpr char kDeletedSinceBranch[] = "this cluster has deleted it since the branch";
inline constexpr char kWrittenSinceBranch[] = "this cluster has written it since the branch";

// Goes into the plan's file as it is, which only this process reads.
struct DifferenceHead {
  Action action = Action::kRestore;
  const char* why_skipped = nullptr;  // a constant
  uint64_t is_gone = 0;               // the key of then is absent now, or was created anew
  int64_t lease = 0;                  // then, or 0 if it is gone
  int64_t gone_lease = 0;             // the lease of then, if it is gone
  int64_t mod_revision = 0;           // now; 0: the key is absent
  uint64_t bytes_now = 0;             // of its value
};

struct Difference : DifferenceHead {
  std::string key;
  std::string value;   // then; empty unless it is to be put
  int64_t offset = 0;  // in the plan that it was read from

  bool is_write() const { return action <= Action::kDelete; }
  bool is_of_kubernetes() const { return key.starts_with(kRegistry); }
  bool puts_object() const { return action <= Action::kRevert && is_of_kubernetes(); }
  // Whether the write takes more of a quota.
  bool grows() const { return action == Action::kRestore || value.size() > bytes_now; }
};

class Plan {
 public:
  // The file has no name, so values of secrets do not outlast the process.
  static absl::StatusOr<Plan> Begin(const std::string& scratch_dir);

  absl::Status Add(const Difference& difference);
  // In the order of Add. An error of `visit` ends it. Requires: nothing is added afterwards.
  absl::Status ForEach(absl::FunctionRef<absl::Status(Difference&)> visit);
  // Requires: ForEach has told the offset, and is not running.
  absl::StatusOr<Difference> At(int64_t offset);

  uint64_t count(Action action) const { return counts_[static_cast<size_t>(action)]; }
  uint64_t gone_leases() const { return gone_leases_; }
  uint64_t writes() const {
    return count(Action::kRestore) + count(Action::kRevert) + count(Action::kDelete);
  }
  // Whether the range has no key, neither then nor now.
  bool is_range_empty() const { return is_range_empty_; }
  void set_range_empty(bool is_empty) { is_range_empty_ = is_empty; }

 private:
  struct Close {
    void operator()(std::FILE* file) const { std::fclose(file); }
  };

  Plan(std::FILE* file, std::string directory) : file_(file), directory_(std::move(directory)) {}
  absl::Status FileError() const;
  absl::StatusOr<Difference> ReadNext();

  std::unique_ptr<std::FILE, Close> file_;
  std::string directory_;
  std::array<uint64_t, kActionCount> counts_{};
  uint64_t gone_leases_ = 0;  // keys that are skipped for that
  bool is_range_empty_ = false;
};

struct PlanOptions {
  std::vector<KeyRange> ranges;
  std::string namespace_name;  // if the ranges are those of a Kubernetes namespace
  bool keep_new = false;       // keys that were created since stay, also in place of deleted ones
  bool without_lease = false;  // a key whose lease is gone is put back without one
  // A key that was last written up to this revision must be the same then and now. If it is not,
  // the two are different histories, and the plan fails with FailedPrecondition.
  int64_t same_history_up_to = 0;
  std::string scratch_dir;
  // Set if `then` is of another history: the last revision that the cluster shares with it.
  // `keep_new` then keeps every key that the cluster has written after this revision.
  std::optional<int64_t> branch_revision = std::nullopt;
};

// `progress` hears of the number of keys so far; its error ends the work.
absl::StatusOr<Plan> MakePlan(const PlanOptions& options, const Past& then, Cluster& cluster,
                              absl::FunctionRef<absl::Status(uint64_t keys)> progress);

// Decides about a key whose value or lease differs. A side that lacks the key is null. An empty
// result leaves the key out of the plan.
using PlanRule = absl::FunctionRef<absl::StatusOr<std::optional<Difference>>(
    const mvccpb::KeyValue* then, const mvccpb::KeyValue* now)>;
absl::StatusOr<Plan> MakePlanByRule(PlanRule rule, const std::vector<KeyRange>& ranges,
                                    const Past& then, Cluster& cluster,
                                    const std::string& scratch_dir,
                                    absl::FunctionRef<absl::Status(uint64_t keys)> progress);

// Returns a difference without a value.
Difference DifferenceOf(const mvccpb::KeyValue* then, const mvccpb::KeyValue* now, Action action,
                        const char* why_skipped = nullptr);
// Returns the write that puts `then` back, a skip if its lease is gone, or nothing if the write
// would not change the key.
absl::StatusOr<std::optional<Difference>> PutOf(const mvccpb::KeyValue& then,
                                                const mvccpb::KeyValue* now, bool without_lease,
                                                Cluster& cluster);

}  // namespace etcdd::undo
