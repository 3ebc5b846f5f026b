#pragma once

// The simulated machine under one start or one repair of a member: its loop and its end of the
// network. Where the daemon turns its loop, the member's process yields to the scheduler.
//
// Confined to the member's process (SimMember::Block).

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/start/host.h"
#include "tests/sim/scheduler.h"
#include "tests/sim/sim_network.h"

namespace etcdd::sim {

class SimMember;

class SimHost final : public server::Host {
 public:
  // The three outlive it.
  SimHost(SimMember* member, Scheduler* scheduler, SimNetwork* network);

  base::FileSystem& fs() override;
  Location Locate(const std::string& path) override { return {path, 1}; }
  const base::Clock& clock() override;
  base::Random& random() override;
  bool Wait(absl::Duration duration) override;
  absl::Status Listen(const server::Config& config) override;
  void RefuseWith(membership::Activity activity, std::string_view text) override;
  Port ProbePort(const std::vector<std::string>& urls, absl::Duration timeout) override;
  uint64_t TakeCallingCluster() override { return network_->CallingCluster(*endpoint_); }
  void Send(std::vector<std::string> urls, server::PeerRequest request, absl::Duration timeout,
            server::PeerClient::Done done) override;
  bool AwaitAnswer(absl::FunctionRef<bool()> has_arrived) override;
  bool SameUrls(const std::vector<std::string>& a, const std::vector<std::string>& b) override;
  void Connect(Identity self) override { id_ = self.member_id; }
  consensus::Transport* transport() override { return endpoint_.get(); }
  server::PeerClient* peer_client() override { return endpoint_.get(); }
  void Receive(consensus::TransportEvents* events) override { endpoint_->Receive(id_, events); }
  void Disconnect() override;

  // Answers the others' questions from now on. Requires: Receive.
  void Serve(const http::PeerPages* pages) { endpoint_->Serve(pages); }
  SimStrand& loop() { return *loop_; }
  void SetPaused(bool paused);
  // The member has said who it is.
  bool connected() const { return id_ != 0; }

 private:
  SimMember* const member_;
  SimNetwork* const network_;
  std::unique_ptr<SimStrand> loop_;
  std::unique_ptr<SimStrand> blocking_;  // pulls and writes images
  std::unique_ptr<SimNetwork::Endpoint> endpoint_;
  uint64_t id_ = 0;
  bool awaits_answer_ = false;  // a late answer must not end any other wait
};

}  // namespace etcdd::sim
