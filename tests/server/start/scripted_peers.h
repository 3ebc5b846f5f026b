#pragma once

// Peers whose answers a test decides. They answer at once and in the order of the questions, except
// for silent ones, whose questions time out in virtual time.

#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/start/peer_questions.h"

namespace etcdd::server {

class ScriptedPeers final : public PeerNetwork {
 public:
  using Script = std::function<PeerAnswer(const std::vector<std::string>&, const PeerRequest&)>;

  explicit ScriptedPeers(Script script) : script_(std::move(script)) {}

  void Silence(const std::string& url) { silent_.insert(url); }
  absl::Duration waited() const { return waited_; }

  void Send(std::vector<std::string> urls, PeerRequest request, absl::Duration timeout,
            PeerClient::Done done) override {
    if (silent_.contains(urls.front())) {
      due_.emplace(waited_ + timeout, Due{std::move(done), absl::UnavailableError("i/o timeout")});
    } else {
      due_.emplace(waited_, Due{std::move(done), script_(urls, request)});
    }
  }

  bool AwaitAnswer(absl::FunctionRef<bool()> has_arrived) override {
    while (!has_arrived()) {
      const auto next = due_.begin();
      waited_ = next->first;
      next->second.done(next->second.answer);
      due_.erase(next);
    }
    return true;
  }

 private:
  struct Due {
    PeerClient::Done done;
    PeerAnswer answer;
  };

  const Script script_;
  std::set<std::string> silent_;
  std::multimap<absl::Duration, Due> due_;
  absl::Duration waited_;
};

}  // namespace etcdd::server
