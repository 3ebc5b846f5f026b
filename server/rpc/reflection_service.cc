// All answers are in protobuf's pool of the descriptors this program was compiled with.

#include "server/rpc/reflection_service.h"

#include <algorithm>
#include <deque>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>

#include "absl/strings/str_cat.h"
#include "proto/parse_request.h"
#include "proto/reflection.pb.h"
#include "server/rpc/api_services.h"

namespace etcdd::rpc {
namespace {

using google::protobuf::DescriptorPool;
using google::protobuf::FileDescriptor;
using grpc::reflection::v1::ServerReflectionRequest;
using grpc::reflection::v1::ServerReflectionResponse;

// The file and, once each, everything it imports.
void AddFiles(const FileDescriptor* file, ServerReflectionResponse* answer) {
  std::deque<const FileDescriptor*> left = {file};
  std::set<const FileDescriptor*> seen = {file};
  auto* files = answer->mutable_file_descriptor_response();
  for (; !left.empty(); left.pop_front()) {
    google::protobuf::FileDescriptorProto proto;
    left.front()->CopyTo(&proto);
    files->add_file_descriptor_proto(proto.SerializeAsString());
    for (int i = 0; i < left.front()->dependency_count(); ++i) {
      const FileDescriptor* import = left.front()->dependency(i);
      if (seen.insert(import).second) left.push_back(import);
    }
  }
}

// False when there is no such type.
bool AddExtensionNumbers(const std::string& type, ServerReflectionResponse* answer) {
  const DescriptorPool* pool = DescriptorPool::generated_pool();
  const auto* message = pool->FindMessageTypeByName(type);
  if (message == nullptr) return false;
  auto* numbers = answer->mutable_all_extension_numbers_response();
  numbers->set_base_type_name(type);
  std::vector<const google::protobuf::FieldDescriptor*> extensions;
  pool->FindAllExtensions(message, &extensions);
  for (const auto* extension : extensions) numbers->add_extension_number(extension->number());
  return true;
}

const FileDescriptor* FileOfExtension(const grpc::reflection::v1::ExtensionRequest& asked) {
  const DescriptorPool* pool = DescriptorPool::generated_pool();
  const auto* message = pool->FindMessageTypeByName(asked.containing_type());
  if (message == nullptr) return nullptr;
  const auto* field = pool->FindExtensionByNumber(message, asked.extension_number());
  return field == nullptr ? nullptr : field->file();
}

ServerReflectionResponse Answer(const ServerReflectionRequest& request,
                                const std::vector<std::string>& services) {
  const DescriptorPool* pool = DescriptorPool::generated_pool();
  ServerReflectionResponse answer;
  answer.set_valid_host(request.host());
  *answer.mutable_original_request() = request;
  const FileDescriptor* file = nullptr;
  switch (request.message_request_case()) {
    case ServerReflectionRequest::kListServices:
      for (const std::string& name : services) {
        answer.mutable_list_services_response()->add_service()->set_name(name);
      }
      return answer;
    case ServerReflectionRequest::kAllExtensionNumbersOfType:
      if (AddExtensionNumbers(request.all_extension_numbers_of_type(), &answer)) return answer;
      break;
    case ServerReflectionRequest::kFileByFilename:
      file = pool->FindFileByName(request.file_by_filename());
      break;
    case ServerReflectionRequest::kFileContainingSymbol:
      file = pool->FindFileContainingSymbol(request.file_containing_symbol());
      break;
    case ServerReflectionRequest::kFileContainingExtension:
      file = FileOfExtension(request.file_containing_extension());
      break;
    case ServerReflectionRequest::MESSAGE_REQUEST_NOT_SET: {
      auto* error = answer.mutable_error_response();
      error->set_error_code(static_cast<int>(absl::StatusCode::kInvalidArgument));
      error->set_error_message("invalid MessageRequest: none is set");
      return answer;
    }
  }
  if (file != nullptr) {
    AddFiles(file, &answer);
  } else {
    auto* error = answer.mutable_error_response();
    error->set_error_code(static_cast<int>(absl::StatusCode::kNotFound));
    error->set_error_message("not found");
  }
  return answer;
}

void Serve(const std::vector<std::string>& services, std::shared_ptr<Stream> stream) {
  Stream::Events events;
  // The stream owns its events, and they may not own it; it lives as long as they are called.
  Stream* const raw = stream.get();
  events.on_message = [raw, services](std::string_view message) {
    ServerReflectionRequest request;
    if (!proto::ParseRequest(message, &request)) return raw->Finish(MalformedRequest());
    raw->Send(Answer(request, services).SerializeAsString());
  };
  events.on_half_close = [raw] { raw->Finish(absl::OkStatus()); };
  stream->SetEvents(std::move(events));
}

}  // namespace

void RegisterReflection(ServiceDispatcher* dispatcher) {
  std::vector<std::string> names;
  for (const auto* service : ApiServices()) names.push_back(service->full_name());
  std::sort(names.begin(), names.end());
  for (const char* version : {"v1", "v1alpha"}) {
    dispatcher->Handle(
        absl::StrCat("/grpc.reflection.", version, ".ServerReflection/ServerReflectionInfo"),
        StreamHandler([names](std::shared_ptr<Stream> stream) {
          Serve(names, std::move(stream));
        }));
  }
}

}  // namespace etcdd::rpc
