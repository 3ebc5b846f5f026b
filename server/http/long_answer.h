#pragma once

// Sends a long reply as JSON, as fast as the client reads it. A thread makes one piece at a time,
// so long answers take turns, and each holds its reply and about a megabyte of text.
//
// Confined to the loop that owns the connection.

#include <google/protobuf/message.h>

#include <memory>

#include "server/base/reply.h"
#include "server/http/gateway_call.h"
#include "server/net/http1/http1.h"

namespace etcdd::http {

// Takes over the callbacks of `exchange`. The reply counts as unread until it is sent.
void SendLongAnswer(const GatewayParts& parts, const google::protobuf::Message& prototype,
                    base::Reply reply, std::shared_ptr<net::Http1Exchange> exchange);

}  // namespace etcdd::http
