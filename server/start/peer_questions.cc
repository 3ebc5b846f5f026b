#include "server/start/peer_questions.h"

#include "absl/status/status.h"

namespace etcdd::server {

PeerAnswer PeerNetwork::Ask(std::vector<std::string> urls, PeerRequest request,
                            absl::Duration timeout) {
  PeerAnswer result = absl::UnavailableError("the process is gone");
  PeerQuestions questions(InAnyCluster(*this));
  questions.Ask(std::move(urls), std::move(request), timeout,
                [&result](const PeerAnswer& answer) { result = answer; });
  questions.WaitForAll();
  return result;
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

}  // namespace etcdd::server
