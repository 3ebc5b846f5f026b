#include "server/backup/objects/directory_store.h"

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "server/backup/objects/messages.h"
#include "server/base/disk/error_number.h"
#include "server/base/disk/files.h"
#include "server/base/disk/mount_table.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/base/text/shell_word.h"

namespace etcdd::objects {
namespace {

constexpr size_t kFilePieceBytes = size_t{1} << 20;
// Ends a listing that follows a circle of symbolic links.
constexpr int kFolderDepthMax = 16;
constexpr int kCannotSyncErrors[] = {EINVAL, EBADF, ENOSYS, EOPNOTSUPP};

class DirectoryStore final : public ObjectStore {
 public:
  DirectoryStore(std::string path, std::shared_ptr<base::FileSystem> fs,
                 std::shared_ptr<const base::Clock> clock, std::unique_ptr<base::Random> random,
                 bool must_exist)
      : root_(std::move(path)),
        must_exist_(must_exist),
        unfinished_(base::JoinPath(root_, ".unfinished")),
        fs_(std::move(fs)),
        clock_(std::move(clock)),
        random_(std::move(random)) {}

  absl::Status Check(Access access) override {
    if (access == Access::kRead) return CheckPresent();
    ETCDD_ASSIGN_OR_RETURN(const auto probe, NewWriter("probe"));
    return probe->Append("probe");
  }

  absl::StatusOr<std::vector<ObjectInfo>> ListFirst(std::string_view prefix, std::string_view after,
                                                    size_t enough) override {
    ETCDD_RETURN_IF_ERROR(CheckPresent());
    Listing listing{.prefix = prefix, .after = after, .enough = enough, .found = {}, .last = {}};
    const auto names = fs_->List(root_);
    ETCDD_RETURN_IF_ERROR(Explain(names.status()));
    ETCDD_RETURN_IF_ERROR(Explain(Collect("", *names, 0, &listing)));
    ETCDD_RETURN_IF_ERROR(CheckPresent());
    std::sort(listing.found.begin(), listing.found.end(),
              [](const ObjectInfo& a, const ObjectInfo& b) { return a.name < b.name; });
    return std::move(listing.found);
  }

  absl::StatusOr<std::unique_ptr<ObjectReader>> NewReader(std::string_view name) override {
    return NewHeadReader(name, kFilePieceBytes);
  }

  absl::StatusOr<std::unique_ptr<ObjectReader>> NewHeadReader(std::string_view name,
                                                              size_t bytes) override {
    ETCDD_RETURN_IF_ERROR(CheckName(name));
    ETCDD_RETURN_IF_ERROR(CheckPresent());
    auto file = fs_->Open(base::JoinPath(root_, name), base::OpenMode::kRead);
    if (absl::IsNotFound(file.status())) {
      ETCDD_RETURN_IF_ERROR(CheckPresent());
      return absl::NotFoundError(absl::StrCat(Description(), " has no object ", Printable(name)));
    }
    ETCDD_RETURN_IF_ERROR(Explain(file.status()));
    const auto size = (*file)->Size();
    ETCDD_RETURN_IF_ERROR(Explain(size.status()));
    return std::make_unique<Reader>(this, *std::move(file), *size, std::max<size_t>(bytes, 1));
  }

  absl::StatusOr<std::unique_ptr<ObjectWriter>> NewWriter(std::string_view name) override {
    ETCDD_RETURN_IF_ERROR(CheckName(name));
    ETCDD_RETURN_IF_ERROR(Prepare());
    std::string temporary = NewTemporaryPath();
    auto file = fs_->Open(temporary, base::OpenMode::kTruncate);
    ETCDD_RETURN_IF_ERROR(Explain(file.status()));
    return std::make_unique<Writer>(this, *std::move(file), std::move(temporary),
                                    base::JoinPath(root_, name));
  }

  absl::Status Delete(std::string_view name) override {
    ETCDD_RETURN_IF_ERROR(CheckName(name));
    ETCDD_RETURN_IF_ERROR(CheckPresent());
    const std::string path = base::JoinPath(root_, name);
    absl::Status status = fs_->RemoveFile(path);
    // Also when it is absent: an earlier call may have failed before its sync.
    if (status.ok() || absl::IsNotFound(status)) status = SyncFolder(base::ParentOf(path));
    return absl::IsNotFound(status) ? CheckPresent() : Explain(status);
  }

  absl::Status RemoveAbandoned(absl::Duration age, NameFilter /*is_own*/) override {
    ETCDD_RETURN_IF_ERROR(Prepare());
    const auto names = fs_->List(unfinished_);
    ETCDD_RETURN_IF_ERROR(Explain(names.status()));
    for (const std::string& name : *names) {
      int64_t begun = 0;
      if (!absl::SimpleAtoi(name.substr(0, name.find('-')), &begun)) continue;
      if (clock_->Wall() - absl::FromUnixMillis(begun) < age) continue;
      const absl::Status removed = fs_->RemoveFile(base::JoinPath(unfinished_, name));
      if (!absl::IsNotFound(removed)) ETCDD_RETURN_IF_ERROR(Explain(removed));
    }
    return absl::OkStatus();
  }

  void Cancel() override { cancelled_ = true; }
  std::string Description() const override { return "file://" + Printable(root_); }

 private:
  struct Listing {
    std::string_view prefix;
    std::string_view after;
    size_t enough;
    std::vector<ObjectInfo> found;
    std::string last;  // the greatest name found
  };

  class Reader final : public ObjectReader {
   public:
    Reader(DirectoryStore* store, std::unique_ptr<base::File> file, uint64_t size,
           size_t first_piece_bytes)
        : store_(store),
          file_(std::move(file)),
          size_(size),
          first_piece_bytes_(first_piece_bytes) {}

    absl::StatusOr<std::string_view> Next() override {
      if (store_->cancelled_) return CancelledCall();
      const size_t bytes =
          std::min<uint64_t>(offset_ == 0 ? first_piece_bytes_ : kFilePieceBytes, size_ - offset_);
      ETCDD_RETURN_IF_ERROR(store_->Explain(file_->ReadAt(offset_, bytes, &piece_)));
      offset_ += piece_.size();
      return std::string_view(piece_);
    }

   private:
    DirectoryStore* const store_;
    const std::unique_ptr<base::File> file_;
    const uint64_t size_;
    const size_t first_piece_bytes_;
    uint64_t offset_ = 0;
    std::string piece_;
  };

  class Writer final : public ObjectWriter {
   public:
    Writer(DirectoryStore* store, std::unique_ptr<base::File> file, std::string temporary,
           std::string path)
        : store_(store),
          file_(std::move(file)),
          temporary_(std::move(temporary)),
          path_(std::move(path)) {}
    ~Writer() override {
      file_.reset();
      // What stays is for RemoveAbandoned.
      if (!renamed_) store_->fs_->RemoveFile(temporary_).IgnoreError();
    }

    absl::Status Append(std::string_view bytes) override {
      if (store_->cancelled_) return CancelledCall();
      if (status_.ok()) status_ = store_->Explain(Write(bytes));
      return status_;
    }

    absl::Status Commit() override {
      if (status_.ok()) status_ = store_->Explain(file_->Sync());
      if (status_.ok()) status_ = store_->CheckPresent();
      if (status_.ok()) status_ = store_->Explain(Publish());
      return std::exchange(status_, absl::FailedPreconditionError("the writer has ended"));
    }

   private:
    // Unsynced bytes count as memory of the process's group, and one long sync would hold up the
    // WAL on the same disk.
    static constexpr uint64_t kUnsyncedBytesMax = uint64_t{8} << 20;

    absl::Status Write(std::string_view bytes) {
      ETCDD_RETURN_IF_ERROR(file_->WriteAt(size_, bytes));
      size_ += bytes.size();
      if (size_ - synced_ < kUnsyncedBytesMax) return absl::OkStatus();
      synced_ = size_;
      return file_->Sync();
    }

    absl::Status Publish() {
      base::FileSystem& fs = *store_->fs_;
      ETCDD_RETURN_IF_ERROR(fs.CreateDirs(base::ParentOf(path_)));
      ETCDD_RETURN_IF_ERROR(fs.Rename(temporary_, path_));
      renamed_ = true;
      // All folders: another writer may have created one, and died before its sync.
      for (std::string path = path_; path != store_->root_;) {
        path = base::ParentOf(path);
        ETCDD_RETURN_IF_ERROR(store_->SyncFolder(path));
      }
      return absl::OkStatus();
    }

    DirectoryStore* const store_;
    std::unique_ptr<base::File> file_;
    const std::string temporary_;
    const std::string path_;
    uint64_t size_ = 0;
    uint64_t synced_ = 0;
    bool renamed_ = false;
    absl::Status status_;
  };

  // Gives an error of the file system the code that object_store.h promises.
  absl::Status Explain(const absl::Status& status) const {
    if (status.ok() || absl::IsCancelled(status)) return status;
    const std::string text = Printable({status.message().data(), status.message().size()});
    if (absl::IsPermissionDenied(status)) {
      return absl::PermissionDeniedError(
          absl::StrCat(text, "; the user of this process needs access to ", Printable(root_)));
    }
    if (!absl::IsDataLoss(status)) return absl::UnavailableError(text);
    return base::WithErrno(EIO, absl::DataLossError(text));
  }

  // Some network shares cannot sync a directory. Their server decides when a name is durable.
  absl::Status SyncFolder(const std::string& path) {
    absl::Status status = fs_->SyncDir(path);
    const auto is_cause = [&status](int error) { return base::HasErrno(status, error); };
    if (status.ok() || !std::ranges::any_of(kCannotSyncErrors, is_cause)) return status;
    if (!warned_of_sync_.exchange(true)) {
      ETCDD_LOG(kWarn,
                "the backup's file system cannot sync directories; if its server loses power, the "
                "newest files may be lost",
                {base::LogField(status)});
    }
    return absl::OkStatus();
  }

  // A copy of a store may lack `unfinished_`, and a bare mount point may hold a file.
  bool HasFolder(const std::vector<std::string>& names) {
    return std::ranges::any_of(names, [this](const std::string& name) {
      return name[0] != '.' && name != "lost+found" && fs_->List(base::JoinPath(root_, name)).ok();
    });
  }

  absl::Status CheckPresent() {
    if (cancelled_) return CancelledCall();
    if (fs_->Exists(unfinished_)) {
      marked_ = true;
      return absl::OkStatus();
    }
    const auto names = fs_->List(root_);
    if (!absl::IsNotFound(names.status())) ETCDD_RETURN_IF_ERROR(Explain(names.status()));
    if (marked_ || (must_exist_ && !(names.ok() && HasFolder(*names)))) {
      return absl::UnavailableError(absl::StrCat(
          "the directory ", Printable(root_),
          " was unmounted, removed or emptied; bring it back, or begin anew with: ", "mkdir -p ",
          base::ShellWord(unfinished_)));
    }
    if (names.ok() && !names->empty()) return absl::OkStatus();
    return absl::UnavailableError(absl::StrCat("the directory ", Printable(root_),
                                               names.ok() ? " is empty" : " does not exist",
                                               "; check the path, and that it is mounted"));
  }

  // Creates the store, unless this object has seen it.
  absl::Status Prepare() {
    if (marked_ || cancelled_) return CheckPresent();
    if (must_exist_) ETCDD_RETURN_IF_ERROR(CheckPresent());
    // A new archive beneath the mount point would be on the member's own disk.
    if (const auto missing = base::FindMissingMount(*fs_, root_);
        missing.has_value() && !fs_->Exists(unfinished_)) {
      return absl::UnavailableError(
          absl::StrCat("the directory ", Printable(root_), " has no archive, and ",
                       Printable(missing->point), " is in ", missing->listed_in,
                       " but is not mounted; mount it. If it is gone for good, remove that entry"));
    }
    std::string existing = unfinished_;
    while (existing != "/" && !fs_->Exists(existing)) existing = base::ParentOf(existing);
    ETCDD_RETURN_IF_ERROR(Explain(fs_->CreateDirs(unfinished_)));
    for (std::string path = unfinished_; path != existing;) {
      path = base::ParentOf(path);
      ETCDD_RETURN_IF_ERROR(Explain(SyncFolder(path)));
    }
    return CheckPresent();
  }

  std::string NewTemporaryPath() {
    const absl::MutexLock lock(&mu_);
    return absl::StrCat(unfinished_, "/", absl::ToUnixMillis(clock_->Wall()), "-",
                        absl::Hex(random_->Next()));
  }

  // `folder` is empty or ends with a slash, and has these entries, in the order of their bytes.
  absl::Status Collect(const std::string& folder, const std::vector<std::string>& entries,
                       int depth, Listing* listing) {
    if (depth > kFolderDepthMax) {
      return absl::UnavailableError(absl::StrCat("folders nest too deeply in ", root_));
    }
    for (const std::string& entry : entries) {
      if (cancelled_) return CancelledCall();
      const std::string name = folder + entry;
      if (entry[0] == '.' || name == "lost+found") continue;
      if (listing->found.size() >= listing->enough && name > listing->last) break;
      const std::string below = name + "/";
      const bool fits = name.starts_with(listing->prefix) && name > listing->after;
      const bool may_hold =
          (below.starts_with(listing->prefix) || listing->prefix.starts_with(below)) &&
          (below > listing->after || listing->after.starts_with(below));
      if (!fits && !may_hold) continue;
      const std::string path = base::JoinPath(root_, name);
      if (const auto inner = fs_->List(path); !absl::IsNotFound(inner.status())) {
        ETCDD_RETURN_IF_ERROR(inner.status());
        if (may_hold) ETCDD_RETURN_IF_ERROR(Collect(below, *inner, depth + 1, listing));
      } else if (fits) {
        const auto file = fs_->Open(path, base::OpenMode::kRead);
        if (absl::IsNotFound(file.status())) continue;
        ETCDD_RETURN_IF_ERROR(file.status());
        ETCDD_ASSIGN_OR_RETURN(const uint64_t size, (*file)->Size());
        listing->found.push_back({name, size});
        listing->last = std::max(listing->last, name);
      }
    }
    return absl::OkStatus();
  }

  const std::string root_;
  const bool must_exist_;
  const std::string unfinished_;
  const std::shared_ptr<base::FileSystem> fs_;
  const std::shared_ptr<const base::Clock> clock_;
  std::atomic<bool> marked_ = false;  // the folder `unfinished_` was seen
  std::atomic<bool> warned_of_sync_ = false;
  std::atomic<bool> cancelled_ = false;
  absl::Mutex mu_;
  const std::unique_ptr<base::Random> random_ ABSL_PT_GUARDED_BY(mu_);
};

}  // namespace

std::unique_ptr<ObjectStore> NewDirectoryStore(std::string path,
                                               std::shared_ptr<base::FileSystem> fs,
                                               std::shared_ptr<const base::Clock> clock,
                                               std::unique_ptr<base::Random> random,
                                               bool must_exist) {
  return std::make_unique<DirectoryStore>(std::move(path), std::move(fs), std::move(clock),
                                          std::move(random), must_exist);
}

}  // namespace etcdd::objects
