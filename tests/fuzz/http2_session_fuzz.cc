// Feeds an HTTP/2 session with anything that could come from a client: good conversations of gRPC
// calls, streams and pages, damaged. Half of the inputs lack the preface, so that they are spent
// on frames.

#include "server/net/http2/http2_session.h"

#include <memory>
#include <string>

#include "tests/fuzz/driver.h"
#include "tests/fuzz/session_host.h"

namespace etcdd::testing {
namespace {

bool FuzzHttp2Session(std::string_view input) {
  static SessionHost host;
  static net::OutputPool outputs;
  static net::InputThrottle feed(&host.loop(), &host.client_memory());
  static net::Http2Options options;
  options.dispatcher = &host.services;
  options.message_bytes_max = 4096;
  if (input.size() < 2) return false;
  auto session = std::make_unique<net::Http2Session>(
      &options, static_cast<net::SessionHost*>(&host), &outputs, &feed, &host.http);
  if (input[1] == '\0') session->Receive(net::kPreface);
  return host.Run(std::move(session), input);
}

const Target kHttp2SessionTarget("http2_session", FuzzHttp2Session);

}  // namespace
}  // namespace etcdd::testing
