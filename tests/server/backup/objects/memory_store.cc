#include "tests/server/backup/objects/memory_store.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "server/backup/objects/messages.h"
#include "server/base/status_macros.h"

namespace etcdd::objects {

class MemoryBucket::Store final : public ObjectStore {
 public:
  Store(MemoryBucket* bucket, size_t piece_bytes) : bucket_(bucket), piece_bytes_(piece_bytes) {}

  absl::Status Check(Access) override {
    return Try(Operation::kCheck, "", [] {});
  }

  absl::StatusOr<std::vector<ObjectInfo>> ListFirst(std::string_view prefix, std::string_view after,
                                                    size_t enough) override {
    std::vector<ObjectInfo> found;
    ETCDD_RETURN_IF_ERROR(Try(Operation::kList, prefix, [&] {
      const absl::MutexLock lock(&bucket_->mu_);
      for (auto it = bucket_->objects_.lower_bound(std::max(prefix, after));
           it != bucket_->objects_.end() && it->first.starts_with(prefix) && found.size() < enough;
           ++it) {
        if (it->first > after) found.push_back({it->first, it->second->size()});
      }
    }));
    return found;
  }

  absl::StatusOr<std::unique_ptr<ObjectReader>> NewReader(std::string_view name) override {
    ETCDD_RETURN_IF_ERROR(CheckName(name));
    std::shared_ptr<const std::string> bytes;
    ETCDD_RETURN_IF_ERROR(Try(Operation::kOpen, name, [&] {
      const absl::MutexLock lock(&bucket_->mu_);
      const auto it = bucket_->objects_.find(name);
      if (it != bucket_->objects_.end()) bytes = it->second;
    }));
    if (bytes == nullptr) {
      return absl::NotFoundError(absl::StrCat(Description(), " has no object ", Printable(name)));
    }
    return std::make_unique<Reader>(this, name, std::move(bytes));
  }

  absl::StatusOr<std::unique_ptr<ObjectWriter>> NewWriter(std::string_view name) override {
    ETCDD_RETURN_IF_ERROR(CheckName(name));
    if (cancelled_) return CancelledCall();
    return std::make_unique<Writer>(this, name);
  }

  absl::Status Delete(std::string_view name) override {
    ETCDD_RETURN_IF_ERROR(CheckName(name));
    return Try(Operation::kDelete, name, [&] { bucket_->Erase(std::string(name)); });
  }

  absl::Status RemoveAbandoned(absl::Duration, NameFilter) override {
    return Try(Operation::kRemoveAbandoned, "", [] {});
  }

  void Cancel() override {
    const absl::MutexLock lock(&bucket_->mu_);
    cancelled_ = true;
    bucket_->changed_.SignalAll();
  }

  std::string Description() const override { return "memory://"; }

 private:
  class Reader final : public ObjectReader {
   public:
    Reader(Store* store, std::string_view name, std::shared_ptr<const std::string> bytes)
        : store_(store), name_(name), bytes_(std::move(bytes)), rest_(*bytes_) {}

    absl::StatusOr<std::string_view> Next() override {
      ETCDD_RETURN_IF_ERROR(store_->Try(Operation::kRead, name_, [] {}));
      const std::string_view piece = rest_.substr(0, store_->piece_bytes_);
      rest_.remove_prefix(piece.size());
      return piece;
    }

   private:
    Store* const store_;
    const std::string name_;
    const std::shared_ptr<const std::string> bytes_;
    std::string_view rest_;
  };

  class Writer final : public ObjectWriter {
   public:
    Writer(Store* store, std::string_view name) : store_(store), name_(name) {}

    absl::Status Append(std::string_view bytes) override {
      if (status_.ok()) {
        status_ = store_->Try(Operation::kAppend, name_, [&] { bytes_.append(bytes); });
      }
      return status_;
    }

    absl::Status Commit() override {
      if (status_.ok()) {
        status_ = store_->Try(Operation::kCommit, name_,
                              [&] { store_->bucket_->Set(name_, std::move(bytes_)); });
      }
      return std::exchange(status_, absl::FailedPreconditionError("the writer has ended"));
    }

   private:
    Store* const store_;
    const std::string name_;
    std::string bytes_;
    absl::Status status_;
  };

  // kHang only after Cancel().
  Fault AwaitVerdict(Operation operation, std::string_view name) {
    std::shared_ptr<const Faults> faults;
    {
      const absl::MutexLock lock(&bucket_->mu_);
      ++bucket_->counts_[operation];
      faults = bucket_->faults_;
    }
    while (!cancelled_) {
      const Fault fault = faults == nullptr ? Fault::kNone : (*faults)(operation, name);
      if (fault != Fault::kHang) return fault;
      const absl::MutexLock lock(&bucket_->mu_);
      while (!cancelled_ && faults == bucket_->faults_) bucket_->changed_.Wait(&bucket_->mu_);
      faults = bucket_->faults_;
    }
    return Fault::kHang;
  }

  absl::Status Try(Operation operation, std::string_view name, absl::FunctionRef<void()> effect) {
    const Fault fault = AwaitVerdict(operation, name);
    if (fault == Fault::kNone || fault == Fault::kLoseAnswer) effect();
    if (fault == Fault::kNone || fault == Fault::kEmptyListing) return absl::OkStatus();
    if (fault == Fault::kHang) return CancelledCall();
    const std::string text = absl::StrCat("injected fault at \"", Printable(name), "\"");
    if (fault == Fault::kNotFound) return absl::NotFoundError(text);
    if (fault == Fault::kDataLoss) return absl::DataLossError(text);
    if (fault == Fault::kFailedPrecondition) return absl::FailedPreconditionError(text);
    return fault == Fault::kDenied ? absl::PermissionDeniedError(text)
                                   : absl::UnavailableError(text);
  }

  MemoryBucket* const bucket_;
  const size_t piece_bytes_;
  std::atomic<bool> cancelled_ = false;
};

std::unique_ptr<ObjectStore> MemoryBucket::Open(size_t piece_bytes) {
  return std::make_unique<Store>(this, piece_bytes);
}

void MemoryBucket::SetFaults(Faults faults) {
  const absl::MutexLock lock(&mu_);
  faults_ = faults == nullptr ? nullptr : std::make_shared<const Faults>(std::move(faults));
  changed_.SignalAll();
}

std::map<std::string, std::string> MemoryBucket::Objects() const {
  const absl::MutexLock lock(&mu_);
  std::map<std::string, std::string> copy;
  for (const auto& [name, bytes] : objects_) copy.emplace(name, *bytes);
  return copy;
}

void MemoryBucket::Set(const std::string& name, std::string bytes) {
  const absl::MutexLock lock(&mu_);
  objects_[name] = std::make_shared<const std::string>(std::move(bytes));
}

void MemoryBucket::Erase(const std::string& name) {
  const absl::MutexLock lock(&mu_);
  objects_.erase(name);
}

uint64_t MemoryBucket::Count(Operation operation) const {
  const absl::MutexLock lock(&mu_);
  const auto it = counts_.find(operation);
  return it == counts_.end() ? 0 : it->second;
}

}  // namespace etcdd::objects
