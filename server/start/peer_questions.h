#pragma once

// Lets a start, a join or a repair ask several peers at the same time, so that a silent peer does
// not delay the questions to the others:
//
//   PeerQuestions questions(InCluster(cluster_id, host));
//   for (const Member& other : others) questions.Ask(other.peer_urls, request, timeout, take);
//   questions.WaitUntil([&] { return found; });
//
// Blocks. Confined to the thread that starts the member.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/membership/peer_client.h"

namespace etcdd::server {

using PeerAnswer = absl::StatusOr<PeerReply>;

// Carries the questions of a member whose server does not run.
class PeerNetwork {
 public:
  virtual ~PeerNetwork() = default;

  // As PeerClient::Ask.
  virtual void Send(std::vector<std::string> urls, PeerRequest request, absl::Duration timeout,
                    PeerClient::Done done) = 0;
  // Blocks until a `done` has made `has_arrived` true. False: the process has been killed, which
  // only a simulated one can notice.
  virtual bool AwaitAnswer(absl::FunctionRef<bool()> has_arrived) = 0;

  // Asks one peer at the first of `urls` that answers, and waits for it.
  PeerAnswer Ask(std::vector<std::string> urls, PeerRequest request, absl::Duration timeout);
};

// Who may answer a question. The network outlives this value.
struct PeerScope {
  PeerNetwork* network = nullptr;
  uint64_t cluster_id = 0;  // 0: the request decides
};
inline PeerScope InAnyCluster(PeerNetwork& network) { return {&network, 0}; }
inline PeerScope InCluster(uint64_t cluster_id, PeerNetwork& network) {
  return {&network, cluster_id};
}

// A group of open questions. Answers that arrive after its destruction are dropped.
class PeerQuestions {
 public:
  // Runs only within WaitUntil or WaitForAll. It may block, and it may ask further questions.
  using Take = std::function<void(const PeerAnswer&)>;

  explicit PeerQuestions(PeerScope scope) : scope_(scope) {}

  void Ask(std::vector<std::string> urls, PeerRequest request, absl::Duration timeout, Take take);
  // Hands out answers in the order of their arrival, until `is_enough` holds or none is open.
  void WaitUntil(absl::FunctionRef<bool()> is_enough);
  void WaitForAll();

 private:
  using Arrivals = std::deque<std::pair<Take, PeerAnswer>>;

  const PeerScope scope_;
  // Shared with the open questions, which may outlive this object.
  const std::shared_ptr<Arrivals> arrivals_ = std::make_shared<Arrivals>();
  size_t open_ = 0;
};

}  // namespace etcdd::server
