#include "server/rpc/audit/details.h"

#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "proto/raft_internal.pb.h"
#include "proto/usage.pb.h"
#include "server/base/log.h"
#include "server/membership/member.h"
#include "server/rpc/api_services.h"
#include "server/rpc/request_keys.h"

namespace etcdd::audit {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;

// No value, password or token has one of these names.
constexpr std::string_view kShownFields[] = {
    "ID",       "TTL",      "action", "alarm",       "bytes",         "isLearner", "key",
    "keys",     "memberID", "name",   "no_password", "options",       "peerURLs",  "perm",
    "permType", "physical", "prefix", "limits",      "history_bytes", "range_end", "revision",
    "role",     "targetID", "user",   "version",     "warn_only"};

bool IsShown(const FieldDescriptor& field) {
  return std::count(std::begin(kShownFields), std::end(kShownFields), field.name()) > 0;
}

std::string TextOf(const FieldDescriptor& field, const rpc::WireField& wire) {
  if (wire.has_bytes) return std::string(wire.bytes.substr(0, kTextBytesMax + 1));
  if (field.name().ends_with("ID")) return base::LogId(wire.value);  // as etcdctl prints them
  if (field.type() == FieldDescriptor::TYPE_BOOL) return wire.value != 0 ? "true" : "false";
  if (field.type() == FieldDescriptor::TYPE_ENUM) {
    const auto* named = field.enum_type()->FindValueByNumber(static_cast<int>(wire.value));
    if (named != nullptr) return named->name();
  }
  return absl::StrCat(static_cast<int64_t>(wire.value));
}

void SetDetail(const FieldDescriptor& field, std::string text, Event* event) {
  // The line has a revision of its own.
  const std::string_view name =
      field.name() == "revision" ? std::string_view("up_to") : std::string_view(field.name());
  const auto known = std::find_if(event->details.begin(), event->details.end(),
                                  [name](const auto& detail) { return detail.first == name; });
  if (known == event->details.end()) {
    event->details.emplace_back(name, std::move(text));
  } else if (!field.is_repeated()) {
    known->second = std::move(text);
  } else if (known->second.size() <= kTextBytesMax) {
    absl::StrAppend(&known->second, ",", text);
  }
}

// No message with a shown name holds itself.
void AddFields(const Descriptor& type, std::string_view message, Event* event) {
  for (rpc::WireField wire; rpc::TakeField(&message, &wire);) {
    const FieldDescriptor* const field = type.FindFieldByNumber(static_cast<int>(wire.number));
    if (field == nullptr || !IsShown(*field)) continue;
    const bool is_message = field->type() == FieldDescriptor::TYPE_MESSAGE;
    if (wire.has_bytes != (is_message || field->cpp_type() == FieldDescriptor::CPPTYPE_STRING)) {
      continue;
    }
    if (is_message) {
      AddFields(*field->message_type(), wire.bytes, event);
    } else {
      SetDetail(*field, TextOf(*field, wire), event);
    }
  }
}

// Null for a request of etcdd's own.
const FieldDescriptor* FieldOf(apply::RequestKind kind) {
  return etcdserverpb::InternalRaftRequest::descriptor()->FindFieldByNumber(static_cast<int>(kind));
}

}  // namespace

void AddDetails(const rpc::Method& method, std::string_view request, Event* event) {
  AddFields(*rpc::DescriptorOf(method).input_type(), request, event);
}

void AddDetails(apply::RequestKind kind, std::string_view request, Event* event) {
  if (kind == apply::RequestKind::kQuotaChange) {
    return AddFields(*v1::QuotaChange::descriptor(), request, event);
  }
  const FieldDescriptor* const field = FieldOf(kind);
  if (field != nullptr && field->message_type() != nullptr) {
    AddFields(*field->message_type(), request, event);
  }
}

void AddDetails(const raft::ConfChange& change, Event* event) {
  using enum raft::ConfChangeType;
  const auto context = membership::MemberChangeFromJson(change.context.view());
  event->method = context.ok() && context->is_promote ? "entry/member_promote" : "entry/member_add";
  if (change.type == kRemoveNode) event->method = "entry/member_remove";
  if (change.type == kUpdateNode) event->method = "entry/member_update";
  event->details.emplace_back("ID", base::LogId(change.node_id));
  if (change.type == kAddLearnerNode) event->details.emplace_back("isLearner", "true");
  if (!context.ok() || context->member.peer_urls.empty()) return;
  event->details.emplace_back("peerURLs", absl::StrJoin(context->member.peer_urls, ","));
}

std::string NameOf(apply::RequestKind kind) {
  if (kind == apply::RequestKind::kQuotaChange) return "quota_change";
  const FieldDescriptor* const field = FieldOf(kind);
  return field != nullptr ? field->name() : absl::StrCat(static_cast<uint32_t>(kind));
}

}  // namespace etcdd::audit
