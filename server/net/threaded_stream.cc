#include "server/net/threaded_stream.h"

#include <sys/epoll.h>

#include <algorithm>
#include <list>
#include <string>
#include <utility>

#include "server/base/check.h"
#include "server/net/limits.h"
#include "server/net/timer_queue.h"

namespace etcdd::net {
namespace {

// Instead of kThreadedUnwrittenBytesMax while replies are over their share.
constexpr size_t kCrowdedUnwrittenBytesMax = 64 << 10;

class ThreadedStream final : public ByteStream, private OffloadedStream::Owner {
 public:
  ThreadedStream(const StreamGroup& group, std::unique_ptr<ByteStream> stream)
      : threads_(group.threads),
        memory_(group.memory),
        fd_(stream->fd()),
        offloaded_(std::make_shared<OffloadedStream>(std::move(stream), static_cast<Owner*>(this),
                                                     group.peers, group.read_ahead)),
        quiet_timer_([this] { OnQuietTimer(); }) {}

  ~ThreadedStream() override {
    offloaded_->Disown();
    if (at_home()) {
      offloaded_->Close();
    } else {
      --thread_->streams;
      thread_->orders.Post([offloaded = std::move(offloaded_)] { offloaded->Close(); });
    }
  }

  void Watch(EventLoop* loop, IoHandler* handler) override {
    ETCDD_CHECK(loop == &threads_->home() && at_home());
    handler_ = handler;
    offloaded_->WatchOn(loop, handler);
  }
  void Unwatch(EventLoop* loop, IoHandler* handler) override {
    handler_ = nullptr;
    quiet_timer_.Cancel();
    if (at_home()) own().Unwatch(loop, handler);
  }

  IoResult Read(char* into, size_t capacity, size_t* count) override {
    *count = 0;
    if (!input_.empty()) {
      *count = input_.front().view().copy(into, capacity, taken_);
      taken_ += *count;
      if (taken_ == input_.front().view().size()) TakePiece();
      CountCall(*count);
      return IoResult::kOk;
    }
    if (end_ != IoResult::kOk) return end_;
    if (!at_home()) return IoResult::kWouldBlock;
    unannounced_ = false;
    const IoResult result = own().Read(into, capacity, count);
    if (result == IoResult::kOk) CountCall(*count);
    return result;
  }

  IoResult ReadView(char* scratch, size_t capacity, std::string_view* bytes) override {
    if (input_.empty() || taken_ > 0 || input_.front().view().size() > capacity) {
      return ByteStream::ReadView(scratch, capacity, bytes);
    }
    *bytes = threads_->Keep(TakePiece());
    CountCall(bytes->size());
    return IoResult::kOk;
  }

  IoResult Write(OutputBuffer* output) override {
    if (write_failed_) return IoResult::kFailed;
    awaits_space_ = false;
    if (!output->empty()) CountCall(output->size());
    if (at_home()) {
      const IoResult result = own().Write(output);
      awaits_space_ = result == IoResult::kWouldBlock;
      return result;
    }
    const bool crowded = memory_ != nullptr && memory_->HasTooMuchUnread();
    const size_t most = crowded ? kCrowdedUnwrittenBytesMax : kThreadedUnwrittenBytesMax;
    while (HasRoom(most)) {
      if (output->empty()) return IoResult::kOk;
      HandOver(output, most);
    }
    return IoResult::kWouldBlock;
  }

  void ShutdownWrite() override {
    if (at_home()) return own().ShutdownWrite();
    Order([](OffloadedStream& offloaded) { offloaded.ShutdownWrite(); });
  }

  int fd() const override { return fd_; }
  bool has_pending() const override {
    if (!input_.empty() || end_ != IoResult::kOk) return true;
    return at_home() && (unannounced_ || own().has_pending());
  }
  // Whoever hears yes is told when more of it has left.
  bool holds_output() const override {
    if (at_home()) return own().holds_output();
    if (counts().unwritten.load() == 0) return false;
    counts().writer_waits.store(true);
    return counts().unwritten.load() != 0;
  }
  size_t output_bytes() const override {
    return at_home() ? own().output_bytes() : counts().unwritten.load();
  }
  size_t input_bytes() const override {
    return at_home() ? own().input_bytes() : counts().input_bytes.load();
  }
  bool ready() const override { return !at_home() || own().ready(); }
  bool encrypted() const override { return at_home() ? own().encrypted() : encrypted_; }
  std::string_view peer_common_name() const override {
    return at_home() ? own().peer_common_name() : common_name_;
  }
  std::string error_text() const override {
    return at_home() && error_.empty() ? own().error_text() : error_;
  }
  void OnHandshakeProgress(absl::AnyInvocable<void()> callback) override {
    if (at_home()) own().OnHandshakeProgress(std::move(callback));
  }
  void AbandonHandshake(std::string_view reason) override {
    if (at_home()) own().AbandonHandshake(reason);
  }

 private:
  bool at_home() const { return thread_ == nullptr; }
  ByteStream& own() const { return offloaded_->stream(); }
  OffloadedStream::Counts& counts() const { return offloaded_->counts(); }

  void CountCall(size_t bytes) {
    if (!threads_->CountCall(bytes)) return;
    was_busy_ = true;
    if (!at_home() || handler_ == nullptr || !own().ready()) return;
    // The owner waits for an event that only the home loop would bring.
    if (awaits_space_ || own().holds_output()) return;
    own().Unwatch(&threads_->home(), handler_);
    encrypted_ = own().encrypted();
    common_name_ = own().peer_common_name();
    thread_ = threads_->Lend();
    PostTake();
  }

  void PostTake() {
    recalled_ = false;
    thread_->orders.Post([offloaded = offloaded_, thread = thread_] { offloaded->Take(thread); });
    AwaitQuiet();
  }

  // An order behind a recall lends the stream again, so that nothing waits for its way back.
  template <typename Call>
  void Order(Call call) {
    if (recalled_) PostTake();
    thread_->orders.Post(
        [offloaded = offloaded_, call = std::move(call)]() mutable { call(*offloaded); });
  }

  // Whoever hears no is told when there may be.
  bool HasRoom(size_t most) const {
    const auto look = [&] { return counts().unwritten.load() < most && !counts().socket_full; };
    if (look()) return true;
    counts().writer_waits.store(true);
    return look();
  }

  void HandOver(OutputBuffer* output, size_t most) {
    OutputBuffer taken;
    if (output->size() > kOutputCopiedBytesMax && output->size() <= most) {
      std::swap(taken, *output);
    } else {
      taken.AppendFront(output, std::min({output->size(), most, kWriteBytesMax}));
    }
    counts().unwritten.fetch_add(taken.size());
    Order([taken = std::move(taken)](OffloadedStream& offloaded) mutable {
      offloaded.Write(std::move(taken));
    });
  }

  InputPiece TakePiece() {
    InputPiece piece = std::move(input_.front());
    input_.pop_front();
    taken_ = 0;
    const size_t charge = OffloadedStream::ChargeOf(piece);
    offloaded_->read_ahead().fetch_sub(charge);
    const bool has_room = counts().unread.fetch_sub(charge) - charge <= kThreadedUnreadBytesMax / 2;
    // Whoever has the stream after a recall reads without being told.
    if (has_room && counts().reader_waits.exchange(false) && !at_home() && !recalled_) {
      Order([](OffloadedStream& offloaded) { offloaded.ResumeReading(); });
    }
    return piece;
  }

  void AwaitQuiet() {
    if (recalled_ || quiet_timer_.scheduled()) return;
    EventLoop& home = threads_->home();
    quiet_timer_.Schedule(&home.timers(), home.now() + kLoanQuietTime);
  }

  void OnQuietTimer() {
    if (std::exchange(was_busy_, false)) return AwaitQuiet();
    if (holds_output()) return;  // news of it start the timer again
    recalled_ = true;
    thread_->orders.Post(
        [offloaded = offloaded_, order = ++recalls_] { offloaded->GiveBack(order); });
  }

  void OnUpdate(OffloadedStream::Update update) override {
    if (!update.input.view().empty()) input_.push_back(std::move(update.input));
    if (handler_ == nullptr) return;
    uint32_t events = update.writable || update.write_failed ? uint32_t{EPOLLOUT} : 0;
    if (update.end != IoResult::kOk) {
      end_ = update.end;
      events |= EPOLLRDHUP;
    }
    if (!update.error.empty()) error_ = std::move(update.error);
    write_failed_ |= update.write_failed;
    if (recalled_ && update.given_back == recalls_) {
      ComeHome();
    } else {
      AwaitQuiet();
    }
    if (has_pending()) events |= EPOLLIN;
    if (events != 0) handler_->OnReady(events);  // may destroy this
  }

  void ComeHome() {
    --std::exchange(thread_, nullptr)->streams;
    recalled_ = false;
    unannounced_ = true;
    offloaded_->WatchOn(&threads_->home(), handler_);
  }

  IoThreads* const threads_;
  const base::ClientMemory* const memory_;
  const int fd_;
  std::shared_ptr<OffloadedStream> offloaded_;  // orders and news on their way keep it as well
  IoHandler* handler_ = nullptr;

  IoThread* thread_ = nullptr;  // null: the stream is at home
  bool awaits_space_ = false;   // the last Write, at home, said kWouldBlock
  bool was_busy_ = false;       // since the timer last fired
  bool recalled_ = false;       // the last order was GiveBack
  uint64_t recalls_ = 0;
  Timer quiet_timer_;

  // What is known of a stream that is lent. Its input and its end stay when it comes home.
  bool encrypted_ = false;
  std::string common_name_;
  std::list<InputPiece> input_;
  size_t taken_ = 0;  // of the first piece
  IoResult end_ = IoResult::kOk;
  bool write_failed_ = false;
  std::string error_;
  bool unannounced_ = false;  // it came home, and was not read since
};

}  // namespace

std::unique_ptr<ByteStream> NewThreadedStream(const StreamGroup& group,
                                              std::unique_ptr<ByteStream> stream) {
  if (group.threads == nullptr) return stream;
  return std::make_unique<ThreadedStream>(group, std::move(stream));
}

}  // namespace etcdd::net
