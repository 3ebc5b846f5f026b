#include "server/start/peer_questions.h"

#include "absl/status/status.h"

namespace etcdd::server {

PeerAnswer PeerNetwork::Ask(std::vector<std::string> urls, PeerRequest request,
                            absl::Duration timeout) {
  return AskEach(InAnyCluster(*this), {std::move(urls)}, request, timeout).front();
}

void PeerQuestions::Ask(std::vector<std::string> urls, PeerRequest request, absl::Duration timeout,
                        Take take) {
  if (scope_.cluster_id != 0) request.cluster_id = scope_.cluster_id;
  ++open_;
  scope_.network->Send(std::move(urls), std::move(request), timeout,
                       [arrivals = arrivals_, take = std::move(take)](PeerAnswer answer) mutable {
                         arrivals->emplace_back(std::move(take), std::move(answer));
                       });
}

void PeerQuestions::WaitUntil(absl::FunctionRef<bool()> is_enough) {
  while (open_ > 0 && !is_enough()) {
    if (!scope_.network->AwaitAnswer([this] { return !arrivals_->empty(); })) return;
    const auto [take, answer] = std::move(arrivals_->front());
    arrivals_->pop_front();
    --open_;
    take(answer);
  }
}

void PeerQuestions::WaitForAll() {
  WaitUntil([] { return false; });
}

std::vector<PeerAnswer> AskEach(PeerScope scope, const std::vector<std::vector<std::string>>& peers,
                                const PeerRequest& request, absl::Duration timeout) {
  std::vector<PeerAnswer> answers(peers.size(), absl::UnavailableError("the process is gone"));
  PeerQuestions questions(scope);
  for (size_t at = 0; at < peers.size(); ++at) {
    questions.Ask(peers[at], request, timeout,
                  [&answers, at](const PeerAnswer& answer) { answers[at] = answer; });
  }
  questions.WaitForAll();
  return answers;
}

}  // namespace etcdd::server
