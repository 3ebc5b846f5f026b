#pragma once

// All below /console/: the page, and the calls of the API that it makes.
//
//   /console/NAME            a file of the page
//   /console/settings.json   what the page may do
//   /console/api/PATH        the route PATH of the JSON gateway, if the page needs it
//
// It grants nothing: a call reaches the dispatcher with the caller's own token. It refuses other
// origins, whatever --cors and --host-whitelist allow them elsewhere.
//
// Confined to the loop.

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/http/gateway.h"
#include "server/net/http1/http1.h"

namespace etcdd::console {

struct SiteOptions {
  bool allows_changes = false;
  // Names that the Host of a request without TLS may have, besides localhost and addresses.
  std::vector<std::string> hosts;
  // Not empty: each call needs it as its Authorization. For a dispatcher with a login of its own.
  std::string code;
  size_t message_bytes_max = 2 << 20;
};

class Site {
 public:
  // What `parts` points to must outlive all exchanges served.
  Site(const http::GatewayParts& parts, SiteOptions options);

  static bool Owns(const net::Http1Request& request);
  net::Http1BodyRule BodyRule(const net::Http1Request& head) const;
  // Requires: Owns(request), and its body was read by BodyRule.
  void Serve(std::shared_ptr<net::Http1Exchange> exchange) const;

 private:
  // The answer to a request that another page may have made.
  std::optional<net::Http1Response> Refusal(const net::Http1Request& request) const;
  net::Http1Response File(std::string_view name) const;
  void ServeCall(std::string_view path, std::shared_ptr<net::Http1Exchange> exchange) const;

  const SiteOptions options_;
  const http::Gateway gateway_;
};

}  // namespace etcdd::console
