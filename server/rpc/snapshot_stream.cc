#include "server/rpc/snapshot_stream.h"

#include <algorithm>
#include <atomic>
#include <deque>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/backup/backup_stream.h"
#include "server/base/coding.h"
#include "server/base/log.h"
#include "server/base/metrics.h"
#include "server/base/stall_count.h"
#include "server/base/status_macros.h"
#include "server/member/admission/disk_guard.h"
#include "server/member/admission/read_admission.h"

namespace etcdd::rpc {
namespace {

using backup::BackupStream;

// MAINT-040.
constexpr size_t kBlobBytesMax = 32 << 10;
// Blobs that wait to be sent, beyond which no more are made.
constexpr size_t kWaitingBlobsMax = 32;

// Fields of SnapshotResponse.
constexpr uint32_t kRemainingBytesField = 2;
constexpr uint32_t kBlobField = 3;
constexpr uint32_t kVersionField = 4;

// What the slow reader made in one go.
struct Blobs {
  std::deque<base::Bytes> blobs;
  uint64_t total_bytes = 0;  // of the database
  bool last = false;         // the last blob is the checksum
};

absl::StatusOr<Blobs> ReadBlobs(BackupStream& source) {
  Blobs result;
  ETCDD_ASSIGN_OR_RETURN(const bool measured, source.Measure());
  if (!measured) return result;
  result.total_bytes = source.bytes();
  ETCDD_ASSIGN_OR_RETURN(const std::string piece, source.Next());
  for (size_t at = 0; at < piece.size(); at += kBlobBytesMax) {
    result.blobs.push_back(base::Bytes::Copy(std::string_view(piece).substr(at, kBlobBytesMax)));
  }
  result.last = piece.empty();
  if (result.last) result.blobs.push_back(base::Bytes::Copy(source.Checksum()));
  return result;
}

// One stream. It lives as long as something may still call it.
class SnapshotSession final : public std::enable_shared_from_this<SnapshotSession> {
 public:
  SnapshotSession(const SnapshotParts& parts, base::Histogram* seconds,
                  std::shared_ptr<AuthorizedStream> stream)
      : server_(parts.server),
        admission_(*parts.admission),
        reader_(parts.reader),
        clock_(parts.clock),
        seconds_(seconds),
        stream_(std::move(stream)) {}

  void Start() {
    auto self = shared_from_this();
    Stream::Events events;
    events.on_message = [self](std::string_view) { self->Begin(); };
    events.on_half_close = [] {};
    events.on_writable = [self] { self->SendOn(); };
    events.on_done = [self] { self->End(); };
    stream_->SetEvents(std::move(events));
  }

 private:
  void Begin() {
    if (begun_) return Finish(absl::InternalError("a second request on Snapshot"));
    begun_ = true;
    auto turn = [self = shared_from_this()](auto pass) { self->OnTurn(std::move(pass)); };
    auto owner = base::MemoryOwner::Share(stream_->context().memory_owner());
    place_ = admission_.backups().Add({server::kBackupBytes, std::move(turn), std::move(owner)});
    admission_.LetIn();
  }

  void OnTurn(absl::StatusOr<server::ReadAdmission::Permit> turn) {
    place_.reset();
    if (!turn.ok()) return Finish(turn.status());
    turn_.emplace(*std::move(turn));
    WatchClient();
    server_->apply_loop().WhenStored([weak = weak_from_this()](const absl::Status& stored) {
      if (const auto self = weak.lock()) self->OnStored(stored);
    });
  }

  void OnStored(const absl::Status& status) {
    if (done_ || !status.ok()) return Finish(status);
    began_at_ = clock_->Monotonic();
    version_ = server_->storage_version();
    backend_ = server_->store().backend().get();
    compacted_ = server_->store().finished_compact_revision();
    source_ = std::make_unique<BackupStream>(server_->store().backend());
    ReadOn();
  }

  void WatchClient() {
    server_->strand().PostAfter(absl::Seconds(1), [weak = weak_from_this()] {
      const auto self = weak.lock();
      if (self != nullptr && !self->done_) self->EndIfStalled();
    });
  }

  void EndIfStalled() {
    stall_.CountSecond(stream_->unsent_bytes());
    if (waiting_.empty()) stall_.Reset();
    if (stall_.seconds() > kBackupStallSecondsMax && admission_.backups().waiting() > 0) {
      EndStalled(kBackupStallSecondsMax,
                 absl::StrCat("other backups waited; this member has memory for ",
                              admission_.backups_bytes_max() / server::kBackupBytes, " at a time"));
    } else if (stall_.seconds() > kBackupPinSecondsMax &&
               GarbageBytes() > server_->disk_guard().pinned_bytes_max()) {
      EndStalled(kBackupPinSecondsMax, "it kept the database from removing its garbage");
    } else {
      WatchClient();
    }
    // At once, so that one who waits ends one backup only. The limit may have grown, too.
    admission_.LetIn();
  }

  // All garbage of the database, or 0 if this backup pins none of it.
  uint64_t GarbageBytes() const {
    const mvcc::Store& store = server_->store();
    const uint64_t bytes = backend_->SizeBytes();
    if (backend_ != store.backend().get()) return bytes;  // a snapshot has replaced it
    if (store.compact_revision() <= compacted_) return 0;
    return bytes - std::min(bytes, backend_->SizeInUseBytes());
  }

  void EndStalled(int seconds, const std::string& harm) {
    const absl::Status status = absl::ResourceExhaustedError(
        absl::StrCat("etcdserver: the backup was ended: its client took nothing for ", seconds,
                     " seconds while ", harm));
    ETCDD_LOG(kWarn, "ended a database snapshot that its client does not read",
              {base::LogField(status), {"remote", stream_->context().peer()}});
    Finish(status);
  }

  // The source moves to the reader's thread and back, so only one of the two ever has it.
  void ReadOn() {
    if (source_ == nullptr || done_ || last_read_ || waiting_.size() >= kWaitingBlobsMax) return;
    reader_->Post([self = shared_from_this(), source = std::move(source_)]() mutable {
      auto blobs = self->done_ ? Blobs() : ReadBlobs(*source);
      base::Strand& strand = self->server_->strand();
      strand.Post(
          [self = std::move(self), source = std::move(source), blobs = std::move(blobs)]() mutable {
            self->OnBlobs(std::move(source), std::move(blobs));
          });
    });
  }

  void OnBlobs(std::unique_ptr<BackupStream> source, absl::StatusOr<Blobs> blobs) {
    source_ = std::move(source);
    if (done_) return DropSource();
    if (!blobs.ok()) {
      ETCDD_LOG(kError, "failed to read the database for a backup",
                {base::LogField(blobs.status())});
      return Finish(absl::InternalError("etcdserver: the backup failed; the log says why"));
    }
    if (total_bytes_ == 0 && blobs->total_bytes > 0) {
      total_bytes_ = remaining_bytes_ = blobs->total_bytes;
      ETCDD_LOG(kInfo, "sending database snapshot to client",
                {{"total-bytes", total_bytes_}, {"storage-version", version_}});
    }
    for (base::Bytes& blob : blobs->blobs) waiting_.push_back(std::move(blob));
    last_read_ = blobs->last;
    SendOn();
  }

  void SendOn() {
    while (!done_ && !waiting_.empty() && stream_->writable()) {
      const base::Bytes blob = std::move(waiting_.front());
      waiting_.pop_front();
      const bool is_checksum = last_read_ && waiting_.empty();
      if (!is_checksum) remaining_bytes_ -= blob.size();
      std::string head;
      base::AppendVarintField(kRemainingBytesField, remaining_bytes_, &head);
      if (!version_.empty()) base::AppendBytesField(kVersionField, version_, &head);
      base::AppendVarint(base::BytesTag(kBlobField), &head);
      base::AppendVarint(blob.size(), &head);
      stream_->Send(std::move(head), blob);
      stall_.Reset();
      if (is_checksum) return Succeed();
    }
    ReadOn();
  }

  void Succeed() {
    const absl::Duration took = clock_->Monotonic() - began_at_;
    seconds_->Observe(absl::ToDoubleSeconds(took));
    ETCDD_LOG(kInfo, "successfully sent database snapshot to client",
              {{"total-bytes", total_bytes_},
               {"took", base::LogDuration(took)},
               {"storage-version", version_}});
    Finish(absl::OkStatus());
  }

  void Finish(absl::Status status) {
    if (done_) return;
    stream_->Finish(std::move(status));
    End();
  }

  void End() {
    if (done_.exchange(true)) return;
    waiting_.clear();
    DropSource();
    turn_.reset();
    if (place_) admission_.backups().Remove(*std::exchange(place_, std::nullopt));
  }

  // Its end may close a backend that was replaced meanwhile, which takes long. Once the server has
  // stopped there is no such thread any more, and nobody who would wait.
  void DropSource() {
    if (source_ == nullptr) return;
    if (server_->stopped()) return source_.reset();
    reader_->Post([source = std::move(source_)] {});
  }

  server::LocalMember* const server_;
  server::ReadAdmission& admission_;
  base::Executor* const reader_;
  const base::Clock* const clock_;
  base::Histogram* const seconds_;
  const std::shared_ptr<AuthorizedStream> stream_;
  bool begun_ = false;
  std::optional<base::MemoryQueue::Place> place_;  // while it waits for its turn
  std::optional<server::ReadAdmission::Permit> turn_;
  base::StallCount stall_;
  std::atomic<bool> done_ = false;  // set on the strand; the reader looks, to spare itself work
  absl::Duration began_at_;
  std::string version_;
  const mvcc::Backend* backend_ = nullptr;  // the source keeps it alive
  int64_t compacted_ = 0;                   // the source has no history before this revision
  std::unique_ptr<BackupStream> source_;  // null while the reader has it
  std::deque<base::Bytes> waiting_;
  bool last_read_ = false;  // everything is in waiting_ or sent
  uint64_t total_bytes_ = 0;
  uint64_t remaining_bytes_ = 0;
};

}  // namespace

void RegisterSnapshot(const SnapshotParts& parts, ServiceDispatcher* dispatcher) {
  base::Histogram* const seconds = &parts.server->metrics().registry.AddHistogram(
      "etcd_disk_backend_snapshot_duration_seconds", "Time in which a backup was sent to a client.",
      base::ExponentialBuckets(0.01, 2, 17));
  dispatcher->ServeStream("/etcdserverpb.Maintenance/Snapshot", [parts, seconds](auto stream) {
    std::make_shared<SnapshotSession>(parts, seconds, std::move(stream))->Start();
  });
}

}  // namespace etcdd::rpc
