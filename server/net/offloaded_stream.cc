#include "server/net/offloaded_stream.h"

#include <sys/epoll.h>

#include <algorithm>
#include <utility>

#include "server/base/check.h"
#include "server/net/limits.h"

namespace etcdd::net {
namespace {

// Bounds the number of pieces that wait.
constexpr size_t kPieceChargeMin = 256;

}  // namespace

size_t OffloadedStream::ChargeOf(const InputPiece& piece) {
  return std::max(piece.view().size(), kPieceChargeMin);
}

OffloadedStream::OffloadedStream(std::unique_ptr<ByteStream> stream, Owner* owner, bool of_peer,
                                 std::shared_ptr<ReadAhead> read_ahead)
    : of_peer_(of_peer),
      read_ahead_(std::move(read_ahead)),
      owner_(owner),
      stream_(std::move(stream)) {}

OffloadedStream::~OffloadedStream() { read_ahead_->fetch_sub(counts_.unread.load()); }

void OffloadedStream::WatchOn(EventLoop* loop, IoHandler* handler) {
  if (stream_->ready()) return loop->Watch(stream_->fd(), handler);
  stream_->Watch(loop, handler);
}

void OffloadedStream::Close() {
  for (OutputBuffer& output : output_) {
    if (stream_->Write(&output) != IoResult::kOk) break;
  }
  output_.clear();
  Leave();
  stream_.reset();
}

void OffloadedStream::Take(IoThread* thread) {
  ETCDD_CHECK(thread_ == nullptr && stream_->ready());
  thread_ = thread;
  // TLS may hold input that no event announces.
  readable_ = writable_ = true;
  WatchOn(&thread->loop, this);
  Queue();
}

void OffloadedStream::Write(OutputBuffer output) {
  if (write_failed_) {
    counts_.unwritten.fetch_sub(output.size());
    return;
  }
  if (accepted_bytes_ == 0) writable_ = true;
  accepted_bytes_ += output.size();
  output_bytes_ += output.size();
  // A thread that is behind catches up with fewer system calls.
  if (!output_.empty() && output_.back().size() + output.size() <= kWriteBytesMax) {
    output_.back().AppendAll(&output);
  } else {
    output_.push_back(std::move(output));
  }
  Queue();
}

void OffloadedStream::ShutdownWrite() {
  shutdown_wanted_ = accepted_bytes_ > 0;
  if (!shutdown_wanted_) stream_->ShutdownWrite();
}

void OffloadedStream::ResumeReading() {
  readable_ = true;
  Queue();
}

void OffloadedStream::GiveBack(uint64_t order) {
  ETCDD_CHECK(accepted_bytes_ == 0);
  Update update;
  update.given_back = order;
  Tell(std::move(update));  // leaves at the end of the turn
  Leave();
}

void OffloadedStream::Leave() {
  if (queue_ != nullptr) std::exchange(queue_, nullptr)->Remove(this);
  if (thread_ != nullptr) stream_->Unwatch(&std::exchange(thread_, nullptr)->loop, this);
}

void OffloadedStream::OnReady(uint32_t events) {
  if ((events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) hung_up_ = true;
  if ((events & (EPOLLOUT | EPOLLHUP | EPOLLERR)) != 0) writable_ = true;
  if ((events & (EPOLLIN | EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) readable_ = true;
  Queue();
}

void OffloadedStream::Queue() {
  if (queue_ != nullptr) return;
  const bool writes =
      writable_ && !write_failed_ && (accepted_bytes_ > 0 || stream_->holds_output());
  if (!writes && (!readable_ || ended_)) return;
  const bool is_long = writes && output_bytes_ > kShortReplyBytesMax;
  queue_ = of_peer_ ? &thread_->peers : is_long ? &thread_->long_work : &thread_->short_work;
  queue_->Add(this);
}

size_t OffloadedStream::WritePushes() {
  queue_ = nullptr;
  Update update;
  size_t bytes = WriteSome(&update);
  bytes += ReadSome(&update);
  if (!update.input.view().empty() || update.end != IoResult::kOk || update.writable ||
      update.write_failed) {
    Tell(std::move(update));
  }
  Queue();
  return bytes;
}

size_t OffloadedStream::WriteSome(Update* update) {
  if (!writable_ || write_failed_ || (accepted_bytes_ == 0 && !stream_->holds_output())) return 0;
  OutputBuffer nothing;
  OutputBuffer* const output = output_.empty() ? &nothing : &output_.front();
  const size_t before = output->size();
  const IoResult result = stream_->Write(output);
  const size_t written = before - output->size();
  output_bytes_ -= written;
  if (before > 0 && output->empty()) output_.pop_front();
  writable_ = result == IoResult::kOk;
  // TLS holds records that the kernel did not take.
  size_t left =
      std::min(accepted_bytes_, output_bytes_ + (writable_ ? 0 : stream_->output_bytes()));
  if (result != IoResult::kOk && result != IoResult::kWouldBlock) {
    // The other side may have answered before it closed, so reading goes on.
    update->write_failed = write_failed_ = readable_ = true;
    update->error = stream_->error_text();
    output_.clear();
    left = output_bytes_ = 0;
  }
  counts_.socket_full.store(!writable_ && left > 0);
  const size_t sent = std::exchange(accepted_bytes_, left) - left;
  if (sent == 0) return written;
  if (left == 0 && std::exchange(shutdown_wanted_, false)) stream_->ShutdownWrite();
  counts_.unwritten.fetch_sub(sent);
  // The owner also wants to know that a slow reader still reads.
  if (left <= kThreadedUnwrittenBytesMax / 2 || !writable_) {
    update->writable = counts_.writer_waits.exchange(false);
  }
  return written;
}

size_t OffloadedStream::ReadSome(Update* update) {
  if (!readable_ || ended_) return 0;
  readable_ = false;
  const bool crowded = read_ahead_->load() > kThreadedUnreadTotalBytesMax;
  const size_t unread_max = crowded ? 1 : kThreadedUnreadBytesMax;
  if (counts_.unread.load() >= unread_max) {
    counts_.reader_waits.store(true);
    if (counts_.unread.load() >= unread_max) return 0;
  }
  char* const buffer = thread_->receive_buffer.data();
  const size_t capacity = crowded ? kThreadedShortPieceBytes : kReceiveBufferBytes;
  size_t count = 0;
  const IoResult result = stream_->Read(buffer, capacity, &count);
  counts_.input_bytes.store(stream_->input_bytes());
  if (result == IoResult::kWouldBlock) return 0;
  readable_ = count == capacity || hung_up_ || stream_->has_pending();
  if (result != IoResult::kOk) {
    End(result, update);
  } else {
    update->input = InputPiece({buffer, count});
    counts_.unread.fetch_add(ChargeOf(update->input));
    read_ahead_->fetch_add(ChargeOf(update->input));
  }
  return count;
}

void OffloadedStream::End(IoResult result, Update* update) {
  update->end = result;
  update->error = stream_->error_text();
  ended_ = true;
}

void OffloadedStream::Tell(Update update) {
  thread_->news.Post([self = shared_from_this(), update = std::move(update)]() mutable {
    if (self->owner_ != nullptr) self->owner_->OnUpdate(std::move(update));
  });
}

}  // namespace etcdd::net
