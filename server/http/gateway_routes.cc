#include "server/http/gateway_routes.h"

#include <algorithm>
#include <vector>

#include <google/protobuf/descriptor.h>

#include "absl/strings/str_replace.h"
#include "server/base/abseil.h"
#include "server/http/target.h"
#include "server/rpc/api_services.h"

namespace etcdd::http {
namespace {

// Sorted by path.
std::vector<GatewayRoute> MakeRoutes() {
  auto* factory = google::protobuf::MessageFactory::generated_factory();
  std::vector<GatewayRoute> routes;
  for (const rpc::Method& method : rpc::Methods()) {
    for (const std::string_view path : method.gateway_paths) {
      if (path.empty()) continue;
      const google::protobuf::MethodDescriptor& found = rpc::DescriptorOf(method);
      routes.push_back({path, method.path, found.client_streaming(), found.server_streaming(),
                        factory->GetPrototype(found.input_type()),
                        factory->GetPrototype(found.output_type())});
    }
  }
  std::sort(routes.begin(), routes.end(),
            [](const GatewayRoute& a, const GatewayRoute& b) { return a.path < b.path; });
  return routes;
}

}  // namespace

absl::Span<const GatewayRoute> GatewayRoutes() {
  static const auto& routes = *new std::vector<GatewayRoute>(MakeRoutes());
  return routes;
}

const GatewayRoute* FindGatewayRoute(std::string_view requested) {
  const std::string path = absl::StrReplaceAll(Abseil(requested), {{kEscapedSlash, "/"}});
  const auto routes = GatewayRoutes();
  const auto found = std::lower_bound(
      routes.begin(), routes.end(), std::string_view(path),
      [](const GatewayRoute& route, std::string_view wanted) { return route.path < wanted; });
  return found != routes.end() && found->path == path ? &*found : nullptr;
}

std::string WithoutPathAlias(std::string_view target) {
  for (const std::string_view alias : {"/v3beta/", "/v3alpha/"}) {
    if (target.substr(0, alias.size()) != alias) continue;
    return "/v3/" + std::string(target.substr(alias.size()));
  }
  return std::string(target);
}

}  // namespace etcdd::http
