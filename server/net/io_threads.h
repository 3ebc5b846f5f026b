#pragma once

// Threads that deal with sockets and TLS for the loop, each an event loop of its own
// (docs/adr/0008). What clients ask is still answered on the loop alone.
//
// Confined to the thread that made them, but for Next()'s loops, which are thread-safe as EventLoop
// says.

#include <cstddef>
#include <memory>
#include <thread>
#include <vector>

#include "server/base/clock.h"
#include "server/net/event_loop.h"

namespace etcdd::net {

class IoThreads {
 public:
  // `clock` must outlive them.
  IoThreads(const base::Clock* clock, int count);
  // Runs what was posted to the loops, then ends the threads. Connections go before.
  ~IoThreads();
  IoThreads(const IoThreads&) = delete;
  IoThreads& operator=(const IoThreads&) = delete;

  // How many are worth having on a machine with so many processors.
  static int CountFor(unsigned processors);

  // The loop for a new connection: they take turns.
  EventLoop* Next();

 private:
  struct Worker {
    explicit Worker(const base::Clock* clock) : loop(clock) {}
    EventLoop loop;
    std::thread thread;
  };

  std::vector<std::unique_ptr<Worker>> workers_;
  size_t next_ = 0;
};

}  // namespace etcdd::net
