#include "server/backup/objects/detached_store.h"

#include <atomic>
#include <type_traits>
#include <utility>

#include "server/backup/objects/messages.h"
#include "server/base/status_macros.h"
#include "server/os/detached.h"

namespace etcdd::objects {
namespace {

// A writer gathers so much for one call. More would reach a local disk as a burst.
constexpr size_t kGatheredBytesMax = size_t{256} << 10;
// A cancelled call that does not hang ends within this time, and so before the process does.
constexpr absl::Duration kCancelGrace = absl::Milliseconds(200);

// A reader or writer, with the store that must outlive it.
template <typename Stream>
struct OwnedStream {
  std::shared_ptr<ObjectStore> store;
  std::unique_ptr<Stream> stream;
};

class DetachedStore final : public ObjectStore {
  // Makes the call, also after Cancel().
  template <typename Call, typename Result = std::invoke_result_t<Call>>
  Result RunAnyway(Call call) {
    const os::DetachedCall<Result> running(std::move(call));
    Result result = running.AwaitWhile([this] { return !cancelled_; });
    if (cancelled_) running.Await(kCancelGrace);
    return result;
  }

  template <typename Call, typename Result = std::invoke_result_t<Call>>
  Result Run(Call call) {
    if (cancelled_) return CancelledCall();
    return RunAnyway(std::move(call));
  }

  // The destructor of a stream closes or removes a file, which may hang as well.
  template <typename Stream>
  void Close(std::shared_ptr<OwnedStream<Stream>> owned) {
    RunAnyway([owned = std::move(owned)]() mutable {
      owned.reset();
      return absl::OkStatus();
    }).IgnoreError();
  }

 public:
  explicit DetachedStore(std::unique_ptr<ObjectStore> store) : store_(std::move(store)) {}

  absl::Status Check(Access access) override {
    return Run([store = store_, access] { return store->Check(access); });
  }

  absl::StatusOr<std::vector<ObjectInfo>> ListFirst(std::string_view prefix, std::string_view after,
                                                    size_t enough) override {
    return Run([store = store_, begin = std::string(prefix), last = std::string(after), enough] {
      return store->ListFirst(begin, last, enough);
    });
  }

  absl::StatusOr<std::unique_ptr<ObjectReader>> NewReader(std::string_view name) override {
    ETCDD_ASSIGN_OR_RETURN(auto owned, Open(&ObjectStore::NewReader, name));
    return std::make_unique<Reader>(this, std::move(owned));
  }

  absl::StatusOr<std::unique_ptr<ObjectReader>> NewHeadReader(std::string_view name,
                                                              size_t bytes) override {
    ETCDD_ASSIGN_OR_RETURN(auto owned, Open(&ObjectStore::NewHeadReader, name, bytes));
    return std::make_unique<Reader>(this, std::move(owned));
  }

  absl::StatusOr<std::unique_ptr<ObjectWriter>> NewWriter(std::string_view name) override {
    ETCDD_ASSIGN_OR_RETURN(auto owned, Open(&ObjectStore::NewWriter, name));
    return std::make_unique<Writer>(this, std::move(owned));
  }

  absl::Status Delete(std::string_view name) override {
    return Run([store = store_, copy = std::string(name)] { return store->Delete(copy); });
  }

  absl::Status RemoveAbandoned(absl::Duration age, NameFilter is_own) override {
    return Run([store = store_, age, is_own] { return store->RemoveAbandoned(age, is_own); });
  }

  void Cancel() override {
    cancelled_ = true;
    store_->Cancel();
  }

  std::string Description() const override { return store_->Description(); }

 private:
  template <typename Stream, typename... More>
  absl::StatusOr<std::shared_ptr<OwnedStream<Stream>>> Open(
      absl::StatusOr<std::unique_ptr<Stream>> (ObjectStore::*make)(std::string_view, More...),
      std::string_view name, More... more) {
    auto owned = std::make_shared<OwnedStream<Stream>>();
    owned->store = store_;
    const absl::Status opened =
        Run([held = owned, make, copy = std::string(name), more...]() mutable -> absl::Status {
          const auto mine = std::move(held);
          ETCDD_ASSIGN_OR_RETURN(mine->stream, (*mine->store.*make)(copy, more...));
          return absl::OkStatus();
        });
    if (opened.ok()) return owned;
    if (cancelled_) Close(std::move(owned));
    return opened;
  }

  // Each call lets go of the stream before it returns, so that Close() is the one that destroys it.
  class Reader final : public ObjectReader {
   public:
    Reader(DetachedStore* store, std::shared_ptr<OwnedStream<ObjectReader>> owned)
        : store_(store), owned_(std::move(owned)) {}
    ~Reader() override { store_->Close(std::move(owned_)); }

    absl::StatusOr<std::string_view> Next() override {
      return store_->Run(
          [owned = owned_]() mutable { return std::exchange(owned, nullptr)->stream->Next(); });
    }

   private:
    DetachedStore* const store_;
    std::shared_ptr<OwnedStream<ObjectReader>> owned_;
  };

  class Writer final : public ObjectWriter {
   public:
    Writer(DetachedStore* store, std::shared_ptr<OwnedStream<ObjectWriter>> owned)
        : store_(store), owned_(std::move(owned)) {}
    ~Writer() override { store_->Close(std::move(owned_)); }

    absl::Status Append(std::string_view bytes) override {
      if (store_->cancelled_) return CancelledCall();
      while (status_.ok() && !bytes.empty()) {
        const std::string_view piece = bytes.substr(0, kGatheredBytesMax - gathered_.size());
        gathered_.reserve(kGatheredBytesMax);
        gathered_.append(piece);
        bytes.remove_prefix(piece.size());
        if (gathered_.size() == kGatheredBytesMax) status_ = HandOver(/*commit=*/false);
      }
      return status_;
    }

    absl::Status Commit() override { return status_.ok() ? HandOver(/*commit=*/true) : status_; }

   private:
    absl::Status HandOver(bool commit) {
      return store_->Run(
          [owned = owned_, bytes = std::exchange(gathered_, {}), commit]() mutable -> absl::Status {
            const auto mine = std::move(owned);
            ETCDD_RETURN_IF_ERROR(mine->stream->Append(bytes));
            return commit ? mine->stream->Commit() : absl::OkStatus();
          });
    }

    DetachedStore* const store_;
    std::shared_ptr<OwnedStream<ObjectWriter>> owned_;
    std::string gathered_;
    absl::Status status_;
  };

  const std::shared_ptr<ObjectStore> store_;  // shared with calls that hang
  std::atomic<bool> cancelled_ = false;
};

}  // namespace

std::unique_ptr<ObjectStore> NewDetachedStore(std::unique_ptr<ObjectStore> store) {
  return std::make_unique<DetachedStore>(std::move(store));
}

}  // namespace etcdd::objects
