#include "server/backup/archive/shipping/base_upload.h"

#include <string_view>
#include <utility>

#include "server/backup/archive/header.h"
#include "server/backup/archive/zstd_stream.h"
#include "server/base/disk/write_pacer.h"
#include "server/base/status_macros.h"

namespace etcdd::archive {
namespace {

// A step that hangs must not keep the view's disk space in use. The store's own retries take less.
constexpr absl::Duration kBaseStepTimeout = absl::Minutes(5);

// For a directory, which may be on the WAL's disk.
class PacedWriter final : public objects::ObjectWriter {
 public:
  explicit PacedWriter(std::unique_ptr<objects::ObjectWriter> writer)
      : writer_(std::move(writer)) {}

  absl::Status Append(std::string_view bytes) override {
    while (!bytes.empty()) {
      const std::string_view step = bytes.substr(0, base::WritePacer::kStepBytes);
      ETCDD_RETURN_IF_ERROR(writer_->Append(step));
      pacer_.Wait(step.size());
      bytes.remove_prefix(step.size());
    }
    return absl::OkStatus();
  }
  absl::Status Commit() override { return writer_->Commit(); }

 private:
  const std::unique_ptr<objects::ObjectWriter> writer_;
  base::WritePacer pacer_;
};

}  // namespace

struct BaseUpload::Reading {
  std::unique_ptr<backup::BackupStream> stream;
  std::string header;  // until the first piece takes it
  Compressor compressor;
};

BaseUpload::BaseUpload(const Context* context, WalArchiver* wal_archiver, uint32_t level, Done done)
    : context_(*context),
      done_(std::move(done)),
      reading_(std::make_shared<Reading>()),
      writer_(std::make_shared<std::unique_ptr<objects::ObjectWriter>>()) {
  file_.level = level;
  reading_->stream = context_.source->NewBackup();
  Watch();
  wal_archiver->WhenShipped(lifetime_.Guard([this](const absl::StatusOr<Tail>& tail) {
    if (!GoesOn(tail.status())) return;
    file_.kind = FileKind::kBase;
    file_.generation = tail->generation;
    file_.end = tail->position;
    file_.tag = context_.NewTag();
    Measure();
  }));
}

BaseUpload::~BaseUpload() {
  context_.loop->Cancel(watch_);
  DropView();
  // An unfinished writer removes its parts, and waits for the store to do so.
  context_.bulk->Post([writer = std::move(writer_)] {});
}

void BaseUpload::Measure() {
  context_.Run(
      context_.bulk, lifetime_, [reading = reading_] { return reading->stream->Measure(); },
      [this](const absl::StatusOr<bool>& measured) {
        if (!GoesOn(measured.status())) return;
        if (!*measured) return Measure();
        file_.bytes = reading_->stream->bytes() + backup::kSha256Bytes;
        reading_->header = EncodeHeader(file_, {});
        ReadPiece();
      });
}

void BaseUpload::ReadPiece() {
  context_.Run(
      context_.bulk, lifetime_,
      [reading = reading_]() -> absl::StatusOr<Piece> {
        ETCDD_ASSIGN_OR_RETURN(std::string bytes, reading->stream->Next());
        Piece piece{std::exchange(reading->header, {}), bytes.empty()};
        if (piece.is_last) bytes = reading->stream->Checksum();
        reading->compressor.Add(bytes, &piece.bytes);
        if (piece.is_last) reading->compressor.Finish(&piece.bytes);
        return piece;
      },
      [this](absl::StatusOr<Piece> piece) {
        if (GoesOn(piece.status())) StorePiece(*std::move(piece));
      });
}

void BaseUpload::StorePiece(Piece piece) {
  const bool is_last = piece.is_last;
  file_.stored_bytes += piece.bytes.size();
  if (is_last) DropView();
  context_.Run(
      context_.bulk, lifetime_,
      [store = context_.store, name = file_.Name(), writer = writer_,
       piece = std::move(piece)]() -> absl::Status {
        if (*writer == nullptr) {
          ETCDD_ASSIGN_OR_RETURN(*writer, store->NewWriter(name));
          if (store->Description().starts_with("file://")) {
            *writer = std::make_unique<PacedWriter>(std::move(*writer));
          }
        }
        ETCDD_RETURN_IF_ERROR((*writer)->Append(piece.bytes));
        return piece.is_last ? (*writer)->Commit() : absl::OkStatus();
      },
      [this, is_last](const absl::Status& status) {
        if (is_last && status.ok()) return std::exchange(done_, nullptr)(file_);
        if (GoesOn(status)) ReadPiece();
      });
}

void BaseUpload::Watch() {
  context_.loop->Cancel(watch_);
  watch_ = context_.loop->PostAfter(kBaseStepTimeout, [this] { DropView(); });
}

void BaseUpload::DropView() {
  if (reading_ != nullptr) context_.disposer->Post([reading = std::move(reading_)] {});
}

bool BaseUpload::GoesOn(const absl::Status& status) {
  if (status.ok() && reading_ != nullptr) {
    Watch();
    return true;
  }
  std::exchange(done_, nullptr)(
      status.ok() ? absl::DeadlineExceededError("the store took nothing for minutes") : status);
  return false;
}

}  // namespace etcdd::archive
