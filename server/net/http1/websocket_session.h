#pragma once

// A WebSocket in the place of one request, as etcd's websocket proxy has it for the JSON gateway:
// what the client sends is the body of a POST, and each line of the answer becomes a message. The
// handler sees an Http1Exchange like any other. Boost.Beast speaks the protocol.
//
// A body in pieces goes on until the client closes; otherwise the first message is all of it.
// Confined to the connection's loop.

#include <memory>

#include "server/net/http1/http1.h"
#include "server/net/http1/http1_session.h"
#include "server/net/protocol_session.h"

namespace etcdd::net {

// Whether this head asks for the upgrade.
bool AsksForWebSocket(const Http1Request& head);

// Answers the upgrade that `request` asks for; what follows on the connection is the session's.
// Null when the system has no descriptors left. `options` and `host` must last until the
// owner calls OnConnectionLost, which it does before it lets go: a handler may keep the session.
std::shared_ptr<ProtocolSession> NewWebSocketSession(const Http1Options* options, SessionHost* host,
                                                     const Http1Request& request,
                                                     const Http1BodyRule& rule);

}  // namespace etcdd::net
