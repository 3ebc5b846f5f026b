#include "server/proxy/plain_request.h"

#include <map>
#include <memory>

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include "proto/parse.h"
#include "server/rpc/api_services.h"
#include "server/rpc/methods.h"

namespace etcdd::proxy {
namespace {

struct RequestType {
  explicit RequestType(const google::protobuf::Descriptor* type)
      : prototype(google::protobuf::MessageFactory::generated_factory()->GetPrototype(type)),
        check(type) {}

  const google::protobuf::Message* const prototype;
  const proto::PlainCheck check;
};

std::map<std::string_view, RequestType> TypesByMethod() {
  std::map<std::string_view, RequestType> types;
  for (const rpc::Method& method : rpc::Methods()) {
    types.try_emplace(method.path, rpc::DescriptorOf(method).input_type());
  }
  return types;
}

}  // namespace

bool MakePlain(std::string_view method, std::string* body) {
  static const auto* const kTypes = new auto(TypesByMethod());
  const RequestType& type = kTypes->at(method);
  if (type.check.DepthOf(*body).has_value()) return true;
  const std::unique_ptr<google::protobuf::Message> request(type.prototype->New());
  // The second parser takes names and passwords that are not UTF-8, as etcd up to 3.6 does.
  if (!proto::Parse(*body, request.get()) && !proto::ParseKnownFields(*body, request.get())) {
    return false;
  }
  request->DiscardUnknownFields();
  return request->SerializeToString(body);
}

}  // namespace etcdd::proxy
