#include "cmd/etcddutl/undo/kubernetes/object.h"

#include <cstdint>

#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "server/base/json.h"
#include "server/base/strict_fields.h"

namespace etcdd::undo {
namespace {

using Json = nlohmann::json;

// Each occurrence of a protobuf field. Kubernetes' metadata has only bytes and varints.
std::vector<base::Field> Fields(std::string_view message, uint32_t number) {
  std::vector<base::Field> found;
  while (const std::optional<base::Field> field = base::TakeField(&message)) {
    if (field->number == number) found.push_back(*field);
  }
  return found;
}

std::string_view Field(std::string_view message, uint32_t number) {
  const std::vector<base::Field> found = Fields(message, number);
  return found.empty() ? std::string_view() : found.back().content;
}

Metadata FromProtobuf(std::string_view envelope, bool is_volume) {
  const auto text = [](std::string_view of, uint32_t at) { return std::string(Field(of, at)); };
  const std::string_view object = Field(envelope, 2);
  const std::string_view metadata = Field(object, 1);
  Metadata read;
  read.uid = text(metadata, 5);
  read.is_terminating = !Field(metadata, 9).empty();
  for (const base::Field& reference : Fields(metadata, 13)) {
    const std::string_view owner = reference.content;
    read.owners.push_back({text(owner, 1), text(owner, 3), text(owner, 4)});
    const std::vector<base::Field> controller = Fields(owner, 6);
    read.has_controller |= !controller.empty() && controller.back().varint == 1;
  }
  if (const auto claim = is_volume ? Field(Field(object, 2), 4) : ""; !claim.empty()) {
    read.claim_namespace = text(claim, 2);
    read.owners.push_back({"PersistentVolumeClaim", text(claim, 3), text(claim, 4)});
  }
  return read;
}

const Json& Member(const Json& object, const char* name) {
  static const Json null;
  const auto found = object.find(name);
  return found == object.end() ? null : *found;
}

Metadata FromJson(std::string_view value, bool is_volume) {
  const auto text = [](const Json& of, const char* name) {
    return Member(of, name).is_string() ? Member(of, name).get<std::string>() : "";
  };
  const Json object = base::ParseJson(value);
  const Json& metadata = Member(object, "metadata");
  Metadata read;
  read.uid = text(metadata, "uid");
  read.is_terminating = !text(metadata, "deletionTimestamp").empty();
  for (const Json& owner : Member(metadata, "ownerReferences")) {
    read.owners.push_back({text(owner, "kind"), text(owner, "name"), text(owner, "uid")});
    read.has_controller |= Member(owner, "controller") == true;
  }
  const Json& claim = Member(Member(object, "spec"), "claimRef");
  if (is_volume && claim.is_object()) {
    read.claim_namespace = text(claim, "namespace");
    read.owners.push_back({"PersistentVolumeClaim", text(claim, "name"), text(claim, "uid")});
  }
  return read;
}

}  // namespace

std::optional<ObjectKey> ParseKey(std::string_view key) {
  if (!key.starts_with(kRegistry)) return std::nullopt;
  const std::vector<std::string> parts =
      absl::StrSplit(std::string(key.substr(kRegistry.size())), '/');
  const size_t head = absl::StrContains(parts[0], '.') || parts[0] == "services" ? 2 : 1;
  if (parts.size() <= head) return std::nullopt;
  return ObjectKey{head == 1 ? parts[0] : parts[0] + "/" + parts[1],
                   parts.size() > head + 1 ? parts[head] : "", parts.back()};
}

std::string KeyOf(std::string_view resource, std::string_view namespace_name,
                  std::string_view name) {
  std::string key = std::string(kRegistry).append(resource).append("/");
  if (!namespace_name.empty()) key.append(namespace_name).append("/");
  return key.append(name);
}

std::string DefinitionKeyOf(std::string_view resource) {
  const std::string group(resource.substr(0, resource.find('/')));
  const bool is_custom = absl::StrContains(group, '.') && group != "apiextensions.k8s.io" &&
                         group != "apiregistration.k8s.io";
  if (!is_custom) return "";
  return KeyOf(kDefinitions, "", std::string(resource.substr(group.size() + 1)) + "." + group);
}

Metadata ReadMetadata(const ObjectKey& key, std::string_view value) {
  constexpr std::string_view kProtobuf("k8s\0", 4);
  const bool is_volume = key.resource == kVolumes;
  if (value.starts_with(kProtobuf)) return FromProtobuf(value.substr(kProtobuf.size()), is_volume);
  if (value.starts_with('{')) return FromJson(value, is_volume);
  Metadata unknown;
  unknown.is_opaque = value.starts_with("k8s:enc:") || value.starts_with("\xd9\xd9\xf7");
  return unknown;
}

}  // namespace etcdd::undo
