#pragma once

// A closed loop of unary calls: every slot sends its next request as soon as its reply has arrived
// and was found to be right. Slot s uses connection s modulo their number.

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "cmd/etcdd-bench/client.h"
#include "cmd/etcdd-bench/journal.h"
#include "cmd/etcdd-bench/messages.h"
#include "cmd/etcdd-bench/options.h"
#include "cmd/etcdd-bench/report.h"

namespace etcdd::bench {

struct Request {
  static constexpr uint64_t kNoKey = UINT64_MAX;

  Method method = kMethodRange;
  Message message;  // head: valid until the next call of the source; tail: as long as the source
  Expectation expected;
  uint64_t put_key = kNoKey;  // number of the key that this puts, for the journal
};

// Makes the next request; nullopt: there are no more.
using RequestSource = absl::AnyInvocable<std::optional<Request>()>;

// put, range, range1000, page, count, txn, lease-grant, mixed and echo, with keys uniformly drawn
// from options.keys by options.seed; delete, each key once; lease. Error for another op or a key
// space too small for it.
absl::StatusOr<RequestSource> NewOpSource(const Options& options);
// Puts every key options.times times, all of them once before any again, in number order or
// shuffled.
RequestSource NewFillSource(const Options& options);

class UnaryLoad {
 public:
  // `client`, `source`, `meter` and `journal` must outlive the load; `journal` may be null.
  UnaryLoad(Client* client, RequestSource* source, Meter* meter, Journal* journal);

  // Connects and sends the first request of every slot.
  absl::Status Begin(const Options& options);
  // No further requests; those under way still count.
  void Stop() { stopping_ = true; }
  // Every slot is idle: the source was empty or Stop was called.
  bool idle() const { return busy_ == 0; }

 private:
  struct Slot final : net::AnswerHandler {
    void OnMessage(std::string_view message) override;
    void OnEnd(net::RequestEnd end) override { load->Finish(this, end); }

    UnaryLoad* load = nullptr;
    net::GrpcLink* link = nullptr;
    uint64_t start_ns = 0;
    Expectation expected;
    uint64_t put_key = Request::kNoKey;  // only with a journal
    // Of the reply so far.
    uint32_t messages = 0;
    bool matches = true;
    std::optional<int64_t> revision;  // only with a put_key
  };

  void Issue(Slot* slot, uint64_t now_ns);
  void Finish(Slot* slot, const net::RequestEnd& end);

  Client* const client_;
  RequestSource* const source_;
  Meter* const meter_;
  Journal* const journal_;
  std::vector<Slot> slots_;
  uint64_t busy_ = 0;
  bool stopping_ = false;
};

}  // namespace etcdd::bench
