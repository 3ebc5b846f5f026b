#pragma once

// Decides whether the other end of a peer connection is the intended member, of the same cluster
// and with the same history. An address proves none of these. Every peer request and every answer
// carries its sender's identity, and both ends call VerifyPeer (ADR 0024).
//
// Values and pure functions.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"

namespace etcdd::membership {

inline constexpr char kClusterIdHeader[] = "X-Etcd-Cluster-ID";
inline constexpr char kPeerIdentityHeader[] = "X-Etcdd-Identity";
// etcd's refusal of a member of another cluster.
inline constexpr std::string_view kClusterMismatch = "cluster ID mismatch";
// The HTTP status that tells a member that it was removed.
inline constexpr int kHttpRemoved = 410;
// --force-new-cluster keeps these bits of the bootstrap id. So the members that it removes can tell
// the forced member from a stranger, and stop.
inline constexpr uint64_t kBootstrapLineageMask = 0xffffffff00000000;

// How a history began. A member that joins takes the origin of its cluster. The numbers are sent
// and stored.
enum class Origin : uint8_t {
  kUnknown = 0,  // under etcd, or etcdd 1.4 or older
  kCreatedEmpty = 1,
  kRestored = 2,
  kFailedOver = 3,  // by `etcddutl failover`
  kForced = 4,      // by --force-new-cluster
};

// What a member knows of its cluster's bootstrap id.
struct BootstrapId {
  // The numbers are sent and stored.
  enum class State : uint8_t {
    kUntold = 0,    // etcd, an older etcdd, or a member that is starting
    kMissing = 1,   // the member joined or was upgraded, and has not learned the id
    kChoosing = 2,  // as kMissing, and it may be choosing one
    kFounding = 3,  // founded or restored, and not published yet; `value` is its candidate
    kKnown = 4,
  };
  State state = State::kUntold;
  uint64_t value = 0;
  // The store's revision when the cluster was founded (1) or restored. 0 in a cluster that has had
  // a member without bootstrap ids.
  uint64_t first_revision = 0;
  // The member has no id, and its data comes from etcd or an older etcdd.
  bool upgraded = false;
  Origin origin = Origin::kUnknown;
  int64_t began_at_seconds = 0;  // Unix time, only to be shown; 0: not known

  bool known() const { return state == State::kKnown; }
  bool operator==(const BootstrapId&) const = default;
};

// The recorded origin, or else the one that the first revision shows.
Origin OriginOf(const BootstrapId& id);

// The id on which all of `told` that know one agree. State::kMissing if none does, or two differ.
BootstrapId CommonBootstrapId(const std::vector<BootstrapId>& told);

// Whether a member list shows that a member has published its client URLs. The numbers are sent.
enum class Published : uint8_t { kUnknown = 0, kNo = 1, kYes = 2 };

// What a member does while it runs no raft. The numbers are sent.
enum class Activity : uint8_t {
  kUntold = 0,  // it runs raft, is starting, or is etcd
  kSeeksCluster = 1,
  kFounds = 2,
  kRestores = 3,
  kRepairs = 4,
  kWaitsForRelease = 5,
  kWaitsWithData = 6,   // it has data that it may not serve
  kPlansFailover = 7,   // it still gives way to a member with more writes
  kClaimsFailover = 8,  // it may have become the only voter already
};

// What an empty member allows the founder to do. Each member may know of data that the founder
// cannot see. kWithoutIt is a standby's: it allows both, and joins later. The numbers are sent.
enum class Consent : uint8_t { kNothing = 0, kRestore = 1, kRestoreOrFound = 2, kWithoutIt = 3 };

// What a member with `auto` and without any data tells while it seeks its cluster.
struct EmptyMember {
  uint64_t directory_id = 0;  // 0: the sender is no such member
  uint64_t proof = 0;         // ShortProof of its id, name, member list, token and join secret
  Consent consent = Consent::kNothing;

  bool operator==(const EmptyMember&) const = default;
};

// The first 64 bits of a JoinProof; 0 for a text that is none.
uint64_t ShortProof(std::string_view proof);

// What a member knows about the worth of its data. The numbers are sent.
enum class DataStatus : uint8_t {
  kUntold = 0,    // clients may have written to it
  kUnused = 1,    // no client has stored anything
  kYields = 2,    // the member will not serve it beside another history
  kReplaced = 3,  // the member has seen the cluster of a failover that removed it
};

// What one end says about itself and about the member that it addresses. An id of 0 is not known.
struct PeerIdentity {
  uint64_t cluster_id = 0;
  uint64_t member_id = 0;
  uint64_t to = 0;
  BootstrapId bootstrap = {};
  Published published = Published::kUnknown;
  Published to_published = Published::kUnknown;
  Activity activity = Activity::kUntold;
  // The member's last entry; during a failover, the last one of its former cluster. 1.2.0 tells it
  // only then.
  uint64_t log_term = 0;
  uint64_t log_index = 0;
  EmptyMember empty = {};  // only with Activity::kSeeksCluster
  // The highest that the member knows, also of a cluster that has replaced its own.
  uint64_t raft_term = 0;
  int64_t revision = 0;
  DataStatus data = DataStatus::kUntold;
  // These tell a peer with another history from a stranger at its address (meeting.h). They are 0
  // if the sender runs no raft, or lists no name for the addressee.
  uint64_t name_tag = 0;
  uint64_t to_name_tag = 0;
  uint64_t token_tag = 0;
  uint64_t urls_tag = 0;
  uint64_t to_urls_tag = 0;
  bool leads = false;  // 1.5.0 does not tell it

  bool operator==(const PeerIdentity&) const = default;
};

// A checksum of a member's name; 0 only for the empty name.
uint64_t NameTag(std::string_view name);
// A checksum of 16 bits for each of a member's last four peer URLs.
uint64_t UrlsTag(const std::vector<std::string>& urls);
// Whether two such tags have a URL in common.
bool ShareUrl(uint64_t a, uint64_t b);
// A checksum of --initial-cluster-token, too short to reveal it; never 0.
uint64_t TokenTag(std::string_view token);

// The value of kPeerIdentityHeader. The parser ignores fields that a later release appends.
std::string EncodePeerIdentity(const PeerIdentity& identity);
std::optional<PeerIdentity> ParsePeerIdentity(std::string_view text);
// The sender by the two headers. etcd and older releases send at most the cluster id.
PeerIdentity IdentityInHeaders(std::string_view identity_header, std::string_view cluster_header);

// The founder appends its bootstrap id to its ClusterMemberAttrSetRequest, as field 1001. Other
// programs skip that field.
std::string FoundingIdField(uint64_t id);
std::optional<uint64_t> FoundingIdIn(std::string_view request);

// FailedPrecondition: `other` is of another cluster or history; the text has the remedy.
// Unavailable: it is another member, or names no cluster.
absl::Status VerifyPeer(const PeerIdentity& own, const PeerIdentity& other);
// Whether the two may tell each other of a removal, whichever members they are.
bool SharesRemovals(const PeerIdentity& own, const PeerIdentity& other);
// Whether `other` names its member, and is of another cluster or history.
bool IsOfOtherHistory(const PeerIdentity& own, const PeerIdentity& other);
// VerifyPeer for an answer with this HTTP status.
absl::Status VerifyAnswer(const PeerIdentity& own, const PeerIdentity& other, int status);

}  // namespace etcdd::membership
