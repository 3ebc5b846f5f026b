#include "cmd/etcddutl/undo/plan.h"

#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/undo/kubernetes/selection.h"
#include "server/base/status_macros.h"

namespace etcdd::undo {
namespace {

using mvccpb::KeyValue;

bool HoldsValue(const KeyValue* pair, const std::string& value, int64_t lease) {
  return pair != nullptr && pair->value() == value && pair->lease() == lease;
}

// The PlanRule of an undo.
absl::StatusOr<std::optional<Difference>> Compare(const KeyValue* then, const KeyValue* now,
                                                  const PlanOptions& options, Cluster& cluster) {
  const bool is_of_namespace = !options.namespace_name.empty();
  if (is_of_namespace && !WasOfNamespace(options.namespace_name, then)) return std::nullopt;
  if (now != nullptr && now->mod_revision() <= options.same_history_up_to) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the archive is of another history than this cluster: it lacks the write of revision ",
        now->mod_revision(), ". To take keys from it all the same, give --timeline"));
  }
  if (const char* const why = WhyLeftOut(then, now, is_of_namespace)) {
    return DifferenceOf(then, now, Action::kSkip, why);
  }
  if (options.keep_new && now != nullptr) {
    if (then == nullptr || now->create_revision() != then->create_revision()) {
      return DifferenceOf(then, now, Action::kKeep);
    }
    if (options.branch_revision.has_value() && now->mod_revision() > *options.branch_revision) {
      return DifferenceOf(then, now, Action::kKeep, kWrittenSinceBranch);
    }
  }
  if (options.keep_new && now == nullptr && !is_of_namespace &&
      then->create_revision() <= options.branch_revision.value_or(0)) {
    return DifferenceOf(then, now, Action::kKeep, kDeletedSinceBranch);
  }
  if (then == nullptr) return DifferenceOf(then, now, Action::kDelete);
  return PutOf(*then, now, options.without_lease, cluster);
}

}  // namespace

Difference DifferenceOf(const KeyValue* then, const KeyValue* now, Action action,
                        const char* why_skipped) {
  Difference difference;
  difference.action = action;
  difference.why_skipped = why_skipped;
  difference.key = (then != nullptr ? then : now)->key();
  if (now != nullptr) {
    difference.mod_revision = now->mod_revision();
    difference.bytes_now = now->value().size();
  }
  return difference;
}

absl::StatusOr<std::optional<Difference>> PutOf(const KeyValue& then, const KeyValue* now,
                                                bool without_lease, Cluster& cluster) {
  Difference difference =
      DifferenceOf(&then, now, now == nullptr ? Action::kRestore : Action::kRevert);
  if (then.lease() != 0) {
    ETCDD_ASSIGN_OR_RETURN(const bool exists, cluster.HasLease(then.lease()));
    (exists ? difference.lease : difference.gone_lease) = then.lease();
  }
  if (difference.gone_lease != 0 && !without_lease) {
    difference.action = Action::kSkip;
    difference.why_skipped = kLeaseIsGone;
    return difference;
  }
  if (HoldsValue(now, then.value(), difference.lease)) return std::nullopt;
  difference.is_gone = now == nullptr || now->create_revision() != then.create_revision() ? 1 : 0;
  difference.value = then.value();
  return difference;
}

absl::StatusOr<Plan> Plan::Begin(const std::string& scratch_dir) {
  std::string path = scratch_dir + "/etcddutl-undo-XXXXXX";
  const int fd = mkstemp(path.data());
  Plan plan(fd < 0 ? nullptr : fdopen(fd, "w+"), scratch_dir);
  const absl::Status status = plan.file_ == nullptr ? plan.FileError() : absl::OkStatus();
  if (fd >= 0) unlink(path.c_str());
  if (status.ok()) return plan;
  if (fd >= 0) close(fd);
  return status;
}

absl::Status Plan::FileError() const {
  return absl::InternalError(absl::StrCat("cannot keep the differences in ", directory_, ": ",
                                          std::strerror(errno), ". Name another --scratch-dir"));
}

absl::Status Plan::Add(const Difference& difference) {
  const DifferenceHead& head = difference;
  const auto write = [this](const void* bytes, size_t size) {
    return std::fwrite(bytes, 1, size, file_.get()) == size;
  };
  const auto write_text = [&write](const std::string& text) {
    const size_t size = text.size();
    return write(&size, sizeof size) && write(text.data(), size);
  };
  if (!write(&head, sizeof head) || !write_text(difference.key) || !write_text(difference.value)) {
    return FileError();
  }
  ++counts_[static_cast<size_t>(difference.action)];
  if (difference.action == Action::kSkip && difference.gone_lease != 0) ++gone_leases_;
  return absl::OkStatus();
}

absl::StatusOr<Difference> Plan::ReadNext() {
  const auto read = [this](void* bytes, size_t size) {
    return std::fread(bytes, 1, size, file_.get()) == size;
  };
  const auto read_text = [&read](std::string& text) {
    size_t size = 0;
    if (!read(&size, sizeof size)) return false;
    text.resize(size);
    return read(text.data(), size);
  };
  Difference difference;
  difference.offset = std::ftell(file_.get());
  DifferenceHead& head = difference;
  if (!read(&head, sizeof head) || !read_text(difference.key) || !read_text(difference.value)) {
    return FileError();
  }
  return difference;
}

absl::StatusOr<Difference> Plan::At(int64_t offset) {
  if (std::fseek(file_.get(), offset, SEEK_SET) != 0) return FileError();
  return ReadNext();
}

absl::Status Plan::ForEach(absl::FunctionRef<absl::Status(Difference&)> visit) {
  if (std::fseek(file_.get(), 0, SEEK_SET) != 0) return FileError();
  for (uint64_t left = writes() + count(Action::kKeep) + count(Action::kSkip); left > 0; --left) {
    ETCDD_ASSIGN_OR_RETURN(Difference difference, ReadNext());
    ETCDD_RETURN_IF_ERROR(visit(difference));
  }
  return absl::OkStatus();
}

absl::StatusOr<Plan> MakePlan(const PlanOptions& options, const Past& then, Cluster& cluster,
                              absl::FunctionRef<absl::Status(uint64_t keys)> progress) {
  const auto rule = [&](const KeyValue* old_pair, const KeyValue* new_pair) {
    return Compare(old_pair, new_pair, options, cluster);
  };
  return MakePlanByRule(rule, options.ranges, then, cluster, options.scratch_dir, progress);
}

absl::StatusOr<Plan> MakePlanByRule(PlanRule rule, const std::vector<KeyRange>& ranges,
                                    const Past& then, Cluster& cluster,
                                    const std::string& scratch_dir,
                                    absl::FunctionRef<absl::Status(uint64_t keys)> progress) {
  ETCDD_ASSIGN_OR_RETURN(Plan plan, Plan::Begin(scratch_dir));
  uint64_t keys = 0;
  for (const KeyRange& range : ranges) {
    PairCursor old_pairs(Pages(then.read, range.end, then.revision), range.key);
    PairCursor new_pairs(Pages(cluster.Reader(), range.end, 0), range.key);
    while (true) {
      ETCDD_ASSIGN_OR_RETURN(const KeyValue* old_pair, old_pairs.Peek());
      ETCDD_ASSIGN_OR_RETURN(const KeyValue* new_pair, new_pairs.Peek());
      if (old_pair == nullptr && new_pair == nullptr) break;
      if (old_pair != nullptr && new_pair != nullptr && old_pair->key() != new_pair->key()) {
        (old_pair->key() < new_pair->key() ? new_pair : old_pair) = nullptr;
      }
      if (old_pair == nullptr || !HoldsValue(new_pair, old_pair->value(), old_pair->lease())) {
        ETCDD_ASSIGN_OR_RETURN(const auto difference, rule(old_pair, new_pair));
        if (difference.has_value()) ETCDD_RETURN_IF_ERROR(plan.Add(*difference));
      }
      if (old_pair != nullptr) old_pairs.Advance();
      if (new_pair != nullptr) new_pairs.Advance();
      ETCDD_RETURN_IF_ERROR(progress(++keys));
    }
  }
  plan.set_range_empty(keys == 0);
  return plan;
}

}  // namespace etcdd::undo
