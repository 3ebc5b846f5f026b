#pragma once

// A closed loop of unary calls: every slot sends its next request as soon as its reply has arrived
// and was found to be right. Slot s uses connection s modulo their number.

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/etcdd-bench/event_loop.h"
#include "cmd/etcdd-bench/journal.h"
#include "cmd/etcdd-bench/messages.h"
#include "cmd/etcdd-bench/options.h"
#include "cmd/etcdd-bench/report.h"

namespace etcdd::bench {

struct Request {
  static constexpr uint64_t kNoKey = UINT64_MAX;

  uint32_t method = 0;
  Message message;  // head: valid until the next call of the source; tail: as long as the source
  Expectation expected;
  uint64_t put_key = kNoKey;  // number of the key that this puts, for the journal
};

// Where requests come from.
class RequestSource {
 public:
  virtual ~RequestSource() = default;
  // nullopt: there are no more.
  virtual std::optional<Request> Next() = 0;
};

// put, range, range1000, page, count, txn, lease-grant, mixed and echo, with keys uniformly drawn
// from options.keys by options.seed; delete, each key once; lease. Error for another op or a key
// space too small for it.
absl::StatusOr<std::unique_ptr<RequestSource>> NewOpSource(const Options& options);
// Puts every key options.times times, all of them once before any again, in number order or
// shuffled.
std::unique_ptr<RequestSource> NewFillSource(const Options& options);

class UnaryLoad : public ConnectionListener {
 public:
  // `loop`, `source`, `meter` and `journal` must outlive the load; `journal` may be null.
  UnaryLoad(EventLoop* loop, RequestSource* source, Meter* meter, Journal* journal);

  // Connects and sends the first request of every slot.
  absl::Status Begin(const Options& options);
  // No further requests; those under way still count.
  void Stop() { stopping_ = true; }
  // Every slot is idle: the source was empty or Stop was called.
  bool idle() const { return busy_ == 0; }

  void OnData(Connection& connection, uint64_t tag, std::string_view data) override;
  void OnEnd(Connection& connection, uint64_t tag, const CallEnd& end) override;
  void OnRoom(Connection& connection) override;

 private:
  struct Slot {
    uint64_t start_ns = 0;
    Expectation expected;
    ReplyScanner reply;
    uint64_t put_key = Request::kNoKey;
    std::string put_reply;  // with its gRPC prefix; kept for the journal only
    std::string waiting;    // head of a request that found no room
    std::string_view waiting_tail;
    uint32_t waiting_method = 0;
  };

  void Issue(uint64_t slot);
  void NotePut(const Slot& slot);

  EventLoop* const loop_;
  RequestSource* const source_;
  Meter* const meter_;
  Journal* const journal_;
  std::vector<Slot> slots_;
  std::vector<Connection*> connections_;
  std::vector<std::deque<uint64_t>> without_room_;  // slots by connection, first come first
  uint64_t busy_ = 0;
  bool stopping_ = false;
};

}  // namespace etcdd::bench
