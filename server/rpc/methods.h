#pragma once

// The one table of methods: what each needs of its caller, where its keys are, and how learners,
// the JSON gateway and the proxy treat it. A program that knows a method without a row does not
// start.
//
// Constant data; thread-safe.

#include <array>
#include <string_view>

#include "absl/types/span.h"

namespace etcdd::rpc {

// What the caller must have while authentication is on. permissions.h checks it. A few methods
// may be exempt (Authorizer::IsExempt).
enum class Permission {
  kAnyone,             // not even a valid token
  kUser,               // any user (AUTH-035)
  kRoot,               // the role root (AUTH-033)
  kRootToChange,       // any user lists alarms; root raises and ends them
  kRootOrThatUser,     // AUTH-034
  kRootOrRoleHolder,   // AUTH-034
  kReadRange,          // AUTH-032
  kReadWatchedRange,   // for each watch of the stream (WATCH-007)
  kWrittenKeys,        // all keys of its log entry; apply checks them (AUTH-036)
  kTxnKeys,            // AUTH-031; apply checks a Txn that writes
  kWriteLeaseKeys,     // AUTH-062
  kReadKeysOfLeases,   // AUTH-064
  kReadSomeOfPrefix,   // any key under the prefix; the answer leaves out the others
  kReadQueue,          // the keys of a lock or an election (ELEC-007)
  kReadQueueWriteOwn,  // the same, and the caller's own key in it
};

// CLUS-031. Of ranges a learner serves only the serializable ones. A standby serves all.
enum class Learners { kRefuse, kServe };

// What the gRPC proxy does with a request.
enum class Proxy {
  kNever,        // it is about the process that is asked
  kRepeat,       // changes nothing, so another member may be asked when the first was lost
  kOnce,         // writes no key but those that it names
  kOnceAndDrop,  // may change any key or permission: cached replies are dropped
};

// Where request and reply name keys, for the proxy's namespace and cache and for the log.
// kUsage: as usage.proto says for each method.
enum class Keys { kNone, kRange, kRangeStream, kPut, kDeleteRange, kTxn, kLeaseTimeToLive, kUsage };

// No column has a default, so the compiler asks for each.
struct Method {
  std::string_view path;  // "/etcdserverpb.KV/Put"
  Permission permission;
  Learners learners;
  Proxy proxy;
  Keys keys;
  std::array<std::string_view, 2> gateway_paths;  // "/v3/kv/put"; empty: none

  // "Put".
  std::string_view name() const { return path.substr(path.rfind('/') + 1); }
  // Locks and elections give all errors of the store the code Unknown (LOCK-007).
  bool is_recipe() const { return path.starts_with("/v3"); }
};

absl::Span<const Method> Methods();

// Ends the process when there is no such row.
const Method& MethodAt(std::string_view path);

}  // namespace etcdd::rpc
