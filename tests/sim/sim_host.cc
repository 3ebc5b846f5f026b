#include "tests/sim/sim_host.h"

#include <algorithm>
#include <utility>

#include "tests/sim/sim_member.h"

namespace etcdd::sim {

SimHost::SimHost(SimMember* member, Scheduler* scheduler, SimNetwork* network)
    : member_(member),
      network_(network),
      loop_(std::make_unique<SimStrand>(scheduler, &member->clock())),
      blocking_(std::make_unique<SimStrand>(scheduler, &member->clock())) {
  loop_->MarkAsLoop();
}

base::FileSystem& SimHost::fs() { return member_->disk(); }

const base::Clock& SimHost::clock() { return member_->clock(); }

base::Random& SimHost::random() { return member_->random(); }

// After a kill the loop does not run again, so what was posted here may refer to the stack.
bool SimHost::Wait(absl::Duration duration) {
  if (member_->killed() || member_->disk().without_power()) return false;
  if (duration <= absl::ZeroDuration()) return true;
  loop_->PostAfter(duration, [this] { member_->Wake(); });
  return member_->Block();
}

absl::Status SimHost::Listen(const server::Config& /*config*/) {
  if (endpoint_ == nullptr) endpoint_ = network_->Attach(member_, loop_.get(), blocking_.get());
  return absl::OkStatus();
}

absl::StatusOr<server::PeerReply> SimHost::Ask(std::vector<std::string> urls,
                                               server::PeerRequest request,
                                               absl::Duration timeout) {
  absl::StatusOr<server::PeerReply> answer = absl::UnavailableError("the process is gone");
  if (member_->killed()) return answer;
  endpoint_->Ask(std::move(urls), std::move(request), timeout,
                 [this, &answer](absl::StatusOr<server::PeerReply> reply) {
                   answer = std::move(reply);
                   member_->Wake();
                 });
  member_->Block();
  return answer;
}

bool SimHost::SameUrls(const std::vector<std::string>& a, const std::vector<std::string>& b) {
  return std::is_permutation(a.begin(), a.end(), b.begin(), b.end());
}

void SimHost::Disconnect() {
  if (endpoint_ != nullptr) network_->Detach(endpoint_.get());
  loop_.reset();
  blocking_.reset();
}

void SimHost::SetPaused(bool paused) {
  loop_->SetPaused(paused);
  blocking_->SetPaused(paused);
}

}  // namespace etcdd::sim
