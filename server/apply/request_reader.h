#pragma once

// The one parser of requests in the log. Apply carries out what it reads, and stops at what it does
// not read; so nothing is proposed that has not passed it.
//
// Free functions; thread-safe.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "proto/rpc.pb.h"
#include "server/apply/wire.h"

namespace etcdd::apply {

// The views point into the body, or into the message.
struct ParsedRequest {
  PutView put;
  DeleteRangeView delete_range;
  V2RequestView v2;
  // For all other kinds, of the type that raft_internal.proto names.
  std::unique_ptr<google::protobuf::Message> message;

  template <typename Message>
  Message& as() const {
    return static_cast<Message&>(*message);
  }
};

// Reads what any supported etcd and any earlier etcdd may have written. nullopt: the kind, or an
// operation of a Txn, is unknown, or the bytes are no such request. `of_old_etcd`: the log is that
// of etcd up to 3.6, for which a tag above 32 bits is an unknown field; etcdd 0.2 cuts the tag.
std::optional<ParsedRequest> ReadRequest(RequestKind kind, std::string_view body,
                                         bool of_old_etcd = false);

// No member validates such a request, and the store takes none.
bool HasEmptyKey(RequestKind kind, const ParsedRequest& request);

struct LogBody {
  std::optional<std::string> rewritten;  // nullopt: the body goes into the log as it is
  int depth = 0;                         // as proto::kDepthMax counts it
};
// What is to be proposed for `body`: bytes that mean what the member has validated, to ReadRequest
// and to all other programs. etcd up to 3.6 ends at a field of the wrong wire type, and takes the
// last of two messages where others merge them; etcd 3.7 ends at text that is not UTF-8. Error:
// InvalidArgument.
absl::StatusOr<LogBody> BodyForLog(RequestKind kind, std::string_view body);

// Why a member stops at the entry with this index and term. It is neither a client's error nor
// damage of the member's files: a copy from another member would not help.
absl::Status UnreadableEntry(uint64_t index, uint64_t term, std::string_view what);
// Such a `what`, for a request that ReadRequest does not read.
std::string UnreadableRequestText(RequestKind kind);

}  // namespace etcdd::apply
