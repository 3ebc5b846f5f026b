#pragma once

// The extensions of a certificate, read as Go's crypto/x509 reads them. One that Go knows must be
// well-formed as far as Go reads it, also if it decides nothing; what follows that part is skipped.
//
// Thread-safe: no state.

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/string_view.h"
#include "server/net/tls/der.h"

namespace etcdd::net {

// The names of a SAN, or the subtrees of a name constraint. Other kinds of names are left out.
struct GeneralNames {
  std::vector<std::string> dns;
  std::vector<std::string> addresses;  // 4 or 16 bytes; in a constraint the mask follows
  std::vector<std::string> emails;
  std::vector<std::string> uris;  // in a constraint: domains

  bool empty() const { return dns.empty() && addresses.empty() && emails.empty() && uris.empty(); }
};

struct BasicConstraints {
  bool is_authority = false;
  std::optional<uint64_t> intermediates_max;
};

struct NameConstraints {
  GeneralNames permitted;
  GeneralNames excluded;
};

// Views point into the certificate; object identifiers are the content of their DER.
struct Extensions {
  bool unhandled_critical = false;
  std::optional<BasicConstraints> basic_constraints;
  bool key_may_sign_certificates = true;  // keyUsage says so, or names no use
  bool for_clients = true;                // extendedKeyUsage says so, or names no use
  bool for_servers = true;
  absl::string_view subject_key_id;
  absl::string_view authority_key_id;

  absl::string_view raw_alt_names;  // empty: there is no SAN
  GeneralNames alt_names;
  std::optional<NameConstraints> name_constraints;

  std::vector<absl::string_view> policies;
  // The issuer's policy, and one of the subject's that stands for it.
  std::vector<std::pair<absl::string_view, absl::string_view>> policy_mappings;
  // Certificates that may follow before the rule holds; below 0: it never does.
  int64_t require_explicit_policy = -1;
  int64_t inhibit_policy_mapping = -1;
  int64_t inhibit_any_policy = -1;
};

// `list`: the content of the sequence. Returns what is wrong, in Go's words; null: nothing.
const char* ParseExtensions(DerReader list, Extensions* extensions);

}  // namespace etcdd::net
