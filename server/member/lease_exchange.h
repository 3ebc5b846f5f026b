#pragma once

// What members ask their leader about leases over its peer URLs, in the bytes of both ends
// (peer-protocol.md section 1): the member asks, http/peer_pages answers.
//
// Thread-safe: plain data and functions without state.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/auth/auth_info.h"
#include "server/lease/lessor.h"
#include "server/membership/peer_client.h"

namespace etcdd::server {

// A lease as LeaseTimeToLive tells of it.
struct LeaseInfo {
  int64_t ttl_seconds = -1;  // remaining; -1: no such lease
  int64_t granted_ttl_seconds = 0;
  std::string key_fields;  // as they are in the reply: a lease may have very many keys

  // Estimates the size of `key_fields` for `keys` keys whose lengths add up to `key_bytes`.
  static uint64_t BytesOf(uint64_t keys, uint64_t key_bytes);
  // Makes room for so many bytes of keys, and for the rest of a reply.
  void Reserve(uint64_t bytes);
  void AddKey(std::string_view key);
  // Stops at the first error and returns it.
  absl::Status ForEachKey(absl::FunctionRef<absl::Status(std::string_view key)> visit) const;
};

using LeaseInfoDone = absl::AnyInvocable<void(absl::StatusOr<LeaseInfo>)>;

// A LeaseTimeToLiveResponse, made in the memory of `info`. `header`: its encoded header field
// (LocalMember::AppendHeader).
std::string LeaseInfoResponse(std::string header, int64_t id, LeaseInfo info);

// OK if the leader has answered: with the lease, or that it is gone. Errors: kAuthOldRevision,
// kTimeout.
absl::Status LeaseReplyStatus(const absl::StatusOr<PeerReply>& reply);

// The asking member names its client, and the auth revision at which it has judged it. A leader
// that would not let the client in by what it knows does nothing, and answers with this status.
// etcd neither sends nor reads the header.
inline constexpr char kCallerHeader[] = "X-Etcdd-Caller";
inline constexpr int kHttpOldAuthRevision = 412;
// A caller whose permissions the leader does not check.
inline const auth::AuthInfo kUncheckedCaller{{}, auth::kAnyRevision};
// The revision, a colon, and the name in base64.
std::string EncodeCaller(const auth::AuthInfo& authorized);
// kUncheckedCaller if `header` is no such text.
auth::AuthInfo ParseCaller(std::string_view header);

// --- POST /leases: a renewal

PeerRequest RenewalRequest(int64_t id);
// nullopt: it is no such request.
std::optional<int64_t> ParseRenewalRequest(const std::string& body);
// Of a lease that was renewed; one that is gone is answered with 404.
std::string RenewalReplyBody(int64_t id, int64_t ttl_seconds);
// The TTL in seconds; 0: the lease is gone.
int64_t ParseRenewalReply(const PeerReply& reply);

// --- POST /etcdd/keepalives: a batch of renewals

inline constexpr char kKeepAlivesPath[] = "/etcdd/keepalives";
inline constexpr size_t kKeepAliveBatchBytesMax = 32 << 10;

// What a member knows of a keepalive's sender. It lets the leader authorize the sender however far
// that member lags.
struct LeaseCaller {
  // With a password stamp the name also holds at later auth revisions, until the password changes.
  auth::AuthInfo authorized = kUncheckedCaller;
  std::string token = {};  // only of a login that the member has not applied
  bool refused_by_member = false;

  friend bool operator==(const LeaseCaller&, const LeaseCaller&) = default;
};
struct KeepAlive {
  int64_t id = 0;
  std::shared_ptr<const LeaseCaller> caller;  // shared by the keepalives of a stream
};
// An upper bound. `previous` is null for the first one of a batch.
size_t BytesInBatch(const KeepAlive& keepalive, const KeepAlive* previous);
PeerRequest KeepAlivesRequest(const std::vector<KeepAlive>& keepalives);
// Empty: it is no such request.
std::vector<KeepAlive> ParseKeepAlivesRequest(std::string_view body);

// The result of a keepalive is the TTL in seconds, 0 if the lease is gone, or one of these.
inline constexpr int64_t kKeepAliveRefused = -1;    // the leader does not accept the caller
inline constexpr int64_t kKeepAliveFailed = -2;     // ask whoever leads again
inline constexpr int64_t kKeepAliveUndecided = -3;  // it waits for apply: ask for it alone
std::string KeepAlivesReplyBody(const std::vector<int64_t>& results);
std::vector<int64_t> ParseKeepAlivesReply(const PeerReply& reply);

// --- POST /leases/internal: the time a lease has left, and its keys

struct LeaseInfoQuestion {
  int64_t id = 0;
  bool with_keys = false;
  uint64_t auth_revision = auth::kAnyRevision;  // travels in the header above
};
PeerRequest LeaseInfoRequest(const LeaseInfoQuestion& question);
// nullopt: it is no such request.
std::optional<LeaseInfoQuestion> ParseLeaseInfoRequest(const std::string& body);
std::string LeaseInfoReplyBody(std::string header, int64_t id, LeaseInfo info);
LeaseInfo ParseLeaseInfoReply(const PeerReply& reply);

// --- POST /etcdd/lease-times: from a former leader to the next one

inline constexpr char kLeaseTimesPath[] = "/etcdd/lease-times";
// So many fit into the 64 KiB of a request.
inline constexpr size_t kLeaseTimesPerPageMax = 4000;

// One page. It holds for the leases that the log had at `applied_index`, and counts all renewals up
// to the end of `term`.
struct LeaseTimes {
  uint64_t cluster_id = 0;
  uint64_t term = 0;
  uint64_t applied_index = 0;
  std::vector<lease::TimeLeft> times;
};
PeerRequest LeaseTimesRequest(const LeaseTimes& page);
// nullopt: it is no such request.
std::optional<LeaseTimes> ParseLeaseTimesRequest(std::string_view body);

}  // namespace etcdd::server
