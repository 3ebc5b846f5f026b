#pragma once

// Which flag of migrate-cluster mends a connection that TLS has refused.
//
// Thread-safe: no state.

#include <string_view>

#include "absl/status/status.h"

namespace etcdd::utl {

struct Attempt {
  std::string_view url;
  bool is_client_url = false;  // else a peer URL
  bool has_authority = false;
  bool has_certificate = false;
};

// FailedPrecondition, with the remedy behind the text of `error`. An error that has nothing to do
// with TLS stays as it is.
absl::Status WithTlsAdvice(const absl::Status& error, const Attempt& attempt);

}  // namespace etcdd::utl
