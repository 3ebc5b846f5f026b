#include "server/backup/interop/receive_database.h"

#include <atomic>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/image.h"
#include "mvcc/backend/overlay.h"
#include "mvcc/bolt/file_view.h"
#include "server/backup/interop/etcd_members.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/images/receive_image.h"
#include "server/membership/cluster.h"
#include "server/membership/etcd_release.h"

namespace etcdd::backup {
namespace {

// What a member of etcd has sent, with the cluster's records as members of etcdd have them. A
// cluster of etcd that was restored from a backup of etcdd may hold kMigrationFinishedKey.
absl::StatusOr<std::unique_ptr<const mvcc::View>> WithOwnClusterRecords(
    std::unique_ptr<const mvcc::View> view) {
  ETCDD_ASSIGN_OR_RETURN(auto cluster, mvcc::ReadBucket(*view, mvcc::Bucket::kCluster));
  cluster.erase(std::string(membership::kMigrationFinishedKey));
  cluster.erase(std::string(membership::kReplacedEtcdKey));
  const auto version = cluster.find("clusterVersion");
  if (version != cluster.end() &&
      membership::ParseVersion(version->second) >= membership::kOwnLevel) {
    cluster.emplace(membership::kMetEtcdKey, "true");
  }
  return mvcc::WithBucket(std::move(view), mvcc::Bucket::kCluster, std::move(cluster));
}

// Takes an image as it is. A database of etcd goes to a file first, and becomes an image at Commit.
class StateSink final : public consensus::ImageSink {
 public:
  StateSink(server::InstallOptions options, const raft::Snapshot& snapshot)
      : options_(std::move(options)), fs_(*options_.fs), snapshot_(snapshot) {}

  ~StateSink() override {
    if (file_ == nullptr) return;
    file_.reset();
    // The next start removes what stays.
    if (absl::Status removed = fs_.RemoveFile(path_); !removed.ok()) {
      ETCDD_LOG(kWarn, "failed to remove a received database",
                {{"path", path_}, base::LogField(removed)});
    }
  }

  absl::Status Append(std::string_view piece) override {
    if (image_ != nullptr) return image_->Append(piece);
    if (file_ != nullptr) {
      ETCDD_RETURN_IF_ERROR(file_->WriteAt(bytes_, piece));
      bytes_ += piece.size();
      return server::CheckSpaceToReceive(options_, options_.snap_dir, bytes_);
    }
    begin_.append(piece);
    if (begin_.size() < mvcc::kImageMagic.size()) return absl::OkStatus();
    if (begin_.starts_with(mvcc::kImageMagic)) {
      image_ = server::ReceiveImage(options_, snapshot_.index);
    } else {
      static std::atomic<uint64_t> received = 0;  // tells the names apart
      path_ = base::JoinPath(options_.snap_dir, absl::StrCat("tmp-etcd.", snapshot_.index, ".",
                                                             received.fetch_add(1)));
      ETCDD_ASSIGN_OR_RETURN(file_, fs_.Open(path_, base::OpenMode::kTruncate));
    }
    return Append(std::exchange(begin_, {}));
  }

  absl::Status Commit() override {
    if (image_ != nullptr) return image_->Commit();
    if (file_ == nullptr) return absl::DataLossError("the received database is empty");
    ETCDD_ASSIGN_OR_RETURN(auto database, bolt::FileReader::Open(fs_, path_));
    std::unique_ptr<const mvcc::View> view =
        std::make_unique<bolt::FileView>(std::move(database), bolt::OwnBuckets::kHidden);
    ETCDD_ASSIGN_OR_RETURN(const bool may_have_old_members, MayHaveOldMembers(*view));
    if (may_have_old_members) {
      ETCDD_ASSIGN_OR_RETURN(const auto members, MembersOfSnapshot(snapshot_.data.view()));
      view = WithMembers(std::move(view), members);
    }
    ETCDD_ASSIGN_OR_RETURN(view, WithOwnClusterRecords(std::move(view)));
    mvcc::ImageReader image(std::move(view));
    const auto sink = server::ReceiveImage(options_, snapshot_.index);
    while (true) {
      ETCDD_ASSIGN_OR_RETURN(const std::string piece, image.Next());
      if (piece.empty()) return sink->Commit();
      ETCDD_RETURN_IF_ERROR(sink->Append(piece));
    }
  }

 private:
  const server::InstallOptions options_;
  base::FileSystem& fs_;
  const raft::Snapshot snapshot_;
  std::string begin_;  // until it tells which of the two comes
  std::unique_ptr<consensus::ImageSink> image_;
  std::string path_;
  std::unique_ptr<base::File> file_;
  uint64_t bytes_ = 0;
};

}  // namespace

std::unique_ptr<consensus::ImageSink> ReceiveState(server::InstallOptions options,
                                                   const raft::Snapshot& snapshot) {
  return std::make_unique<StateSink>(std::move(options), snapshot);
}

}  // namespace etcdd::backup
