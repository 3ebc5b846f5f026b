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

void SimHost::RefuseWith(membership::Activity activity, std::string_view text) {
  endpoint_->RefuseWith(activity, text);
  member_->set_reason(std::string(text));
}

server::Host::Port SimHost::ProbePort(const std::vector<std::string>& urls,
                                      absl::Duration timeout) {
  const std::optional<bool> listens = network_->Listens(*endpoint_, urls);
  if (listens.has_value()) return *listens ? Port::kOpen : Port::kClosed;
  Wait(timeout);
  return Port::kSilent;
}

void SimHost::Send(std::vector<std::string> urls, server::PeerRequest request,
                   absl::Duration timeout, server::PeerClient::Done done) {
  if (member_->killed()) return;
  endpoint_->Ask(std::move(urls), std::move(request), timeout,
                 [this, done = std::move(done)](server::PeerAnswer answer) mutable {
                   done(std::move(answer));
                   if (std::exchange(awaits_answer_, false)) member_->Wake();
                 });
}

bool SimHost::AwaitAnswer(absl::FunctionRef<bool()> has_arrived) {
  while (!has_arrived()) {
    awaits_answer_ = true;
    if (!member_->Block()) return false;
  }
  return true;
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
