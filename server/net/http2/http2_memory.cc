// What a connection and its requests may hold open (connection_memory.h).

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <string>

#include "server/net/http2/http2_session.h"

namespace etcdd::net {
namespace {

// A slot in the table of streams, which keeps its size when they end.
constexpr size_t kBytesPerStreamSlot = 17;
// A client that reads gets its refusals long before there are so many.
constexpr size_t kUnreadRefusalsMax = 256;
// Most reads are this small. The memory for open calls limits their number.
constexpr size_t kTinyRequestBytesMax = 256;

}  // namespace

size_t Http2Session::OpenBytes(RequestKind kind, const RequestHead& head) {
  if (kind == RequestKind::kPage) {
    return kPageBytes + head.memory_bytes() + kPageHeadCopies * head.list_bytes();
  }
  return (kind == RequestKind::kCall ? kCallBytes : kStreamBytes) + head.memory_bytes();
}

bool Http2Session::FitsReserve(RequestKind kind, const RequestHead& head) const {
  const size_t bytes = OpenBytes(kind, head);
  if (kind == RequestKind::kStream && !head.path().ends_with("/LeaseKeepAlive") &&
      !head.path().ends_with("Maintenance/Snapshot")) {
    return false;
  }
  // All calls count, so that a client that has filled the room with them gets none of the reserve.
  const bool call = kind == RequestKind::kCall;
  const size_t open = call ? unary_open_ : reserve_streams_;
  if (open == 0 && bytes <= kShortHeadBytesMax) return true;
  if (!open_memory_->HasReserve(bytes)) return false;
  const bool is_short = head.list_bytes() <= kShortHeadBytesMax;
  // At a metrics URL every connection is a newcomer.
  if (kind == RequestKind::kPage && open_memory_->is_newcomer()) {
    return (is_short && open < kReserveStreamsMax) || ConnectionMemory::TakesNewcomers(*memory_);
  }
  return is_short && open < (call ? kReserveCallsMax : kReserveStreamsMax);
}

bool Http2Session::LacksMemoryFor(size_t request_bytes) const {
  if (held_bytes_ > kHeldBytesMax) return true;
  const int64_t unanswered = memory_->unanswered.bytes();
  // At twice the window, the connections with few requests would wait too.
  if (host_->reads_for_keepalives()) {
    return request_bytes > kTinyRequestBytesMax && unanswered > memory_->RequestWindow() * 3 / 2;
  }
  // One read may bring many long requests if they are compressed.
  return request_bytes > kPooledStringBytesMax && unanswered > 4 * memory_->RequestWindow();
}

void Http2Session::RefuseRequest(int32_t id, bool end_stream, RequestKind kind) {
  closed_.Add(id, end_stream);
  const absl::Status why = memory_->Refuse();
  // Refusals take memory, too.
  refusals_ = output_blocked_ ? refusals_ + 1 : 0;
  if (refusals_ > kUnreadRefusalsMax && memory_->NeedsReplies(owner())) return Fail();
  if (kind != RequestKind::kPage) return WriteTrailersOnly(id, end_stream, "200", why, false);
  header_block_.clear();
  encoder_.AppendPage("503", {{"content-type", "text/plain; charset=utf-8"}}, &header_block_);
  WriteHeaderBlock(id, NGHTTP2_FLAG_NONE, header_block_);
  std::string text(why.message());
  if (std::min(send_window_, initial_window_) < static_cast<int64_t>(text.size())) text.clear();
  send_window_ -= static_cast<int64_t>(text.size());
  WriteFrame(NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, id, text);
  if (!end_stream) WriteReset(id, NGHTTP2_NO_ERROR);
  BoundOutput();
}

bool Http2Session::CountBlockedOutput() {
  const size_t bytes = output_blocked_ && pending_ != nullptr ? pending_->size() : 0;
  return !blocked_output_.Set(bytes) || open_memory_->MayKeepOutput(bytes);
}

void Http2Session::CountBuffers() {
  kept_input_bytes_.Set(kept_input_.size());
  const size_t head = block_.size() + reader_.partial_bytes();
  // Tables close no connection: HPACK bounds the one, and the other grows with admitted streams.
  if (!memory_->HasRoom(owner(), 0)) decoder_.ForgetBlocks();
  tables_.Set(decoder_.memory_bytes() + streams_.capacity() * kBytesPerStreamSlot);
  const bool head_fits = !arriving_head_.Set(head) || open_memory_->MayKeepHead(head);
  const bool output_fits = CountBlockedOutput();
  if ((head_fits && output_fits) || deaf_) return;
  // One request cannot be refused alone: its header block may have moved the table.
  SayWhyClosed(memory_->Refuse());
  if (output_blocked_) Fail();
  std::string().swap(block_);
  arriving_head_.Set(reader_.partial_bytes());
}

void Http2Session::SayWhyClosed(const absl::Status& why) {
  if (deaf_) return;
  deaf_ = closing_ = true;
  WriteGoaway(last_stream_, NGHTTP2_ENHANCE_YOUR_CALM, std::string(why.message()));
}

}  // namespace etcdd::net
