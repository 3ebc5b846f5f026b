#include "server/http/gateway_routes.h"

#include <algorithm>
#include <vector>

#include <google/protobuf/descriptor.h>

#include "absl/strings/str_replace.h"
#include "proto/overview.pb.h"
#include "proto/rpc.pb.h"
#include "proto/top.pb.h"
#include "proto/usage.pb.h"
#include "proto/v3election.pb.h"
#include "proto/v3lock.pb.h"
#include "server/base/abseil.h"
#include "server/base/check.h"
#include "server/http/target.h"
#include "server/rpc/methods.h"

namespace etcdd::http {
namespace {

// Sorted by path.
std::vector<GatewayRoute> MakeRoutes() {
  // The descriptors of these files are linked in through their messages.
  etcdserverpb::PutRequest::descriptor();
  v1::UsageEntry::descriptor();
  v3lockpb::LockRequest::descriptor();
  v3electionpb::CampaignRequest::descriptor();
  v1::TopRequest::descriptor();
  v1::OverviewRequest::descriptor();
  auto* factory = google::protobuf::MessageFactory::generated_factory();
  std::vector<GatewayRoute> routes;
  for (const rpc::Method& method : rpc::Methods()) {
    for (const std::string_view path : method.gateway_paths) {
      if (path.empty()) continue;
      std::string name(method.path.substr(1));
      std::replace(name.begin(), name.end(), '/', '.');
      const auto* found =
          google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(name);
      ETCDD_CHECK(found != nullptr);
      routes.push_back({path, method.path, found->client_streaming(), found->server_streaming(),
                        factory->GetPrototype(found->input_type()),
                        factory->GetPrototype(found->output_type())});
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
