#include "server/rpc/api_services.h"

#include <algorithm>
#include <string>

#include "proto/health.pb.h"
#include "proto/overview.pb.h"
#include "proto/reflection.pb.h"
#include "proto/reflection_v1alpha.pb.h"
#include "proto/rpc.pb.h"
#include "proto/top.pb.h"
#include "proto/usage.pb.h"
#include "proto/v3election.pb.h"
#include "proto/v3lock.pb.h"
#include "server/base/check.h"

namespace etcdd::rpc {

std::vector<const google::protobuf::ServiceDescriptor*> ApiServices() {
  std::vector<const google::protobuf::ServiceDescriptor*> services;
  for (const auto* file :
       {etcdserverpb::PutRequest::descriptor()->file(), v3lockpb::LockRequest::descriptor()->file(),
        v1::UsageEntry::descriptor()->file(), v1::OverviewRequest::descriptor()->file(),
        v3electionpb::CampaignRequest::descriptor()->file(), v1::TopRequest::descriptor()->file(),
        grpc::health::v1::HealthCheckRequest::descriptor()->file(),
        grpc::reflection::v1::ServerReflectionRequest::descriptor()->file(),
        grpc::reflection::v1alpha::ServerReflectionRequest::descriptor()->file()}) {
    for (int i = 0; i < file->service_count(); ++i) services.push_back(file->service(i));
  }
  return services;
}

// The pool has all files that ApiServices names, since that links them in.
const google::protobuf::MethodDescriptor& DescriptorOf(const Method& method) {
  std::string name(method.path.substr(1));
  std::replace(name.begin(), name.end(), '/', '.');
  const auto* found = google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(name);
  ETCDD_CHECK(found != nullptr);
  return *found;
}

}  // namespace etcdd::rpc
