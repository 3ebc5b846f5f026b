#pragma once

// Threads that deal with sockets and TLS for a loop while it has much of that to do
// (docs/adr/0008). Each is an event loop of its own. Streams are lent to them one by one
// (threaded_stream.h); what clients and peers ask is still answered on the loop alone.
//
// Confined to that loop, the home loop, or to its thread while it does not run.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <thread>
#include <vector>

#include "server/base/strand.h"
#include "server/net/event_loop.h"
#include "server/net/limits.h"
#include "server/net/push_queue.h"
#include "server/net/receive_buffer.h"

namespace etcdd::net {

// Tasks of one loop for another. All of a turn cross together, in order, with one wake-up.
class TaskBatch final : private TurnHook {
 public:
  // Confined to `from`. Both outlive it.
  TaskBatch(EventLoop* from, EventLoop* to) : from_(from), to_(to) {}
  ~TaskBatch() { from_->Forget(this); }
  TaskBatch(const TaskBatch&) = delete;
  TaskBatch& operator=(const TaskBatch&) = delete;

  void Post(base::Task task);
  // Does not wait for the end of the turn.
  void Send();

 private:
  void OnTurn() override { Send(); }

  EventLoop* const from_;
  EventLoop* const to_;
  std::vector<base::Task> tasks_;
};

// Received bytes on their way to the home loop. They may hold a password, so freed memory keeps
// nothing of them.
class InputPiece {
 public:
  InputPiece() = default;
  explicit InputPiece(std::string_view bytes) : bytes_(bytes.begin(), bytes.end()) {}
  InputPiece(InputPiece&&) = default;
  InputPiece& operator=(InputPiece&& other) noexcept {
    bytes_.swap(other.bytes_);
    return *this;
  }
  ~InputPiece();

  std::string_view view() const { return {bytes_.data(), bytes_.size()}; }

 private:
  std::vector<char> bytes_;
};

struct IoThread {
  explicit IoThread(EventLoop* home)
      : loop(&home->clock()), orders(home, &loop), news(&loop, home) {}

  EventLoop loop;
  std::thread thread;

  // Confined to the home loop.
  TaskBatch orders;
  size_t streams = 0;

  // Confined to `loop`. Each queue has a bounded time in every turn, so heartbeats and short
  // replies wait for a few steps of the long work, however much there is of it.
  TaskBatch news;
  PushQueue peers{&loop};
  PushQueue short_work{&loop};
  PushQueue long_work{&loop};
  ReceiveBuffer receive_buffer;
};

class IoThreads final : private TurnHook {
 public:
  // `home` outlives them.
  IoThreads(EventLoop* home, int count, size_t busy_turn_bytes = kBusyTurnBytes);
  // Ends the threads after what they were told. Streams go before.
  ~IoThreads();
  IoThreads(const IoThreads&) = delete;
  IoThreads& operator=(const IoThreads&) = delete;

  // How many are worth having on a machine with so many processors.
  static int CountFor(unsigned processors);

  // Without it, the caller turns their loops.
  void Start();
  // Blocks until the threads have closed the streams that were destroyed so far. Then these use
  // their TLS contexts no more.
  void AwaitClosed();

  EventLoop& home() const { return *home_; }
  int count() const { return static_cast<int>(threads_.size()); }
  // How often a stream was lent, and how many are now.
  uint64_t loans() const { return loans_; }
  size_t lent() const;

  // --- for streams
  // Counts a read or write of so many bytes, wherever it is made. True: with it, this turn of the
  // home loop has so much I/O that a hand-over pays.
  bool CountCall(size_t bytes);
  // Counts a loan to the thread that has the fewest streams.
  IoThread* Lend();
  // Keeps `piece` until the next call or the end of the turn, even if its stream goes.
  std::string_view Keep(InputPiece piece);

 private:
  void OnTurn() override;

  EventLoop* const home_;
  const size_t busy_turn_bytes_;
  std::vector<std::unique_ptr<IoThread>> threads_;
  size_t turn_bytes_ = 0;
  uint64_t loans_ = 0;
  InputPiece kept_;
};

}  // namespace etcdd::net
