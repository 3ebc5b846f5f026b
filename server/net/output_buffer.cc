#include "server/net/output_buffer.h"

#include <algorithm>
#include <utility>

#include "server/base/check.h"
#include "server/net/limits.h"

namespace etcdd::net {
namespace {

// The block keeps at most this much between uses.
constexpr size_t kKeptBlockBytesMax = 2 * kWriteBytesMax;
// Frames cut most long records in two. A copy of the shorter part would fetch it from main memory,
// which is the work of whoever encrypts or sends it.
constexpr size_t kSharedPartBytesMin = 256;

}  // namespace

void OutputBuffer::Append(std::string_view piece) {
  if (piece.empty()) return;
  if (segments_.size() == first_ || segments_.back().shared != nullptr) {
    Segment& segment = segments_.emplace_back();
    segment.offset = block_.size();
  }
  block_.append(piece);
  segments_.back().size += piece.size();
  size_ += piece.size();
}

void OutputBuffer::AppendShared(std::string_view piece, const PieceOwner& owner) {
  const bool of_long_record = owner.bytes.size() >= kSharedPieceBytesMin;
  if (piece.size() < (of_long_record ? kSharedPartBytesMin : kSharedPieceBytesMin)) {
    Append(piece);
    return;
  }
  Segment& segment = segments_.emplace_back();
  segment.shared = piece.data();
  segment.size = piece.size();
  segment.owner = owner;
  size_ += piece.size();
}

void OutputBuffer::AppendFront(OutputBuffer* from, size_t count) {
  ETCDD_CHECK(from != this && count <= from->size_);
  size_t left = count;
  for (size_t i = from->first_; left > 0; ++i) {
    Segment& segment = from->segments_[i];
    const size_t size = std::min(left, segment.size);
    left -= size;
    if (segment.shared == nullptr) {
      Append({from->block_.data() + segment.offset, size});
      continue;
    }
    Segment& taken = segments_.emplace_back();
    taken.shared = segment.shared;
    taken.size = size;
    if (size == segment.size) {
      taken.owner = std::move(segment.owner);
    } else {
      taken.owner = segment.owner;
    }
    size_ += size;
  }
  from->Consume(count);
}

int OutputBuffer::Vectors(iovec* out, int max) const {
  int count = 0;
  for (size_t i = first_; i < segments_.size() && count < max; ++i, ++count) {
    out[count].iov_base = const_cast<char*>(Data(segments_[i]));
    out[count].iov_len = segments_[i].size;
  }
  return count;
}

void OutputBuffer::Consume(size_t count) {
  ETCDD_CHECK(count <= size_);
  size_ -= count;
  written_ += count;
  while (count > 0) {
    Segment& segment = segments_[first_];
    if (count < segment.size) {
      if (segment.shared != nullptr) {
        segment.shared += count;
      } else {
        segment.offset += count;
      }
      segment.size -= count;
      break;
    }
    count -= segment.size;
    segment.owner = PieceOwner();
    ++first_;
  }
  if (size_ == 0) return Clear();
  // A buffer that is filled while it drains is never empty. The copy is shorter than what was
  // written since the last one.
  if (written_ <= std::max(size_, kWriteBytesMax)) return;
  OutputBuffer unwritten;
  unwritten.AppendAll(this);
  *this = std::move(unwritten);
}

void OutputBuffer::Clear() {
  segments_.clear();
  first_ = 0;
  size_ = 0;
  written_ = 0;
  block_.clear();
  if (block_.capacity() > kKeptBlockBytesMax) block_.shrink_to_fit();
}

std::string OutputBuffer::ToString() const {
  std::string result;
  for (size_t i = first_; i < segments_.size(); ++i) {
    result.append(Data(segments_[i]), segments_[i].size);
  }
  return result;
}

}  // namespace etcdd::net
