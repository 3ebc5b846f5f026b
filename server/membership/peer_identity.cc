#include "server/membership/peer_identity.h"

#include <array>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/base/abseil.h"
#include "server/base/crc32c.h"
#include "server/base/log.h"

namespace etcdd::membership {
namespace {

using IdState = BootstrapId::State;
// Every release sends these. Three more follow if the member tells its activity, and another three
// if it seeks a cluster. A member that tells of its data sends 18, and one that knows its origin
// or tells its name sends all.
constexpr size_t kCommonFields = 9;
constexpr size_t kAllFields = 26;
constexpr int kUrlBits = 16;
using IdentityFields = std::array<uint64_t, kCommonFields>;

// Field 1001 with 16 bytes, which are hex digits.
constexpr std::string_view kFoundingIdTag = "\xca\x3e\x10";
constexpr size_t kFoundingIdDigits = 16;

constexpr char kHistoryRemedy[] =
    ". One of them may have been restored from a backup, forced, or started on an empty disk. "
    "They exchange no data, and the side with a quorum may be the empty one: see "
    R"(docs/troubleshooting.md, "Two clusters run")";

// Why the data of `one` cannot belong to the history of `witness`; empty if it can.
std::string Contradiction(const PeerIdentity& one, const PeerIdentity& witness) {
  const BootstrapId& its = one.bootstrap;
  const BootstrapId& theirs = witness.bootstrap;
  // This includes the founder, whose candidate became the id.
  if (its.state == IdState::kUntold || (theirs.known() && its.value == theirs.value)) return "";
  const std::string name = "member " + base::LogId(one.member_id);
  const std::string other = "member " + base::LogId(witness.member_id);
  if (its.known()) {
    if (!theirs.known()) return "";
    return absl::StrCat(name, " has ", base::LogId(its.value), ", and ", other, " has ",
                        base::LogId(theirs.value));
  }
  if (its.upgraded && theirs.known() && theirs.first_revision != 0) {
    return absl::StrCat(name, " has data from before bootstrap IDs, and the cluster of ", other,
                        " was founded or restored later");
  }
  const Published listed = witness.to == one.member_id ? witness.to_published : Published::kUnknown;
  if (its.state != IdState::kFounding) {
    if (!theirs.known() || one.published != Published::kYes || listed != Published::kNo) return "";
    return absl::StrCat(name, " has served from its data, but never in the cluster of ", other);
  }
  // A member leaves kFounding durably before it publishes.
  if (listed == Published::kYes && theirs.state != IdState::kFounding) {
    return absl::StrCat(name, " has new or restored data, but ", other,
                        " has seen it serve from other data");
  }
  if (theirs.first_revision == 0 || its.first_revision == theirs.first_revision) return "";
  return absl::StrCat(name, " was founded or restored at revision ", its.first_revision, ", and ",
                      other, " at revision ", theirs.first_revision);
}

absl::Status VerifyHistory(const PeerIdentity& a, const PeerIdentity& b) {
  std::string why = Contradiction(a, b);
  if (why.empty()) why = Contradiction(b, a);
  if (why.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("bootstrap ID mismatch: ", why, kHistoryRemedy));
}

absl::Status VerifyAddressee(uint64_t intended, uint64_t actual) {
  if (intended == 0 || actual == 0 || intended == actual) return absl::OkStatus();
  return absl::UnavailableError(absl::StrCat(
      "member ID mismatch: the peer URL of member ", base::LogId(intended), " leads to member ",
      base::LogId(actual), "; if this lasts, check DNS and `etcdctl member list`"));
}

}  // namespace

Origin OriginOf(const BootstrapId& id) {
  if (id.origin != Origin::kUnknown || id.first_revision == 0) return id.origin;
  return id.first_revision == 1 ? Origin::kCreatedEmpty : Origin::kRestored;
}

uint64_t NameTag(std::string_view name) {
  return name.empty() ? 0 : uint64_t{base::Crc32c(0, name)} + 1;
}

uint64_t UrlsTag(const std::vector<std::string>& urls) {
  uint64_t tag = 0;
  for (const std::string& url : urls) {
    tag = tag << kUrlBits | (base::Crc32c(0, url) % UINT16_MAX + 1);
  }
  return tag;
}

bool ShareUrl(uint64_t a, uint64_t b) {
  for (; a != 0; a >>= kUrlBits) {
    for (uint64_t rest = b; rest != 0; rest >>= kUrlBits) {
      if ((a & UINT16_MAX) == (rest & UINT16_MAX)) return true;
    }
  }
  return false;
}

uint64_t TokenTag(std::string_view token) { return (base::Crc32c(0, token) & UINT16_MAX) + 1; }

BootstrapId CommonBootstrapId(const std::vector<BootstrapId>& told) {
  BootstrapId common{IdState::kMissing};
  for (const BootstrapId& id : told) {
    if (!id.known()) continue;
    if (common.known() && common.value != id.value) return {IdState::kMissing};
    common = id;
  }
  return common;
}

uint64_t ShortProof(std::string_view proof) {
  uint64_t bits = 0;
  return absl::SimpleHexAtoi(Abseil(proof.substr(0, 2 * sizeof(bits))), &bits) ? bits : 0;
}

std::string EncodePeerIdentity(const PeerIdentity& identity) {
  const IdentityFields fields = {identity.cluster_id,
                                 identity.member_id,
                                 identity.to,
                                 static_cast<uint64_t>(identity.bootstrap.state),
                                 identity.bootstrap.value,
                                 identity.bootstrap.first_revision,
                                 static_cast<uint64_t>(identity.published),
                                 static_cast<uint64_t>(identity.to_published),
                                 static_cast<uint64_t>(identity.bootstrap.upgraded)};
  std::string text;
  for (const uint64_t one : fields) absl::StrAppend(&text, text.empty() ? "" : " ", absl::Hex(one));
  const bool tells_origin = identity.bootstrap.origin != Origin::kUnknown || identity.name_tag != 0;
  const bool tells_data = identity.raft_term != 0 || tells_origin;
  if (identity.activity == Activity::kUntold && !tells_data) return text;
  absl::StrAppend(&text, " ", absl::Hex(static_cast<uint64_t>(identity.activity)), " ",
                  absl::Hex(identity.log_term), " ", absl::Hex(identity.log_index));
  if (identity.activity != Activity::kSeeksCluster && !tells_data) return text;
  const EmptyMember& empty = identity.empty;
  absl::StrAppend(&text, " ", absl::Hex(empty.directory_id), " ", absl::Hex(empty.proof), " ",
                  absl::Hex(static_cast<uint64_t>(empty.consent)));
  if (!tells_data) return text;
  absl::StrAppend(&text, " ", absl::Hex(identity.raft_term), " ", absl::Hex(identity.revision), " ",
                  absl::Hex(static_cast<uint64_t>(identity.data)));
  if (!tells_origin) return text;
  for (const uint64_t one :
       {static_cast<uint64_t>(identity.bootstrap.origin),
        static_cast<uint64_t>(identity.bootstrap.began_at_seconds), identity.name_tag,
        identity.to_name_tag, identity.token_tag, identity.urls_tag, identity.to_urls_tag,
        static_cast<uint64_t>(identity.leads)}) {
    absl::StrAppend(&text, " ", absl::Hex(one));
  }
  return text;
}

std::optional<PeerIdentity> ParsePeerIdentity(std::string_view text) {
  std::array<uint64_t, kAllFields> fields = {};
  size_t count = 0;
  for (const absl::string_view word : absl::StrSplit(Abseil(text), ' ')) {
    if (count == fields.size() || !absl::SimpleHexAtoi(word, &fields[count])) break;
    ++count;
  }
  const auto [cluster, member, to, state, value, revision, published, to_published, upgraded,
              activity, log_term, log_index, directory_id, proof, consent, raft_term, last_revision,
              data, origin, began_at, name_tag, to_name_tag, token_tag, urls_tag, to_urls_tag,
              leads] = fields;
  constexpr auto kPublishedMax = static_cast<uint64_t>(Published::kYes);
  if (count < kCommonFields || state > static_cast<uint64_t>(IdState::kKnown) ||
      published > kPublishedMax || to_published > kPublishedMax) {
    return std::nullopt;
  }
  const bool knows_consent = consent <= static_cast<uint64_t>(Consent::kWithoutIt);
  const bool knows_origin = origin <= static_cast<uint64_t>(Origin::kForced);
  return PeerIdentity{
      cluster,
      member,
      to,
      {static_cast<IdState>(state), value, revision, upgraded != 0,
       knows_origin ? static_cast<Origin>(origin) : Origin::kUnknown,
       static_cast<int64_t>(began_at)},
      static_cast<Published>(published),
      static_cast<Published>(to_published),
      activity <= UINT8_MAX ? static_cast<Activity>(activity) : Activity::kUntold,
      log_term,
      log_index,
      {directory_id, proof, knows_consent ? static_cast<Consent>(consent) : Consent::kNothing},
      raft_term,
      static_cast<int64_t>(last_revision),
      data <= UINT8_MAX ? static_cast<DataStatus>(data) : DataStatus::kUntold,
      name_tag,
      to_name_tag,
      token_tag,
      urls_tag,
      to_urls_tag,
      leads != 0};
}

PeerIdentity IdentityInHeaders(std::string_view identity_header, std::string_view cluster_header) {
  if (const auto identity = ParsePeerIdentity(identity_header)) return *identity;
  uint64_t cluster_id = 0;
  return {.cluster_id = absl::SimpleHexAtoi(Abseil(cluster_header), &cluster_id) ? cluster_id : 0};
}

std::string FoundingIdField(uint64_t id) {
  return absl::StrCat(Abseil(kFoundingIdTag), absl::Hex(id, absl::kZeroPad16));
}

// The tag is not valid UTF-8, so no name or URL ends like this field.
std::optional<uint64_t> FoundingIdIn(std::string_view request) {
  if (request.size() < kFoundingIdDigits) return std::nullopt;
  const size_t digits = request.size() - kFoundingIdDigits;
  uint64_t id = 0;
  if (!request.substr(0, digits).ends_with(kFoundingIdTag)) return std::nullopt;
  if (!absl::SimpleHexAtoi(Abseil(request.substr(digits)), &id)) return std::nullopt;
  return id;
}

absl::Status VerifyPeer(const PeerIdentity& own, const PeerIdentity& other) {
  if (other.cluster_id == 0) {
    return absl::UnavailableError("no running member of a cluster answers at this peer URL");
  }
  if (other.cluster_id != own.cluster_id) {
    return absl::FailedPreconditionError(
        absl::StrCat(Abseil(kClusterMismatch), ": it is of cluster ", base::LogId(other.cluster_id),
                     ", not of ", base::LogId(own.cluster_id),
                     "; check the peer URLs and DNS. Restored members need the same backup"));
  }
  absl::Status status = VerifyHistory(own, other);
  status.Update(VerifyAddressee(own.to, other.member_id));
  status.Update(VerifyAddressee(other.to, own.member_id));
  return status;
}

bool SharesRemovals(const PeerIdentity& own, const PeerIdentity& other) {
  if (own.cluster_id != other.cluster_id) return false;
  if (!own.bootstrap.known() || !other.bootstrap.known()) return VerifyHistory(own, other).ok();
  return ((own.bootstrap.value ^ other.bootstrap.value) & kBootstrapLineageMask) == 0;
}

bool IsOfOtherHistory(const PeerIdentity& own, const PeerIdentity& other) {
  return other.member_id != 0 && absl::IsFailedPrecondition(VerifyPeer(own, other));
}

absl::Status VerifyAnswer(const PeerIdentity& own, const PeerIdentity& other, int status) {
  if (status == kHttpRemoved && SharesRemovals(own, other)) return absl::OkStatus();
  return VerifyPeer(own, other);
}

}  // namespace etcdd::membership
