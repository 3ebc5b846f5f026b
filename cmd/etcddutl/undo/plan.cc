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

// Walks over the pairs of all pages.
class PairCursor {
 public:
  PairCursor(PageReader read, std::string first_key)
      : read_(std::move(read)), next_key_(std::move(first_key)) {
    page_.set_more(true);
  }

  // Null at the end. Valid until the next call.
  absl::StatusOr<const KeyValue*> Peek() {
    if (place_ == page_.kvs_size() && page_.more()) {
      ETCDD_ASSIGN_OR_RETURN(page_, read_(next_key_));
      place_ = 0;
      if (!page_.kvs().empty()) {
        next_key_ = page_.kvs().rbegin()->key() + '\0';
      } else if (page_.more()) {
        return absl::InternalError("a page of keys is empty, but is not the last one");
      }
    }
    return place_ < page_.kvs_size() ? &page_.kvs(place_) : nullptr;
  }
  void Advance() { ++place_; }

 private:
  const PageReader read_;
  std::string next_key_;
  etcdserverpb::RangeResponse page_;
  int place_ = 0;
};

// Of one key, which at least one side has.
absl::StatusOr<std::optional<Difference>> Compare(const KeyValue* then, const KeyValue* now,
                                                  const PlanOptions& options, Cluster& cluster) {
  const auto is_now = [&](int64_t lease) {
    return now != nullptr && now->value() == then->value() && now->lease() == lease;
  };
  if (then != nullptr && is_now(then->lease())) return std::nullopt;
  const bool is_of_namespace = !options.namespace_name.empty();
  if (is_of_namespace && !WasOfNamespace(options.namespace_name, then)) return std::nullopt;
  if (now != nullptr && now->mod_revision() <= options.same_history_up_to) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the archive is of another history than this cluster: it lacks the write of revision ",
        now->mod_revision(), ". To take keys from it all the same, give --timeline"));
  }
  Difference difference;
  difference.key = (then != nullptr ? then : now)->key();
  if (now != nullptr) {
    difference.mod_revision = now->mod_revision();
    difference.bytes_now = now->value().size();
  }
  difference.why_skipped = WhyLeftOut(then, now, is_of_namespace);
  if (difference.why_skipped != nullptr) {
    difference.action = Action::kSkip;
    return difference;
  }
  const bool is_new =
      then == nullptr || (now != nullptr && now->create_revision() != then->create_revision());
  if (then == nullptr || (is_new && options.keep_new)) {
    difference.action = options.keep_new ? Action::kKeep : Action::kDelete;
    return difference;
  }
  if (then->lease() != 0) {
    ETCDD_ASSIGN_OR_RETURN(const bool exists, cluster.HasLease(then->lease()));
    (exists ? difference.lease : difference.gone_lease) = then->lease();
  }
  if (difference.gone_lease != 0 && !options.without_lease) {
    difference.action = Action::kSkip;
    difference.why_skipped = kLeaseIsGone;
    return difference;
  }
  if (is_now(difference.lease)) return std::nullopt;
  difference.action = now == nullptr ? Action::kRestore : Action::kRevert;
  difference.is_gone = now == nullptr || is_new ? 1 : 0;
  difference.value = then->value();
  return difference;
}

}  // namespace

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
  if (difference.why_skipped == kLeaseIsGone) ++gone_leases_;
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
  ETCDD_ASSIGN_OR_RETURN(Plan plan, Plan::Begin(options.scratch_dir));
  uint64_t keys = 0;
  for (const KeyRange& range : options.ranges) {
    PairCursor old_pairs(Pages(then.read, range.end, then.revision), range.key);
    PairCursor new_pairs(Pages(cluster.Reader(), range.end, 0), range.key);
    while (true) {
      ETCDD_ASSIGN_OR_RETURN(const KeyValue* old_pair, old_pairs.Peek());
      ETCDD_ASSIGN_OR_RETURN(const KeyValue* new_pair, new_pairs.Peek());
      if (old_pair == nullptr && new_pair == nullptr) break;
      if (old_pair != nullptr && new_pair != nullptr && old_pair->key() != new_pair->key()) {
        (old_pair->key() < new_pair->key() ? new_pair : old_pair) = nullptr;
      }
      ETCDD_ASSIGN_OR_RETURN(const auto difference, Compare(old_pair, new_pair, options, cluster));
      if (difference.has_value()) ETCDD_RETURN_IF_ERROR(plan.Add(*difference));
      if (old_pair != nullptr) old_pairs.Advance();
      if (new_pair != nullptr) new_pairs.Advance();
      ETCDD_RETURN_IF_ERROR(progress(++keys));
    }
  }
  plan.set_range_empty(keys == 0);
  return plan;
}

}  // namespace etcdd::undo
