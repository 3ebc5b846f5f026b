#pragma once

// Keeps the raft log compatible with etcd, in a cluster that has or may get etcd members. An entry
// that etcd does not know or expect crashes it, and again at each restart, since the entry stays in
// its log. So no such entry may be proposed. Where an older etcd accepts or rejects a Txn
// differently from 3.7, etcdd must do the same, or the members' data diverges.
//
// Levels are those of membership/etcd_release.h. Free functions; thread-safe.

#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/apply/wire.h"
#include "server/membership/cluster_version.h"

namespace etcdserverpb {
class TxnRequest;
}

namespace etcdd::apply {

// Checks that a write Txn may be proposed. KeyNotFound: it may delete a key and then put it with
// ignore_value or ignore_lease, which crashes etcd (KV-049). FailedPrecondition, with a text for
// the client: members at this level would disagree about its outcome.
absl::Status CheckTxnForLog(membership::Version level, const etcdserverpb::TxnRequest& request);

// Encodes a request with EncodeInternalRequest, and adds etcdd's mark where it affects the outcome.
// For etcd 3.4, member attributes become a v2 request instead. FailedPrecondition, with a text for
// the client: members at this level do not know the request, or would crash on it.
absl::StatusOr<base::Bytes> EncodeForLog(membership::Version level, const RequestHeader& header,
                                         RequestKind kind, std::string_view body);

// Whether a branch, or one of a Txn inside it, puts or deletes.
bool MayWrite(const etcdserverpb::TxnRequest& request);

// Removes the Txn's range operations, but not those of nested Txns. Up to 3.6, an etcd member with
// no waiting client does this before any check.
void RemoveRanges(etcdserverpb::TxnRequest* request);

// Returns the part of a Txn that lenient releases (IsLenient) check permissions for: the Txn
// without its nested Txns, and without the prev_kv and lease of its puts (AUTH-031).
etcdserverpb::TxnRequest CheckedPart(const etcdserverpb::TxnRequest& request);

}  // namespace etcdd::apply
