#pragma once

// The log of a cluster that has members of etcd, or may get some: what they understand of it, and
// how older ones apply it. An entry that such a member does not know, or does not expect, ends its
// process, and does so again at each start, for the entry stays in its log. So nothing of the kind
// may be proposed. And where they decide otherwise than etcd 3.7 whether a Txn is carried out,
// members of etcdd must follow them, or the data part.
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

// Whether a write Txn may be proposed. KeyNotFound: it might put on top of a value that it has
// deleted itself, at which members of etcd end (KV-049). FailedPrecondition, with a text for the
// client: members at this level would not agree about it.
absl::Status CheckTxnForLog(membership::Version level, const etcdserverpb::TxnRequest& request);

// The entry data of a request; but for etcd 3.4 it is EncodeInternalRequest's, with etcdd's mark
// where that decides something. FailedPrecondition, with a text for the client: members at this
// level do not know the request, or it would end them.
absl::StatusOr<base::Bytes> EncodeForLog(membership::Version level, const RequestHeader& header,
                                         RequestKind kind, std::string_view body);

// Whether a branch, or one of a Txn inside it, puts or deletes.
bool MayWrite(const etcdserverpb::TxnRequest& request);

// Up to 3.6 members on which no client waits for the answer leave the ranges of a Txn out, before
// they check anything; not those of Txns inside it.
void RemoveRanges(etcdserverpb::TxnRequest* request);

// What of a Txn needs permission among lenient members (AUTH-031): neither Txns inside it, nor what
// puts read and the lease they name.
etcdserverpb::TxnRequest CheckedPart(const etcdserverpb::TxnRequest& request);

}  // namespace etcdd::apply
