// Feeds an HTTP/1.1 session with good conversations, damaged: bodies with a length and in chunks,
// several requests in one packet, upgrades.

#include "server/net/http1/http1_session.h"

#include <memory>
#include <string>

#include "tests/fuzz/driver.h"
#include "tests/fuzz/session_host.h"

namespace etcdd::testing {
namespace {

bool FuzzHttp1Session(std::string_view input) {
  static SessionHost host;
  return host.Run(
      std::make_unique<net::Http1Session>(&host.http, static_cast<net::SessionHost*>(&host)),
      input);
}

const Target kHttp1SessionTarget("http1_session", FuzzHttp1Session);

}  // namespace
}  // namespace etcdd::testing
