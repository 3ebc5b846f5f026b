#pragma once

// Tells a stalled client from a slow one. A client whose socket takes bytes is slow, however long
// one message takes.

#include <cstddef>
#include <utility>

namespace etcdd::base {

class StallCount {
 public:
  // The client has room for another message.
  void Reset() { seconds_ = 0; }
  // Call it once a second, with the bytes that wait for the client.
  void CountSecond(size_t unsent_bytes) {
    const bool took_some = unsent_bytes < std::exchange(unsent_bytes_, unsent_bytes);
    seconds_ = took_some ? 0 : seconds_ + 1;
  }
  // For how long the client has taken nothing.
  int seconds() const { return seconds_; }

 private:
  size_t unsent_bytes_ = 0;
  int seconds_ = 0;
};

}  // namespace etcdd::base
