#pragma once

// A connection that moves on to the next member when it breaks, and repeats its requests until they
// have an answer.
//
// Confined to the thread that made it.

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "cmd/etcdd-bench/client.h"

namespace etcdd::bench::kubernetes {

// How long a refused request, connection or watch waits for its second try.
inline constexpr uint64_t kRetryPause_ns = 50'000'000;

// What all connections of a run share.
struct Network : Transport {
  // Serves the connections for one tick. Requests leave together at the ticks, which saves the
  // generator most of its system calls.
  void RunTick();

  // The first reason to end the run. DataLoss: an answer was wrong.
  absl::Status failure;
  uint64_t repeated_requests = 0;
  absl::Status last_refusal;  // of a request, connection or watch that was tried again
};

class Connection final : private net::GrpcLink::Owner {
 public:
  struct Answer {
    absl::Status status;       // an error that no repetition mends
    std::string_view message;  // valid during the call
    bool repeated = false;     // an earlier copy of the request may have taken effect
  };
  // An error that it returns ends the run.
  using Done = absl::AnyInvocable<absl::Status(const Answer&)>;

  Connection(Network* network, size_t first_member);

  // Connects, and sends what waits.
  void Tick(uint64_t now_ns);
  // Null while there is no connection.
  net::GrpcLink* link() const;

  void Ask(Method method, std::string request, Done done);

 private:
  struct Call final : net::AnswerHandler {
    void OnMessage(std::string_view message) override;
    void OnEnd(net::RequestEnd end) override;

    Connection* connection = nullptr;
    Method method = kMethodTxn;
    std::string request;
    Done done;  // null once it was called
    uint32_t repetitions = 0;
  };

  void Dial();
  void MoveOn(const absl::Status& why);
  void Send(Call* call);
  void OnLinkReady(net::GrpcLink* /*link*/) override {}
  void OnLinkClosing(net::GrpcLink* link, const absl::Status& why, bool over) override;

  Network* const network_;
  size_t member_;
  std::deque<Call> calls_;  // used again and again
  std::vector<Call*> idle_calls_;
  std::multimap<uint64_t, Call*> waiting_calls_;  // by the time of their next try
  uint64_t dial_ns_ = 0;                          // UINT64_MAX while it dials or has a link
  std::unique_ptr<net::Dialer::Attempt> attempt_;
  std::vector<std::unique_ptr<net::GrpcLink>> links_;  // earlier ones may still end their requests
  net::GrpcLink* link_ = nullptr;
};

}  // namespace etcdd::bench::kubernetes
