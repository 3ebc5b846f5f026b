#pragma once

// The services a member has by contract: etcd's, and gRPC's own for health and reflection.
//
// Free functions, thread-safe.

#include <vector>

#include <google/protobuf/descriptor.h>

#include "server/rpc/methods.h"

namespace etcdd::rpc {

std::vector<const google::protobuf::ServiceDescriptor*> ApiServices();

const google::protobuf::MethodDescriptor& DescriptorOf(const Method& method);

}  // namespace etcdd::rpc
