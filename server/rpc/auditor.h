#pragma once

// The interface through which requests are reported to the audit log (server/rpc/audit). A
// handler's answer is reported even if the client has disconnected.
//
// Confined to the loop.

#include <string_view>

#include "absl/status/status.h"
#include "server/base/reply.h"
#include "server/rpc/call.h"

namespace etcdd::rpc {

class Auditor {
 public:
  virtual ~Auditor() = default;

  // False: requests that get a line wait until QuorumWait::Review finds room.
  virtual bool HasRoom() const = 0;
  // Whether a request that is let in gets a line. A refused one always does.
  virtual bool Records(const CallContext& call, std::string_view request) const = 0;

  virtual void OnAnswer(Call& call, const absl::Status& status, const base::Reply& reply) = 0;
  // A message of a stream was let in, or refused.
  virtual void OnVerdict(CallContext& stream, std::string_view message,
                         const absl::Status& verdict) = 0;
};

}  // namespace etcdd::rpc
