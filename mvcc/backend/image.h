#pragma once

// The image of a backend: all its records as one stream of bytes, for another member or a file.
//
//   header  "etcddimg", FormatVersion (4), CRC-32C of the 12 bytes before (4)
//   frame   head: payload length (4), CRC-32C of the payload (4), CRC-32C of the 8 bytes before (4)
//           payload: its kind (1), then
//             'r'  records, at least one: bucket (1, its id), key length
//                  (varint), key, value length (varint), value
//             'e'  the end: number of records (8), CRC-32C of the heads of all frames before (4)
//
// Numbers are big-endian. There are as many frames of records as it takes, then one end, then
// nothing. Records are strictly ascending by bucket and key. Equal backends give equal images,
// whatever kind of backend they are.
//
// So a flipped bit is found before what it is in is used, a lost or doubled frame by order, count
// or the last checksum, and a cut by the missing end.

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/buckets.h"
#include "mvcc/backend/view.h"

namespace etcdd::mvcc {

inline constexpr std::string_view kImageMagic = "etcddimg";
// A piece handed out by ImageReader.
inline constexpr size_t kImagePieceBytesMax = 1 << 20;
// A frame is closed when it has reached this: short enough that most lie whole in what a receiver
// reads from a socket at one time, and need not be put together there.
inline constexpr size_t kImageFrameBytes = 16 << 10;
// A record must fit into one frame, and both sides hold a frame in memory.
inline constexpr size_t kImageFrameBytesMax = 1 << 30;

// Reads an image from a view. Keeps one piece in memory, whatever the size of the store.
// Confined to one thread at a time; blocks on the disk.
class ImageReader {
 public:
  // The view's backend must outlive the object.
  explicit ImageReader(std::unique_ptr<const View> view);

  // The next piece, of 1 to kImagePieceBytesMax bytes; empty at the end. An error is final.
  // ResourceExhausted: a record is larger than kImageFrameBytesMax. Others: the view's.
  absl::StatusOr<std::string> Next();

 private:
  absl::Status FillFrames();
  absl::Status AppendRecords();
  void BeginFrame(char kind);
  void SealFrame();

  const std::unique_ptr<const View> view_;
  absl::Status status_;
  bool begun_ = false;
  bool ended_ = false;
  std::vector<Bucket> buckets_;  // once begun
  // Where the scan goes on: every record before this one was put into a frame.
  size_t next_bucket_ = 0;
  std::string next_key_;
  uint64_t records_ = 0;
  uint32_t heads_crc_ = 0;
  // The frames on their way out (one piece; more when a record is larger), and how much is gone.
  std::string frames_;
  size_t sent_ = 0;
  // The last of them while records are added to it.
  bool in_frame_ = false;
  size_t frame_begin_ = 0;
};

// Checks and takes apart an image as it arrives, in pieces of any size. Keeps at most one frame in
// memory. Confined to one thread at a time; does no I/O.
class ImageParser {
 public:
  // The views are valid during the call only. An error ends the parsing.
  using OnRecord = absl::FunctionRef<absl::Status(Bucket bucket, std::string_view key,
                                                  std::string_view value)>;

  // Calls `on_record` for each record that became whole. Records come only from frames whose
  // checksum is right, but an error may still follow: all is good when Finish says so. An error is
  // final. DataLoss: the image is damaged, the message says where. FailedPrecondition: the image is
  // in a later version of the format. Others: what on_record returned.
  absl::Status Append(std::string_view piece, OnRecord on_record);
  // All pieces were appended. DataLoss: the image was cut short.
  absl::Status Finish() const;

  uint64_t records() const { return records_; }

 private:
  // Take the header, or a frame, from the front of `bytes`. `*taken` 0: it is not whole there, it
  // needs wanted_ bytes or more.
  absl::Status TakeFirst(std::string_view bytes, OnRecord on_record, size_t* taken);
  absl::Status TakeHeader(std::string_view bytes, size_t* taken);
  absl::Status TakeFrame(std::string_view bytes, OnRecord on_record, size_t* taken);
  absl::Status TakeRecords(std::string_view payload, OnRecord on_record);
  absl::Status TakeEnd(std::string_view payload);
  absl::Status Damaged(std::string_view what) const;

  absl::Status status_;
  bool begun_ = false;
  bool ended_ = false;
  FeatureLevel level_ = 0;  // once begun
  // What has arrived of a header or frame that is not whole; wanted_ > its size.
  std::string begun_part_;
  size_t wanted_ = 0;
  // Where in the image the header or frame begins that comes next.
  uint64_t offset_ = 0;
  uint64_t records_ = 0;
  uint32_t heads_crc_ = 0;
  // The record before.
  int last_bucket_ = -1;
  std::string last_key_;
};

// Writes an image into an empty backend; does not flush. `next` gives
// the pieces and is empty at the end. Blocks; call it on a worker.
// FailedPrecondition: `into` is not empty, or see ImageParser::Append. DataLoss: the image is
// damaged. Others: what `next` or the backend said. After an error `into` holds a part of the
// image: throw it away.
absl::Status LoadImage(absl::FunctionRef<absl::StatusOr<std::string>()> next, Backend& into);

}  // namespace etcdd::mvcc
