#include "server/proxy/endpoint_sync.h"

#include <utility>
#include <vector>

#include "proto/rpc.pb.h"
#include "server/base/log.h"

namespace etcdd::proxy {

EndpointSync::EndpointSync(Upstream* upstream, absl::Duration interval)
    : upstream_(upstream), interval_(interval), timer_([this] { Ask(); }) {
  timer_.Schedule(&upstream_->loop().timers(), upstream_->loop().now() + interval_);
}

void EndpointSync::Ask() {
  // A member without a quorum may know none of the current members.
  etcdserverpb::MemberListRequest request;
  request.set_linearizable(true);
  RequestStart start;
  start.method = "/etcdserverpb.Cluster/MemberList";
  start.deadline = upstream_->loop().now() + absl::Seconds(5);
  upstream_->Ask(std::move(start), request.SerializeAsString(), true,
                 [this](const absl::Status& status, const std::string& reply) {
                   if (status.ok()) {
                     OnMembers(reply);
                   } else {
                     ETCDD_LOG(kWarn, "Auto sync endpoints failed.", {base::LogField(status)});
                   }
                   timer_.Schedule(&upstream_->loop().timers(),
                                   upstream_->loop().now() + interval_);
                 });
}

void EndpointSync::OnMembers(const std::string& reply) {
  etcdserverpb::MemberListResponse response;
  if (!response.ParseFromString(reply)) return;
  std::vector<net::DialTarget> endpoints;
  for (const etcdserverpb::Member& member : response.members()) {
    // Without a name it has not started, and learners refuse most requests.
    if (member.name().empty() || member.islearner()) continue;
    for (const std::string& url : member.clienturls()) {
      auto target = net::ParseDialUrl(url);
      if (target.ok()) {
        endpoints.push_back(*std::move(target));
      } else if (!std::exchange(has_warned_, true)) {
        // A proxy that was given no address lists 127.0.0.1:23790, which may be this one.
        ETCDD_LOG(kWarn, "auto sync ignores a client URL; advertise it with http:// or https://",
                  {{"url", url}});
      }
    }
  }
  if (!endpoints.empty()) upstream_->SetEndpoints(std::move(endpoints));
}

}  // namespace etcdd::proxy
