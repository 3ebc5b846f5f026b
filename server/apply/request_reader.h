#pragma once

// The only parser of requests in the raft log. A member stops at an entry that it cannot parse, so
// every request must pass this parser before it is proposed.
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

// Owns a message, with its arena if it has one.
struct MessageDeleter {
  void operator()(google::protobuf::Message* message) const;
};
template <typename Message>
using OwnedMessage = std::unique_ptr<Message, MessageDeleter>;

// An empty message for a wide Txn (wide_txn.h). It lies in an arena, which the loop frees in one
// short step. All blocks have one size, so the next wide Txn reuses them.
OwnedMessage<etcdserverpb::TxnRequest> NewWideTxn();

// The views point into the body, or into the message.
struct ParsedRequest {
  PutView put;
  DeleteRangeView delete_range;
  V2RequestView v2;
  // For all other kinds, of the type that raft_internal.proto names.
  OwnedMessage<google::protobuf::Message> message;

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

// Whether a Put, DeleteRange or Txn has an empty key. Apply refuses it: the store takes none.
bool HasEmptyKey(RequestKind kind, const ParsedRequest& request);

struct LogBody {
  std::optional<std::string> rewritten;  // nullopt: the body goes into the log as it is
};
// Returns the bytes to propose for `body`, so that ReadRequest and etcd parse the request that this
// member validated. etcd up to 3.6 crashes on a field of the wrong wire type, and takes the last of
// two messages where others merge them; etcd 3.7 crashes on text that is not UTF-8. Error:
// InvalidArgument.
absl::StatusOr<LogBody> BodyForLog(RequestKind kind, std::string_view body);

// Why a member stops at the entry with this index and term. It is neither a client's error nor
// damage of the member's files: a copy from another member would not help.
absl::Status UnreadableEntry(uint64_t index, uint64_t term, std::string_view what);
// The `what` of UnreadableEntry for a request that ReadRequest cannot parse.
std::string UnreadableRequestText(RequestKind kind);

}  // namespace etcdd::apply
