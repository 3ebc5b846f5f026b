#pragma once

// Passes the calls of the console's page on to a cluster, with the tool's own certificate or user.
// Each call blocks a thread, with a client that no other call uses meanwhile.
//
// Confined to the loop.

#include <memory>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "server/base/clock.h"
#include "server/base/strand.h"
#include "server/client/client.h"
#include "server/os/detached.h"
#include "server/rpc/call.h"

namespace etcdd::utl {

class Relay final : public rpc::Dispatcher {
 public:
  // `loop` outlives this object.
  Relay(base::Strand* loop, std::shared_ptr<const base::Clock> clock,
        client::ClientOptions options);

  // Whether the cluster answers and accepts the login. It blocks.
  absl::Status Check();

  MethodKind Classify(std::string_view method) const override;
  void Dispatch(std::shared_ptr<rpc::Call> call) override;
  // A watch. It ends after a while, or when the page falls behind; the page then begins another.
  void Dispatch(std::shared_ptr<rpc::Stream> stream) override;

 private:
  using Work = absl::AnyInvocable<absl::Status(client::Client&)>;
  // Runs `work` on a thread, then `done` on the loop.
  void Run(Work work, absl::AnyInvocable<void(absl::Status)> done);

  const std::shared_ptr<const base::Clock> clock_;  // the threads may outlive this object
  const client::ClientOptions options_;
  std::vector<std::shared_ptr<client::Client>> idle_;
  int running_ = 0;
  os::Inbox inbox_;
};

}  // namespace etcdd::utl
