#pragma once

// KV.RangeStream (KV-060..067): a Range whose answer comes in chunks, all read at one revision, so
// that a long answer needs little memory on either side.
//
// Confined to the loop.

#include <memory>

#include "server/member/local_member.h"
#include "server/rpc/authorized_stream.h"

namespace etcdd::rpc {

// Chunks begin with so many keys and then grow or shrink with the size of the messages (KV-064).
inline constexpr int64_t kFirstChunkKeysMax = 10;

void ServeRangeStream(server::LocalMember* server, server::Reads* reads,
                      std::shared_ptr<AuthorizedStream> stream);

}  // namespace etcdd::rpc
