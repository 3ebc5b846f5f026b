#include "raft/inflights.h"

#include "server/base/check.h"

namespace etcdd::raft {

void Inflights::Add(uint64_t last_index, uint64_t bytes) {
  ETCDD_CHECK(!Full());
  messages_.push_back({last_index, bytes});
  bytes_ += bytes;
}

void Inflights::FreeUpTo(uint64_t index) {
  while (!messages_.empty() && messages_.front().last_index <= index) {
    bytes_ -= messages_.front().bytes;
    messages_.pop_front();
  }
}

void Inflights::Reset() {
  messages_.clear();
  bytes_ = 0;
}

}  // namespace etcdd::raft
