// Feeds a WebSocket with frames, good and damaged, behind a handshake that is always good. Frames
// carry the mask zero, so that a change of a byte is a change of a byte.

#include "server/net/http1/websocket_session.h"

#include <memory>
#include <string>

#include "tests/fuzz/driver.h"
#include "tests/fuzz/session_host.h"

namespace etcdd::testing {
namespace {

std::string Upgrade(std::string_view target) {
  return "GET " + std::string(target) +
         " HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
         "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
}

bool FuzzWebsocket(std::string_view input) {
  static SessionHost host;
  if (input.empty()) return false;
  auto session =
      std::make_unique<net::Http1Session>(&host.http, static_cast<net::SessionHost*>(&host));
  session->Receive(Upgrade(input.back() == 'w' ? "/ws" : "/wsp"));
  return host.Run(std::move(session), input);
}

const Target kWebsocketTarget("websocket", FuzzWebsocket);

}  // namespace
}  // namespace etcdd::testing
