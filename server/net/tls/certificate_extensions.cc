#include "server/net/tls/certificate_extensions.h"

#include <algorithm>
#include <set>

#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "server/net/tls/name_syntax.h"

namespace etcdd::net {
namespace {

// The tags of a GeneralName.
constexpr int kEmailName = der::Field(1);
constexpr int kDnsName = der::Field(2);
constexpr int kUriName = der::Field(6);
constexpr int kAddressName = der::Field(7);

constexpr absl::string_view kServerAuth = "\x2b\x06\x01\x05\x05\x07\x03\x01";
constexpr absl::string_view kClientAuth = "\x2b\x06\x01\x05\x05\x07\x03\x02";
constexpr absl::string_view kAnyUse("\x55\x1d\x25\x00", 4);

struct RawExtension {
  DerReader value;
  bool critical = false;
};

// Null: a kind that is left out.
std::vector<std::string>* ListOfKind(int tag, GeneralNames* names) {
  switch (tag) {
    case kEmailName:
      return &names->emails;
    case kDnsName:
      return &names->dns;
    case kUriName:
      return &names->uris;
    case kAddressName:
      return &names->addresses;
    default:
      return nullptr;
  }
}

const char* AltNameFault(const DerElement& name) {
  const absl::string_view text = name.content;
  switch (name.tag) {
    case kEmailName:
      return IsAscii(text) ? nullptr : "SAN rfc822Name is malformed";
    case kDnsName:
      return IsAscii(text) ? nullptr : "SAN dNSName is malformed";
    case kUriName:
      return IsAscii(text) && HostOfUri(text).has_value() ? nullptr : "cannot parse URI";
    case kAddressName:
      return text.size() == 4 || text.size() == 16 ? nullptr : "cannot parse IP address";
    default:
      return nullptr;
  }
}

const char* ReadAltNames(RawExtension raw, Extensions* out) {
  out->raw_alt_names = raw.value.rest();
  DerReader list;
  if (!raw.value.Read(der::kSequence, &list)) return "invalid subject alternative names";
  while (!list.empty()) {
    DerElement name;
    if (!list.ReadAny(&name)) return "invalid subject alternative name";
    if (const char* fault = AltNameFault(name)) return fault;
    if (auto* kind = ListOfKind(name.tag, &out->alt_names)) kind->emplace_back(name.content);
  }
  out->unhandled_critical |= raw.critical && out->alt_names.empty();
  return nullptr;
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

bool IsSubtree(const DerElement& base) {
  const absl::string_view text = base.content;
  if (base.tag == kAddressName) {
    return (text.size() == 8 || text.size() == 32) && IsMask(text.substr(text.size() / 2));
  }
  if (base.tag == kEmailName && absl::StrContains(text, '@')) return ParseMailbox(text).has_value();
  if (base.tag == kUriName && ParseIpAddress(text).has_value()) return false;
  return text != "." && IsDomain(absl::StripPrefix(text, "."));
}

bool ReadSubtrees(DerReader list, GeneralNames* subtrees, bool* other_kinds) {
  while (!list.empty()) {
    DerReader subtree;
    DerElement base;
    if (!list.Read(der::kSequence, &subtree) || !subtree.ReadAny(&base)) return false;
    if (auto* kind = ListOfKind(base.tag, subtrees)) {
      if (!IsSubtree(base)) return false;
      kind->emplace_back(base.content);
    } else {
      *other_kinds = true;
    }
  }
  return true;
}

const char* ReadNameConstraints(RawExtension raw, Extensions* out) {
  DerReader fields;
  DerReader permitted;
  DerReader excluded;
  if (!raw.value.Read(der::kSequence, &fields) || !raw.value.empty() ||
      !fields.ReadOptional(der::Group(0), &permitted) ||
      !fields.ReadOptional(der::Group(1), &excluded) || !fields.empty()) {
    return "invalid NameConstraints extension";
  }
  if (permitted.empty() && excluded.empty()) return "empty name constraints extension";
  NameConstraints constraints;
  bool other_kinds = false;
  if (!ReadSubtrees(permitted, &constraints.permitted, &other_kinds) ||
      !ReadSubtrees(excluded, &constraints.excluded, &other_kinds)) {
    return "malformed name constraints";
  }
  out->name_constraints = std::move(constraints);
  out->unhandled_critical |= raw.critical && other_kinds;
  return nullptr;
}

const char* ReadKeyUsage(RawExtension raw, Extensions* out) {
  DerBits bits;
  if (!raw.value.ReadBits(&bits)) return "invalid key usage";
  const auto has = [&bits](size_t use) {
    return use / 8 < bits.bytes.size() && (bits.bytes[use / 8] & (0x80 >> use % 8)) != 0;
  };
  constexpr size_t kKeyCertSign = 5;
  constexpr size_t kUses = 9;
  bool any = false;
  for (size_t use = 0; use < kUses; ++use) any = any || has(use);
  out->key_may_sign_certificates = !any || has(kKeyCertSign);
  return nullptr;
}

const char* ReadExtendedKeyUsage(RawExtension raw, Extensions* out) {
  constexpr const char* kFault = "invalid extended key usages";
  DerReader list;
  if (!raw.value.Read(der::kSequence, &list)) return kFault;
  out->for_clients = out->for_servers = list.empty();
  while (!list.empty()) {
    absl::string_view use;
    if (!list.ReadOid(&use)) return kFault;
    out->for_clients |= use == kClientAuth || use == kAnyUse;
    out->for_servers |= use == kServerAuth || use == kAnyUse;
  }
  return nullptr;
}

const char* ReadBasicConstraints(RawExtension raw, Extensions* out) {
  constexpr const char* kFault = "invalid basic constraints";
  DerReader fields;
  BasicConstraints constraints;
  if (!raw.value.Read(der::kSequence, &fields) ||
      !fields.ReadOptionalBoolean(&constraints.is_authority)) {
    return kFault;
  }
  if (fields.NextIs(der::kInteger)) {
    int64_t length = 0;
    if (!fields.ReadInt64(&length) || length < 0) return kFault;
    constraints.intermediates_max = static_cast<uint64_t>(length);
  }
  out->basic_constraints = constraints;
  return nullptr;
}

const char* ReadSubjectKeyId(RawExtension raw, Extensions* out) {
  if (raw.critical) return "subject key identifier incorrectly marked critical";
  DerReader id;
  if (!raw.value.Read(der::kOctetString, &id)) return "invalid subject key identifier";
  out->subject_key_id = id.rest();
  return nullptr;
}

const char* ReadAuthorityKeyId(RawExtension raw, Extensions* out) {
  if (raw.critical) return "authority key identifier incorrectly marked critical";
  DerReader fields;
  DerReader id;
  if (!raw.value.Read(der::kSequence, &fields) || !fields.ReadOptional(der::Field(0), &id)) {
    return "invalid authority key identifier";
  }
  out->authority_key_id = id.rest();
  return nullptr;
}

// Whether `value` is a sequence of sequences, and `read` takes the content of each.
template <typename Read>
bool ReadEachRecord(DerReader value, Read read) {
  DerReader list;
  if (!value.Read(der::kSequence, &list)) return false;
  while (!list.empty()) {
    DerReader record;
    if (!list.Read(der::kSequence, &record) || !read(record)) return false;
  }
  return true;
}

const char* ReadDistributionPoints(RawExtension raw, Extensions*) {
  const bool whole = ReadEachRecord(raw.value, [](DerReader point) {
    if (!point.NextIs(der::Group(0))) return true;
    DerReader choice;
    DerReader names;
    if (!point.Read(der::Group(0), &choice) || !choice.Read(der::Group(0), &names)) return false;
    for (DerElement uri; names.NextIs(kUriName);) {
      if (!names.ReadAny(&uri)) return false;
    }
    return true;
  });
  return whole ? nullptr : "invalid CRL distribution point";
}

const char* ReadAuthorityAccess(RawExtension raw, Extensions*) {
  if (raw.critical) return "authority info access incorrectly marked critical";
  const bool whole = ReadEachRecord(raw.value, [](DerReader access) {
    absl::string_view method;
    DerReader uri;
    return access.ReadOid(&method) && access.ReadOptional(kUriName, &uri);
  });
  return whole ? nullptr : "invalid authority info access";
}

const char* ReadPolicies(RawExtension raw, Extensions* out) {
  std::set<absl::string_view> seen;
  const bool whole = ReadEachRecord(raw.value, [&seen](DerReader policy) {
    DerElement id;
    return policy.Read(der::kOid, &id) && IsOid(id.content) && seen.insert(id.content).second;
  });
  out->policies.assign(seen.begin(), seen.end());
  return whole ? nullptr : "invalid certificate policies";
}

const char* ReadPolicyMappings(RawExtension raw, Extensions* out) {
  const bool whole = ReadEachRecord(raw.value, [out](DerReader mapping) {
    DerElement issuers;
    DerElement subjects;
    if (!mapping.Read(der::kOid, &issuers) || !mapping.Read(der::kOid, &subjects)) return false;
    out->policy_mappings.emplace_back(issuers.content, subjects.content);
    return true;
  });
  return whole ? nullptr : "invalid policy mappings extension";
}

const char* ReadPolicyConstraints(RawExtension raw, Extensions* out) {
  DerReader fields;
  const auto read_count = [&fields](int tag, int64_t* count) {
    return !fields.NextIs(tag) || fields.ReadInt64(count, tag);
  };
  const bool whole = raw.value.Read(der::kSequence, &fields) &&
                     read_count(der::Field(0), &out->require_explicit_policy) &&
                     read_count(der::Field(1), &out->inhibit_policy_mapping);
  return whole ? nullptr : "invalid policy constraints extension";
}

const char* ReadInhibitAnyPolicy(RawExtension raw, Extensions* out) {
  const bool whole = raw.value.ReadInt64(&out->inhibit_any_policy);
  return whole ? nullptr : "invalid inhibit any policy extension";
}

struct KnownExtension {
  absl::string_view id;
  const char* (*read)(RawExtension, Extensions*);
};

constexpr KnownExtension kKnownExtensions[] = {
    {"\x55\x1d\x0e", ReadSubjectKeyId},
    {"\x55\x1d\x0f", ReadKeyUsage},
    {"\x55\x1d\x11", ReadAltNames},
    {"\x55\x1d\x13", ReadBasicConstraints},
    {"\x55\x1d\x1e", ReadNameConstraints},
    {"\x55\x1d\x1f", ReadDistributionPoints},
    {"\x55\x1d\x20", ReadPolicies},
    {"\x55\x1d\x21", ReadPolicyMappings},
    {"\x55\x1d\x23", ReadAuthorityKeyId},
    {"\x55\x1d\x24", ReadPolicyConstraints},
    {"\x55\x1d\x25", ReadExtendedKeyUsage},
    {"\x55\x1d\x36", ReadInhibitAnyPolicy},
    {"\x2b\x06\x01\x05\x05\x07\x01\x01", ReadAuthorityAccess},
};

}  // namespace

const char* ParseExtensions(DerReader list, Extensions* extensions) {
  std::set<absl::string_view> seen;
  while (!list.empty()) {
    DerReader fields;
    absl::string_view id;
    RawExtension raw;
    if (!list.Read(der::kSequence, &fields) || !fields.ReadOid(&id) ||
        !fields.ReadOptionalBoolean(&raw.critical) || !fields.Read(der::kOctetString, &raw.value)) {
      return "malformed extension";
    }
    if (!seen.insert(id).second) return "certificate contains duplicate extensions";
    const auto* known = std::find_if(std::begin(kKnownExtensions), std::end(kKnownExtensions),
                                     [id](const KnownExtension& each) { return each.id == id; });
    if (known == std::end(kKnownExtensions)) {
      extensions->unhandled_critical |= raw.critical;
    } else if (const char* fault = known->read(raw, extensions)) {
      return fault;
    }
  }
  return nullptr;
}

}  // namespace etcdd::net
