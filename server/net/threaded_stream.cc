#include "server/net/threaded_stream.h"

#include <sys/epoll.h>

#include <algorithm>
#include <atomic>
#include <string>
#include <utility>

#include "server/base/check.h"
#include "server/net/limits.h"
#include "server/net/receive_buffer.h"

namespace etcdd::net {
namespace {

// Counts::unread of all streams. Connections that wait for memory are not read, and what is read
// ahead for them must not grow with their number.
std::atomic<size_t> unread_of_all_streams{0};

// Instead of kThreadedUnwrittenBytesMax while replies are over their share.
constexpr size_t kCrowdedUnwrittenBytesMax = 64 << 10;

// What the two sides know of each other without a message. Each flag is set by the side that waits
// and taken by the one it waits for, after which the count is looked at again: nobody sleeps while
// there is room.
struct Counts {
  ~Counts() { unread_of_all_streams.fetch_sub(unread.load()); }

  std::atomic<size_t> unread{0};     // bytes received that the connection has not taken
  std::atomic<size_t> unwritten{0};  // bytes to send that the kernel has not taken
  std::atomic<bool> reader_waits{false};
  std::atomic<bool> writer_waits{false};
};

// What the socket's side has to tell.
struct News {
  std::string input;
  IoResult end = IoResult::kOk;  // else what Read says after the input
  bool ready = false;            // the handshake is over
  bool writable = false;
  std::string common_name;
  std::string error;
};

class ThreadedStream;

// Where news go; only the loop of the connection looks inside.
struct Mailbox {
  EventLoop* const loop;
  ThreadedStream* owner;  // null once it is gone
};

// The side of the socket. Confined to `loop`; tasks posted there keep it.
class AwayEnd final : public std::enable_shared_from_this<AwayEnd>, private IoHandler {
 public:
  AwayEnd(EventLoop* loop, std::unique_ptr<ByteStream> stream, std::shared_ptr<Mailbox> mailbox,
          std::shared_ptr<Counts> counts)
      : loop_(loop),
        mailbox_(std::move(mailbox)),
        counts_(std::move(counts)),
        stream_(std::move(stream)),
        told_ready_(stream_->ready()) {}

  void Start() { stream_->Watch(loop_, this); }

  void Write(OutputBuffer output) {
    if (stream_ == nullptr) return;
    accepted_ += output.size();
    if (output_.empty()) {
      std::swap(output_, output);
    } else {
      output_.AppendAll(&output);
    }
    Flush();
  }

  void ShutdownWrite() {
    if (stream_ == nullptr) return;
    if (accepted_ > 0) {
      shutdown_wanted_ = true;
    } else {
      stream_->ShutdownWrite();
    }
  }

  void Abandon(const std::string& reason) {
    if (stream_ != nullptr) stream_->AbandonHandshake(reason);
  }

  void Read() {
    if (stream_ == nullptr || ended_) return;
    // Of this thread: no stream needs it between two calls.
    static thread_local const ReceiveBuffer buffer;
    const bool crowded = unread_of_all_streams.load() > kThreadedUnreadTotalBytesMax;
    const size_t unread_max = crowded ? 1 : kThreadedUnreadBytesMax;
    if (counts_->unread.load() >= unread_max) {
      counts_->reader_waits.store(true);
      if (counts_->unread.load() >= unread_max) return;
    }
    const size_t capacity = crowded ? kThreadedShortPieceBytes : kReceiveBufferBytes;
    size_t count = 0;
    const IoResult result = stream_->Read(buffer.data(), capacity, &count);
    News news;
    if (!told_ready_ && stream_->ready()) {
      news.ready = told_ready_ = true;
      news.common_name = std::string(stream_->peer_common_name());
    }
    switch (result) {
      case IoResult::kOk:
        // Bytes behind a failed handshake are nobody's.
        if (told_ready_) news.input.assign(buffer.data(), count);
        counts_->unread.fetch_add(news.input.size());
        unread_of_all_streams.fetch_add(news.input.size());
        break;
      case IoResult::kWouldBlock:
        break;
      case IoResult::kClosed:
      case IoResult::kFailed:
        news.end = result;
        news.error = stream_->error_text();
        // After a refused handshake the client is given time to read why.
        ended_ = told_ready_ || result == IoResult::kClosed || std::exchange(refused_, true);
        break;
    }
    if (news.ready || news.end != IoResult::kOk || !news.input.empty()) Tell(std::move(news));
    const bool more = count == capacity || hung_up_ || stream_->has_pending();
    if (more && !ended_ && result != IoResult::kWouldBlock) {
      loop_->Post([self = shared_from_this()] { self->Read(); });
    }
  }

  void Close() {
    if (stream_ == nullptr) return;
    stream_->Unwatch(loop_, this);
    stream_.reset();
    output_.Clear();
  }

 private:
  void OnReady(uint32_t events) override {
    const auto self = shared_from_this();
    if ((events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) hung_up_ = true;
    if ((events & EPOLLOUT) != 0 && (!output_.empty() || stream_->holds_output())) Flush();
    if ((events & (EPOLLIN | EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) Read();
  }

  void Flush() {
    if (write_failed_) return;
    const IoResult result = stream_->Write(&output_);
    if (result != IoResult::kOk && result != IoResult::kWouldBlock) {
      write_failed_ = true;
      News news;
      news.end = IoResult::kFailed;
      news.error = stream_->error_text();
      return Tell(std::move(news));
    }
    // TLS holds records that the kernel did not take.
    const size_t left = std::min(accepted_, output_.size() + stream_->output_bytes());
    if (result == IoResult::kWouldBlock && left == accepted_) return;
    counts_->unwritten.fetch_sub(std::exchange(accepted_, left) - left);
    if (left == 0 && std::exchange(shutdown_wanted_, false)) stream_->ShutdownWrite();
    if (counts_->writer_waits.exchange(false)) {
      News news;
      news.writable = true;
      Tell(std::move(news));
    }
  }

  void Tell(News news);

  EventLoop* const loop_;
  const std::shared_ptr<Mailbox> mailbox_;
  const std::shared_ptr<Counts> counts_;
  std::unique_ptr<ByteStream> stream_;  // null once closed
  OutputBuffer output_;
  size_t accepted_ = 0;  // bytes given to Write and not all with the kernel yet
  bool told_ready_;
  bool hung_up_ = false;
  bool refused_ = false;  // the handshake has failed
  bool ended_ = false;    // nothing more to read
  bool write_failed_ = false;
  bool shutdown_wanted_ = false;
};

// The side of the connection.
class ThreadedStream final : public ByteStream {
 public:
  ThreadedStream(EventLoop* home, EventLoop* away, std::unique_ptr<ByteStream> stream,
                 const base::ClientMemory* memory)
      : away_loop_(away),
        memory_(memory),
        fd_(stream->fd()),
        ready_(stream->ready()),
        mailbox_(std::make_shared<Mailbox>(Mailbox{home, this})),
        counts_(std::make_shared<Counts>()),
        away_(std::make_shared<AwayEnd>(away, std::move(stream), mailbox_, counts_)) {}

  ~ThreadedStream() override {
    mailbox_->owner = nullptr;
    away_loop_->Post([away = std::move(away_)] { away->Close(); });
  }

  void Watch(EventLoop*, IoHandler* handler) override {
    handler_ = handler;
    away_loop_->Post([away = away_] { away->Start(); });
  }
  void Unwatch(EventLoop*, IoHandler*) override { handler_ = nullptr; }

  IoResult Read(char* into, size_t capacity, size_t* count) override {
    *count = input_.copy(into, capacity, taken_);
    if (*count > 0) {
      Took(*count);
      return IoResult::kOk;
    }
    const IoResult end = end_;
    // A refused client may still say something until it goes.
    if (!ready_) end_ = IoResult::kOk;
    return end == IoResult::kOk ? IoResult::kWouldBlock : end;
  }

  IoResult Write(OutputBuffer* output) override {
    if (end_ == IoResult::kFailed) return IoResult::kFailed;
    if (output->empty()) return IoResult::kOk;
    const bool crowded = memory_->HasTooMuchUnread();
    const size_t most = crowded ? kCrowdedUnwrittenBytesMax : kThreadedUnwrittenBytesMax;
    if (counts_->unwritten.load() >= most && holds_output()) return IoResult::kWouldBlock;
    OutputBuffer taken;
    if (crowded && output->size() > most) {
      taken.AppendFront(output, most);
      counts_->writer_waits.store(true);
    } else {
      std::swap(taken, *output);
    }
    counts_->unwritten.fetch_add(taken.size());
    away_loop_->Post(
        [away = away_, taken = std::move(taken)]() mutable { away->Write(std::move(taken)); });
    return output->empty() ? IoResult::kOk : IoResult::kWouldBlock;
  }

  void ShutdownWrite() override {
    away_loop_->Post([away = away_] { away->ShutdownWrite(); });
  }

  int fd() const override { return fd_; }
  bool has_pending() const override { return taken_ < input_.size() || end_ != IoResult::kOk; }
  // Whoever asks and hears yes is told when more of it has left.
  bool holds_output() const override {
    if (counts_->unwritten.load() == 0) return false;
    counts_->writer_waits.store(true);
    return counts_->unwritten.load() != 0;
  }
  size_t output_bytes() const override { return counts_->unwritten.load(); }
  bool ready() const override { return ready_; }
  std::string_view peer_common_name() const override { return common_name_; }
  std::string error_text() const override { return error_; }
  void AbandonHandshake(std::string_view reason) override {
    away_loop_->Post([away = away_, text = std::string(reason)] { away->Abandon(text); });
  }

  void OnNews(News news) {
    if (taken_ == input_.size()) {
      input_ = std::move(news.input);
      taken_ = 0;
    } else {
      input_.append(news.input);
    }
    if (news.end != IoResult::kOk) end_ = news.end;
    if (!news.error.empty()) error_ = std::move(news.error);
    if (news.ready) {
      ready_ = true;
      common_name_ = std::move(news.common_name);
    }
    if (handler_ == nullptr) return;
    handler_->OnReady(news.writable ? EPOLLOUT : EPOLLIN);
  }

 private:
  void Took(size_t count) {
    taken_ += count;
    unread_of_all_streams.fetch_sub(count);
    if (taken_ == input_.size()) {
      std::string().swap(input_);  // an idle connection holds none
      taken_ = 0;
    }
    if (counts_->unread.fetch_sub(count) - count > kThreadedUnreadBytesMax / 2) return;
    if (!counts_->reader_waits.exchange(false)) return;
    away_loop_->Post([away = away_] { away->Read(); });
  }

  EventLoop* const away_loop_;
  const base::ClientMemory* const memory_;
  const int fd_;
  bool ready_;
  const std::shared_ptr<Mailbox> mailbox_;
  const std::shared_ptr<Counts> counts_;
  std::shared_ptr<AwayEnd> away_;
  IoHandler* handler_ = nullptr;
  std::string input_;  // from taken_ on nobody has read it
  size_t taken_ = 0;
  IoResult end_ = IoResult::kOk;
  std::string common_name_;
  std::string error_;
};

void AwayEnd::Tell(News news) {
  mailbox_->loop->Post([mailbox = mailbox_, news = std::move(news)]() mutable {
    if (mailbox->owner != nullptr) mailbox->owner->OnNews(std::move(news));
  });
}

}  // namespace

std::unique_ptr<ByteStream> NewThreadedStream(EventLoop* home, EventLoop* away,
                                              std::unique_ptr<ByteStream> stream,
                                              const base::ClientMemory* memory) {
  return std::make_unique<ThreadedStream>(home, away, std::move(stream), memory);
}

}  // namespace etcdd::net
