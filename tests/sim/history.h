#pragma once

// What clients asked for and what they were told, with true times: the material of the checkers.
// And the event log: what the members said happened to the store, revision by revision.
//
// Confined to the simulator's thread.

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/time/time.h"
#include "proto/rpc.pb.h"
#include "tests/sim/auth_model.h"
#include "tests/sim/model.h"
#include "tests/sim/position.h"

namespace etcdd::sim {

// A client numbers its leases from its own number times this. An id that came back would be another
// lease under the same name.
inline constexpr int64_t kLeasesPerClient = 1'000'000;
// Begins the passwords that are set by their hash.
inline constexpr char kHashedPasswordPrefix[] = "hashed";

enum class OperationKind {
  kKv,         // put, delete, range or txn: all as a TxnRequest
  kCompact,
  kLeaseGrant,
  kLeaseRevoke,
  kLeaseRenew,
  kLeaseTimeToLive,
  kLeaseList,
  kAuthChange,
  kLogin,
  kUserGet,
  // Of queues, from here on.
  kLock,
  kUnlock,
  kCampaign,
  kProclaim,
  kResign,
  kLeader,
  kObserve,  // the stream, and each of its messages as an operation of its own
};

enum class Result {
  kPending,  // no answer (yet): it may have happened, or may still happen
  kOk,
  kRefused,  // answered with an error that means: it has not happened and will not
  kUnknown,  // answered with an error that leaves it open
};

// How a client's library goes on after an attempt (retry_rules.h).
enum class Retry {
  kNone,
  kTransparent,  // gRPC sends a refused stream again
  kByLibrary,
  kAfterLogin,  // the library gets a new token first
};

struct Operation;

struct Caller {
  std::string user = {};             // empty: anonymous
  const Operation* login = nullptr;  // whose token it shows; null: it shows a certificate

  std::string token() const;
  std::string certificate_name() const { return login == nullptr ? user : ""; }
  std::string Describe() const;
};

// One attempt of a call.
struct Operation {
  uint64_t id = 0;
  uint64_t call_id = 0;  // the id of the call's first attempt
  int client = 0;
  OperationKind kind = OperationKind::kKv;
  int member = 0;
  uint64_t member_life = 0;  // which of its runs
  absl::Duration call;
  absl::Duration end = absl::InfiniteDuration();
  Result result = Result::kPending;
  std::string error;
  // An attempt that is repeated must have no effect, so its result is kRefused. The exception is a
  // call that its library declares idempotent.
  Retry retry = Retry::kNone;
  Caller caller;
  // The client gives up after this time: by the request's deadline, or by cancelling it. May be
  // infinite.
  absl::Duration patience = absl::Seconds(10);
  bool tells_deadline = false;
  // At most one of them; neither: from the JSON gateway.
  bool from_go_client = false;
  bool from_jetcd = false;
  // Of the member, when the request arrived and when the last that the client heard left.
  Position arrival;
  Position answer;
  int64_t newest_revision = 0;  // of any member, when the client heard that
  uint64_t newest_auth_step = 0;  // likewise
  // Of a stream: when its first message came.
  absl::Duration established = absl::InfiniteDuration();

  // kKv.
  etcdserverpb::TxnRequest request;
  bool read_only = false;
  bool serializable = false;
  bool streamed = false;  // a range by RangeStream
  etcdserverpb::TxnResponse response;
  // Of the answer's header; 0: none.
  int64_t revision = 0;
  // kCompact.
  int64_t compact_revision = 0;
  // Leases. `ttl_seconds`: as answered.
  int64_t lease = 0;
  int64_t ttl_seconds = 0;
  bool with_keys = false;
  std::vector<int64_t> leases;  // as listed
  // kAuthChange.
  AuthChange change;
  // The user of a login or UserGet, or the name of a queue.
  std::string name;
  // The password of a login, or the value of a candidate.
  std::string value;
  std::string token;               // as answered
  std::vector<std::string> names;  // as answered: the keys of a lease, the roles of a user
  // The key in a queue, as answered. Proclaim and Resign send its create revision.
  mvccpb::KeyValue pair;

  bool Changed() const;  // a kKv answer that tells of a change
  bool IsLinearizable() const;
  bool IsOfQueue() const { return kind >= OperationKind::kLock; }
  std::string QueueKey() const;  // LOCK-001
  std::string Describe() const;
};

// The names of all locks and elections begin with q, and no other key does.
inline bool IsQueueKey(std::string_view key) { return key.starts_with('q'); }
inline KeySpan QueueSpan(const std::string& name) { return {name + '/', name + '0'}; }

// What the text of an error says: the caller may not; its token is no good; its password is none.
bool IsAccessError(const std::string& error);
bool IsTokenError(const std::string& error);
bool IsWrongPassword(const std::string& error);

// By revision, the requests of which one has made it. Null among them: or a member has, by itself.
using Askers = std::map<int64_t, std::vector<const Operation*>>;

struct History {
  // References stay valid.
  std::deque<Operation> operations;
  int64_t newest_revision = 0;  // of any member so far
  uint64_t newest_auth_step = 0;  // likewise

  Operation& Begin(Operation operation) {
    operation.id = operations.size() + 1;
    if (operation.call_id == 0) operation.call_id = operation.id;
    operations.push_back(std::move(operation));
    return operations.back();
  }
};

// Collects the events of all revisions from all members, who must agree.
class EventLog {
 public:
  // A member delivered these events as those of `revision` at true time `now`. An error text when
  // that contradicts what was said before.
  std::optional<std::string> Add(int64_t revision, const Events& events, absl::Duration now);

  const Model& model() const { return model_; }
  int64_t revision() const { return model_.revision(); }
  // When the revision was first seen: an upper bound for when it was first applied.
  absl::Duration first_seen(int64_t revision) const {
    return first_seen_[static_cast<size_t>(revision - Model::kFirstRevision - 1)];
  }
  // Revisions nobody delivered lie before some that were delivered.
  bool HasGap() const { return !early_.empty(); }

 private:
  struct Early {
    Events events;
    absl::Duration seen;
  };

  std::optional<std::string> Append(const Events& events, absl::Duration seen);

  Model model_;
  std::vector<std::string> fingerprints_;
  std::vector<absl::Duration> first_seen_;
  std::map<int64_t, Early> early_;
};

}  // namespace etcdd::sim
