#include "mvcc/backend/image.h"

#include <algorithm>
#include <cstring>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/backend.h"
#include "server/base/check.h"
#include "server/base/coding.h"
#include "server/base/crc32c.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

constexpr size_t kHeaderBytes = 16;
constexpr size_t kHeadBytes = 12;
constexpr char kRecords = 'r';
constexpr char kEnd = 'e';
constexpr size_t kEndBytes = 13;

void AppendNumber(uint32_t value, std::string* out) {
  value = __builtin_bswap32(value);
  out->append(reinterpret_cast<const char*>(&value), sizeof value);
}

uint32_t ReadNumber(std::string_view in, size_t offset) {
  uint32_t value;
  std::memcpy(&value, in.data() + offset, sizeof value);
  return __builtin_bswap32(value);
}

std::string Header(FeatureLevel level) {
  std::string header(kImageMagic);
  AppendNumber(FormatVersion(level), &header);
  AppendNumber(base::Crc32c(0, header), &header);
  return header;
}

size_t RecordBytes(std::string_view key, std::string_view value) {
  return 1 + base::VarintSize(key.size()) + key.size() + base::VarintSize(value.size()) +
         value.size();
}

void AppendRecord(Bucket bucket, std::string_view key, std::string_view value, std::string* out) {
  out->push_back(static_cast<char>(bucket));
  base::AppendVarint(key.size(), out);
  out->append(key);
  base::AppendVarint(value.size(), out);
  out->append(value);
}

// Takes a length and as many bytes off the front.
std::optional<std::string_view> TakeBytes(std::string_view* in) {
  const std::optional<uint64_t> size = base::TakeVarint(in);
  if (!size || *size > in->size()) return std::nullopt;
  const std::string_view bytes = in->substr(0, static_cast<size_t>(*size));
  in->remove_prefix(bytes.size());
  return bytes;
}

absl::Status CheckEmpty(const Backend& backend) {
  const std::unique_ptr<View> view = backend.NewView();
  for (const Bucket bucket : ReplicatedBuckets()) {
    bool empty = true;
    ETCDD_RETURN_IF_ERROR(view->Scan(bucket, "", "",
                                     [&empty](std::string_view, std::string_view) {
                                       empty = false;
                                       return false;
                                     }));
    if (!empty) {
      return absl::FailedPreconditionError(
          absl::StrCat("a backend image goes into an empty backend only; bucket ",
                       std::string(BucketName(bucket)), " is not"));
    }
  }
  return absl::OkStatus();
}

}  // namespace

ImageReader::ImageReader(std::unique_ptr<const View> view) : view_(std::move(view)) {}

absl::StatusOr<std::string> ImageReader::Next() {
  ETCDD_RETURN_IF_ERROR(status_);
  if (frames_.empty()) {
    status_ = FillFrames();
    ETCDD_RETURN_IF_ERROR(status_);
  }
  if (sent_ == 0 && frames_.size() <= kImagePieceBytesMax) {
    return std::exchange(frames_, std::string());
  }
  std::string piece = frames_.substr(sent_, kImagePieceBytesMax);
  sent_ += piece.size();
  if (sent_ == frames_.size()) {
    std::exchange(frames_, std::string());  // gives back the memory of a large record
    sent_ = 0;
  }
  return piece;
}

absl::Status ImageReader::FillFrames() {
  if (ended_) return absl::OkStatus();
  if (!std::exchange(begun_, true)) {
    ETCDD_ASSIGN_OR_RETURN(const FeatureLevel level, ReadFeatureLevel(*view_));
    buckets_ = ReplicatedBuckets(level);
    frames_ = Header(level);
  }
  const uint64_t records_before = records_;
  ETCDD_RETURN_IF_ERROR(AppendRecords());
  if (records_ != records_before) return absl::OkStatus();
  BeginFrame(kEnd);
  base::AppendBigEndian64(records_, &frames_);
  AppendNumber(heads_crc_, &frames_);
  SealFrame();
  ended_ = true;
  return absl::OkStatus();
}

absl::Status ImageReader::AppendRecords() {
  bool any = false;
  bool full = false;
  absl::Status status;
  const auto visit = [&](std::string_view key, std::string_view value) {
    const size_t bytes = RecordBytes(key, value);
    if (bytes > kImageFrameBytesMax - kImagePieceBytesMax) {
      status = absl::ResourceExhaustedError(
          absl::StrCat("a record of ", bytes, " bytes is too large for a backend image"));
      return false;
    }
    if (any && frames_.size() + kHeadBytes + 1 + bytes > kImagePieceBytesMax) {
      full = true;
      return false;
    }
    if (!in_frame_) BeginFrame(kRecords);
    AppendRecord(buckets_[next_bucket_], key, value, &frames_);
    if (frames_.size() - frame_begin_ >= kImageFrameBytes) SealFrame();
    any = true;
    ++records_;
    next_key_.assign(key);
    next_key_.push_back('\0');  // the smallest key behind it
    return true;
  };
  while (next_bucket_ < buckets_.size()) {
    // A copy: `visit` moves next_key_ on while the scan runs.
    const std::string from = next_key_;
    ETCDD_RETURN_IF_ERROR(view_->Scan(buckets_[next_bucket_], from, "", visit));
    ETCDD_RETURN_IF_ERROR(status);
    if (full) break;
    ++next_bucket_;
    next_key_.clear();
  }
  if (in_frame_) SealFrame();
  return absl::OkStatus();
}

void ImageReader::BeginFrame(char kind) {
  in_frame_ = true;
  frame_begin_ = frames_.size();
  frames_.append(kHeadBytes, '\0');
  frames_.push_back(kind);
}

void ImageReader::SealFrame() {
  const std::string_view payload = std::string_view(frames_).substr(frame_begin_ + kHeadBytes);
  std::string head;
  AppendNumber(static_cast<uint32_t>(payload.size()), &head);
  AppendNumber(base::Crc32c(0, payload), &head);
  AppendNumber(base::Crc32c(0, head), &head);
  frames_.replace(frame_begin_, kHeadBytes, head);
  heads_crc_ = base::Crc32c(heads_crc_, head);
  in_frame_ = false;
}

absl::Status ImageParser::Append(std::string_view piece, OnRecord on_record) {
  ETCDD_RETURN_IF_ERROR(status_);
  while (!piece.empty()) {
    size_t taken = 0;
    if (begun_part_.empty()) {
      // Most frames lie whole in a piece and are read from there.
      status_ = TakeFirst(piece, on_record, &taken);
      ETCDD_RETURN_IF_ERROR(status_);
      piece.remove_prefix(taken);
      if (taken > 0) continue;
    }
    const size_t part = std::min(piece.size(), wanted_ - begun_part_.size());
    begun_part_.append(piece.substr(0, part));
    piece.remove_prefix(part);
    if (begun_part_.size() < wanted_) break;
    status_ = TakeFirst(begun_part_, on_record, &taken);
    ETCDD_RETURN_IF_ERROR(status_);
    if (taken > 0) begun_part_.clear();
  }
  return absl::OkStatus();
}

absl::Status ImageParser::Finish() const {
  ETCDD_RETURN_IF_ERROR(status_);
  if (!ended_) return Damaged("it was cut short");
  ETCDD_CHECK(begun_part_.empty());
  return absl::OkStatus();
}

absl::Status ImageParser::Damaged(std::string_view what) const {
  return absl::DataLossError(
      absl::StrCat("the backend image is damaged at byte ", offset_, ": ", std::string(what)));
}

absl::Status ImageParser::TakeFirst(std::string_view bytes, OnRecord on_record, size_t* taken) {
  *taken = 0;
  ETCDD_RETURN_IF_ERROR(begun_ ? TakeFrame(bytes, on_record, taken) : TakeHeader(bytes, taken));
  offset_ += *taken;
  return absl::OkStatus();
}

absl::Status ImageParser::TakeHeader(std::string_view bytes, size_t* taken) {
  wanted_ = kHeaderBytes;
  if (bytes.size() < wanted_) return absl::OkStatus();
  const std::string_view header = bytes.substr(0, kHeaderBytes);
  if (!header.starts_with(kImageMagic)) return Damaged("this is no backend image");
  if (base::Crc32c(0, header.substr(0, 12)) != ReadNumber(header, 12)) {
    return Damaged("checksum mismatch of the header");
  }
  const uint32_t version = ReadNumber(header, 8);
  if (version < FormatVersion(0) || version > FormatVersion(kFeatureLevelMax)) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the backend image has format version ", version, ", this version of etcdd knows up to ",
        FormatVersion(kFeatureLevelMax), "; run a newer etcdd"));
  }
  level_ = version - FormatVersion(0);
  begun_ = true;
  *taken = kHeaderBytes;
  return absl::OkStatus();
}

absl::Status ImageParser::TakeFrame(std::string_view bytes, OnRecord on_record, size_t* taken) {
  if (ended_) return Damaged("there is more behind its end");
  wanted_ = kHeadBytes;
  if (bytes.size() < wanted_) return absl::OkStatus();
  const std::string_view head = bytes.substr(0, kHeadBytes);
  if (base::Crc32c(0, head.substr(0, 8)) != ReadNumber(head, 8)) {
    return Damaged("checksum mismatch of a frame's head");
  }
  const size_t size = ReadNumber(head, 0);
  if (size < 2 || size > kImageFrameBytesMax) return Damaged("a frame has an impossible size");
  wanted_ = kHeadBytes + size;
  if (bytes.size() < wanted_) return absl::OkStatus();
  const std::string_view payload = bytes.substr(kHeadBytes, size);
  if (base::Crc32c(0, payload) != ReadNumber(head, 4)) {
    return Damaged("checksum mismatch of a frame");
  }
  if (payload[0] == kRecords) {
    ETCDD_RETURN_IF_ERROR(TakeRecords(payload.substr(1), on_record));
  } else if (payload[0] == kEnd) {
    ETCDD_RETURN_IF_ERROR(TakeEnd(payload));
  } else {
    return Damaged("a frame of unknown kind");
  }
  heads_crc_ = base::Crc32c(heads_crc_, head);
  *taken = wanted_;
  return absl::OkStatus();
}

absl::Status ImageParser::TakeRecords(std::string_view payload, OnRecord on_record) {
  while (!payload.empty()) {
    const int bucket = static_cast<uint8_t>(payload[0]);
    payload.remove_prefix(1);
    const std::optional<std::string_view> key = TakeBytes(&payload);
    if (!key) return Damaged("a record without its key");
    const std::optional<std::string_view> value = TakeBytes(&payload);
    if (!value) return Damaged("a record without its value");
    if (bucket != last_bucket_ && !IsReplicated(static_cast<Bucket>(bucket), level_)) {
      return Damaged("a record of an unknown bucket");
    }
    if (bucket < last_bucket_ || (bucket == last_bucket_ && *key <= last_key_)) {
      return Damaged("records out of order");
    }
    ETCDD_RETURN_IF_ERROR(on_record(static_cast<Bucket>(bucket), *key, *value));
    last_bucket_ = bucket;
    last_key_.assign(*key);
    ++records_;
  }
  return absl::OkStatus();
}

absl::Status ImageParser::TakeEnd(std::string_view payload) {
  if (payload.size() != kEndBytes) return Damaged("a malformed end");
  if (base::ReadBigEndian64(payload.data() + 1) != records_) {
    return Damaged(absl::StrCat("the end counts ",
                                base::ReadBigEndian64(payload.data() + 1), " records, there are ",
                                records_));
  }
  if (ReadNumber(payload, 9) != heads_crc_) return Damaged("checksum mismatch of the whole");
  ended_ = true;
  return absl::OkStatus();
}

absl::Status LoadImage(absl::FunctionRef<absl::StatusOr<std::string>()> next, Backend& into) {
  ETCDD_RETURN_IF_ERROR(CheckEmpty(into));
  const std::unique_ptr<Loader> loader = into.NewLoader();
  const auto on_record = [&loader](Bucket bucket, std::string_view key, std::string_view value) {
    return loader->Add(bucket, key, value);
  };
  ImageParser parser;
  while (true) {
    ETCDD_ASSIGN_OR_RETURN(const std::string piece, next());
    if (piece.empty()) break;
    ETCDD_RETURN_IF_ERROR(parser.Append(piece, on_record));
  }
  ETCDD_RETURN_IF_ERROR(parser.Finish());
  return loader->Finish();
}

}  // namespace etcdd::mvcc
