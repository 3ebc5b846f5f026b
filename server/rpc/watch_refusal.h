#pragma once

// How a member and the gRPC proxy tell a client that it may not watch (WATCH-006, WATCH-008).
//
// Patroni 3.0 and python-etcd3 ignore a response that refuses or cancels a watch, and wait for
// ever. So a stream that can deliver nothing any more also ends, with an error.
//
// Thread-safe: no state.

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "server/rpc/call.h"

namespace etcdd::rpc {

// Returns `refusal` as the cancel_reason of a response.
std::string CancelReason(const absl::Status& refusal);
// The reverse. Returns OK if the watch has ended for another reason, such as a compaction.
absl::Status RefusalOf(std::string_view cancel_reason);

// Whether the status rejects a caller for its login or its permissions.
bool IsAccessError(const absl::Status& status);

// Whether a stream without watches must end, if its last creation was answered with `refusal`.
// It must if no later creation can succeed. `is_half_closed`: the client sends no more.
bool EndsEmptyStream(const CallContext& client, const absl::Status& refusal, bool is_half_closed);

// Returns the status that ends a client's stream of watches because of `error`. Over gRPC an
// access error becomes Unavailable. Only after that code do etcd's Go client and jetcd resume.
absl::Status EndOfWatches(const CallContext& client, const absl::Status& error);

}  // namespace etcdd::rpc
