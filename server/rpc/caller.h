#pragma once

// Who sends a request, as top and the audit log name callers.
//
// Confined to the loop. The views live until the call is judged again.

#include <optional>
#include <string_view>

#include "server/rpc/call.h"

namespace etcdd::rpc {

struct CallerFacts {
  std::string_view user;  // as proved at the last judgement, or else the certificate's name
  std::string_view address;
  std::string_view user_agent;
};

inline CallerFacts FactsOf(const CallContext& call) {
  const Admission& admission = call.admission();
  std::string_view user = (admission.login ? *admission.login : admission.who).username;
  if (user.empty()) user = call.certificate_common_name();
  std::optional<std::string_view> agent = call.metadata("user-agent");
  if (!agent.has_value()) agent = call.metadata("grpcgateway-user-agent");
  return {user, call.peer(), agent.value_or("")};
}

}  // namespace etcdd::rpc
