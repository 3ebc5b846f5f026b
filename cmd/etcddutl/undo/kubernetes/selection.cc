#include "cmd/etcddutl/undo/kubernetes/selection.h"

#include <algorithm>
#include <optional>

#include "absl/strings/match.h"
#include "cmd/etcddutl/undo/kubernetes/object.h"
#include "server/base/status_macros.h"

namespace etcdd::undo {
namespace {

// Empty: the range has none.
absl::StatusOr<std::string> FirstKey(const KeyRange& range, const Past& then) {
  etcdserverpb::RangeRequest request;
  request.set_key(range.key);
  request.set_range_end(range.end);
  request.set_revision(then.revision);
  request.set_limit(1);
  request.set_keys_only(true);
  ETCDD_ASSIGN_OR_RETURN(const etcdserverpb::RangeResponse found, then.read(request));
  return found.kvs().empty() ? "" : found.kvs(0).key();
}

KeyRange RangeOfKey(const std::string& key) { return {key, key + '\0'}; }

}  // namespace

absl::StatusOr<std::vector<KeyRange>> RangesOfNamespace(const std::string& name, const Past& then) {
  std::vector<KeyRange> ranges = {RangeOfKey(KeyOf(kNamespaces, "", name)),
                                  RangeOfPrefix(KeyOf(kVolumes, "", ""))};
  // The keys tell which resources there are: the search goes from each one's first key to the next.
  for (KeyRange rest = RangeOfPrefix(std::string(kRegistry));;) {
    ETCDD_ASSIGN_OR_RETURN(const std::string first, FirstKey(rest, then));
    if (first.empty()) break;
    const std::optional<ObjectKey> key = ParseKey(first);
    rest.key = key ? RangeOfPrefix(KeyOf(key->resource, "", "")).end : first + '\0';
    if (!key.has_value()) continue;
    const KeyRange objects = RangeOfPrefix(KeyOf(key->resource, name, ""));
    ETCDD_ASSIGN_OR_RETURN(const std::string object, FirstKey(objects, then));
    if (object.empty()) continue;
    ranges.push_back(objects);
    const std::string definition = DefinitionKeyOf(key->resource);
    if (!definition.empty()) ranges.push_back(RangeOfKey(definition));
  }
  std::sort(ranges.begin(), ranges.end(), [](auto& a, auto& b) { return a.key < b.key; });
  return ranges;
}

bool WasOfNamespace(const std::string& name, const mvccpb::KeyValue* then) {
  const std::optional<ObjectKey> key = then == nullptr ? std::nullopt : ParseKey(then->key());
  if (!key.has_value() || key->resource != kVolumes) return key.has_value();
  return ReadMetadata(*key, then->value()).claim_namespace == name;
}

const char* WhyLeftOut(const mvccpb::KeyValue* then, const mvccpb::KeyValue* now,
                       bool is_of_namespace) {
  const ObjectKey key = ParseKey((then != nullptr ? then : now)->key()).value_or(ObjectKey());
  const std::string& resource = key.resource;
  if (resource == "ranges" || resource == "masterleases") return "the API server keeps it itself";
  if (resource.empty() || then == nullptr) return nullptr;
  const Metadata metadata = ReadMetadata(key, then->value());
  if (metadata.is_terminating) return "it was terminating; an earlier moment brings it back";
  if (!is_of_namespace) return nullptr;
  if (resource == "events" || resource == "leases") return "events and leases are out of date";
  // Endpoints have a label in place of an owner.
  if ((metadata.has_controller && (resource == "pods" || resource == "endpointslices")) ||
      (resource == "services/endpoints" &&
       absl::StrContains(then->value(), "endpoints.kubernetes.io/managed-by"))) {
    return "its controller makes a new one";
  }
  const bool is_shared = resource == kVolumes || resource == kDefinitions;
  return is_shared && now != nullptr ? "it is cluster-scoped, and exists" : nullptr;
}

bool IsInEveryNamespace(const std::string& key) {
  const std::optional<ObjectKey> object = ParseKey(key);
  return object && ((object->resource == "serviceaccounts" && object->name == "default") ||
                    (object->resource == "configmaps" && object->name == "kube-root-ca.crt"));
}

}  // namespace etcdd::undo
