#pragma once

// What a line says of a request beside its keys: whom it is about, which lease, member or role.
// Fields are chosen from a list of names, so a new field is not shown until it is added there.
//
// Free functions, thread-safe.

#include <string>
#include <string_view>

#include "raft/conf_change.h"
#include "server/apply/wire.h"
#include "server/rpc/audit/event.h"
#include "server/rpc/methods.h"

namespace etcdd::audit {

// For a request of this method.
void AddDetails(const rpc::Method& method, std::string_view request, Event* event);
// For the request in an entry.
void AddDetails(apply::RequestKind kind, std::string_view request, Event* event);
// For a change of members. It sets the method, too.
void AddDetails(const raft::ConfChange& change, Event* event);

// "put", "lease_revoke": as raft_internal.proto names it.
std::string NameOf(apply::RequestKind kind);

}  // namespace etcdd::audit
