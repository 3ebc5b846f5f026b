#include "server/net/tls/name_constraints.h"

#include <openssl/x509v3.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "server/net/tls/name_syntax.h"

namespace etcdd::net {
namespace {

using ConstraintsPtr = std::unique_ptr<NAME_CONSTRAINTS, OpensslFree<NAME_CONSTRAINTS_free>>;

ConstraintsPtr ConstraintsOf(X509* authority) {
  return ConstraintsPtr(static_cast<NAME_CONSTRAINTS*>(
      X509_get_ext_d2i(authority, NID_name_constraints, nullptr, nullptr)));
}

// One constraint, or one name that is held against it: a kind, and the text or bytes.
struct Name {
  int type;
  std::string value;
};

std::optional<Name> NameOf(const GENERAL_NAME* name) {
  switch (name->type) {
    case GEN_DNS:
    case GEN_EMAIL:
    case GEN_URI:
    case GEN_IPADD: {
      int type = 0;
      const auto* text = static_cast<const ASN1_STRING*>(GENERAL_NAME_get0_value(name, &type));
      return Name{type,
                  {reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)),
                   static_cast<size_t>(ASN1_STRING_length(text))}};
    }
    default:
      return std::nullopt;
  }
}

std::vector<Name> KnownOf(const STACK_OF(GENERAL_SUBTREE) * subtrees, bool* unknown) {
  std::vector<Name> known;
  for (int i = 0; subtrees != nullptr && i < sk_GENERAL_SUBTREE_num(subtrees); ++i) {
    if (auto name = NameOf(sk_GENERAL_SUBTREE_value(subtrees, i)->base); name.has_value()) {
      known.push_back(*std::move(name));
    } else {
      *unknown = true;
    }
  }
  return known;
}

bool IsBelow(absl::string_view domain, absl::string_view constraint) {
  if (constraint.empty()) return true;
  if (!absl::EndsWithIgnoreCase(domain, constraint)) return false;
  return domain.size() == constraint.size() || constraint.front() == '.' ||
         domain[domain.size() - constraint.size() - 1] == '.';
}

// `constraint` is an address and a mask of the same length.
bool IsWithin(absl::string_view address, absl::string_view constraint) {
  if (constraint.size() != 2 * address.size()) return false;
  for (size_t i = 0; i < address.size(); ++i) {
    if (((address[i] ^ constraint[i]) & constraint[address.size() + i]) != 0) return false;
  }
  return true;
}

bool Falls(const Name& name, const Name& constraint) {
  if (name.type == GEN_IPADD) return IsWithin(name.value, constraint.value);
  if (name.type != GEN_EMAIL) return IsBelow(name.value, constraint.value);
  const Mailbox mailbox = *ParseMailbox(name.value);
  const std::optional<Mailbox> wanted = ParseMailbox(constraint.value);
  if (!wanted.has_value()) return IsBelow(mailbox.domain, constraint.value);
  return mailbox.local == wanted->local && mailbox.domain == wanted->domain;
}

// `*.a.example` may be used for an excluded `b.a.example`.
bool MayStandFor(const Name& name, const Name& constraint) {
  if (name.type != GEN_DNS || !absl::StartsWith(name.value, "*")) return false;
  const size_t name_dot = name.value.find('.');
  const size_t dot = constraint.value.find('.');
  return name_dot != std::string::npos && dot != std::string::npos &&
         absl::EqualsIgnoreCase(absl::string_view(name.value).substr(name_dot),
                                absl::string_view(constraint.value).substr(dot));
}

// Ones, then zeros.
bool IsMask(absl::string_view bytes) {
  bool ended = false;
  for (const char c : bytes) {
    const auto byte = static_cast<uint8_t>(c);
    const auto inverse = static_cast<uint8_t>(~byte);
    if ((ended && byte != 0) || (inverse & (inverse + 1)) != 0) return false;
    ended = ended || byte != 0xff;
  }
  return true;
}

// Whether Go reads it as a constraint.
bool IsConstraint(const Name& constraint) {
  const absl::string_view value = constraint.value;
  if (constraint.type == GEN_IPADD) {
    return (value.size() == 8 || value.size() == 32) && IsMask(value.substr(value.size() / 2));
  }
  if (constraint.type == GEN_EMAIL && absl::StrContains(value, '@')) {
    return ParseMailbox(value).has_value();
  }
  if (constraint.type == GEN_URI && IsIpAddress(constraint.value)) return false;
  return value != "." && IsDomain(absl::StripPrefix(value, "."));
}

struct Constraints {
  std::vector<Name> permitted;
  std::vector<Name> excluded;
  bool unknown = false;
};

std::string Fault(const Name& name, const Constraints& constraints) {
  const std::string shown =
      name.type == GEN_IPADD ? "IP address" : absl::StrCat("\"", name.value, "\"");
  bool any = false;
  bool permitted = false;
  for (const Name& each : constraints.permitted) {
    if (each.type != name.type) continue;
    any = true;
    permitted = permitted || Falls(name, each);
  }
  if (any && !permitted) return absl::StrCat(shown, " is not permitted by any constraint");
  for (const Name& each : constraints.excluded) {
    if (each.type == name.type && (Falls(name, each) || MayStandFor(name, each))) {
      return absl::StrCat(shown, " is excluded by a constraint");
    }
  }
  return {};
}

// The names in a SAN that can be constrained. False: one of them is malformed, named in `fault`.
bool ConstrainedNames(X509* certificate, std::vector<Name>* names, std::string* fault) {
  const AltNames alt_names = AltNamesOf(certificate);
  for (const std::string& bytes : alt_names.addresses) names->push_back({GEN_IPADD, bytes});
  for (const std::string& name : alt_names.dns) {
    if (!IsDomain(name)) *fault = absl::StrCat("cannot parse dnsName \"", name, "\"");
    names->push_back({GEN_DNS, name});
  }
  for (const std::string& uri : alt_names.uris) {
    std::string host = HostOfUri(uri).value_or("");
    host = host.substr(0, host.rfind(':'));
    if (host.empty() || host.front() == '[' || IsIpAddress(host)) {
      *fault = absl::StrCat("URI \"", uri, "\" cannot be matched against constraints");
    }
    names->push_back({GEN_URI, host});
  }
  for (const std::string& email : alt_names.emails) {
    if (!ParseMailbox(email)) *fault = absl::StrCat("cannot parse rfc822Name \"", email, "\"");
    names->push_back({GEN_EMAIL, email});
  }
  return fault->empty();
}

}  // namespace

bool HasUnknownConstraints(X509* authority) {
  const ConstraintsPtr constraints = ConstraintsOf(authority);
  bool unknown = false;
  if (constraints != nullptr) {
    KnownOf(constraints->permittedSubtrees, &unknown);
    KnownOf(constraints->excludedSubtrees, &unknown);
  }
  return unknown;
}

bool HasMalformedConstraints(X509* authority) {
  const ConstraintsPtr constraints = ConstraintsOf(authority);
  if (constraints == nullptr) return X509_get_ext_by_NID(authority, NID_name_constraints, -1) >= 0;
  bool unknown = false;
  std::vector<Name> all = KnownOf(constraints->permittedSubtrees, &unknown);
  for (Name& name : KnownOf(constraints->excludedSubtrees, &unknown))
    all.push_back(std::move(name));
  return (all.empty() && !unknown) || !std::all_of(all.begin(), all.end(), IsConstraint);
}

std::string ConstraintFault(const std::vector<X509*>& chain) {
  for (size_t above = 1; above < chain.size(); ++above) {
    const ConstraintsPtr raw = ConstraintsOf(chain[above]);
    if (raw == nullptr) continue;
    Constraints constraints;
    constraints.permitted = KnownOf(raw->permittedSubtrees, &constraints.unknown);
    constraints.excluded = KnownOf(raw->excludedSubtrees, &constraints.unknown);
    for (size_t i = 0; i < above; ++i) {
      std::vector<Name> names;
      std::string fault;
      if (!ConstrainedNames(chain[i], &names, &fault)) return fault;
      for (const Name& name : names) {
        fault = Fault(name, constraints);
        if (!fault.empty()) return fault;
      }
    }
  }
  return {};
}

}  // namespace etcdd::net
