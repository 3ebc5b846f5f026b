#include "cmd/etcddutl/undo/kubernetes/object_graph.h"

#include <algorithm>
#include <map>
#include <set>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/status_macros.h"

namespace etcdd::undo {
namespace {

// The step in which a resource is written. An encrypted object hides its owners, so it comes after
// all that usually own it; the gaps are for their dependents.
struct Stage {
  int readable;
  int opaque;
  std::vector<std::string_view> resources;
  const char* warning = nullptr;
};
constexpr int kStepAfterOpaque = 800;

const Stage& StageOf(const std::string& resource) {
  static const std::vector<Stage> stages = {
      {1, 1, {kDefinitions}},
      {2, 2, {kNamespaces}},
      {3, 500, {"serviceaccounts", "roles", "rolebindings", "networkpolicies"}},
      {3, 600, {"resourcequotas", "limitranges", "secrets", "configmaps"}},
      {4, 600, {"persistentvolumeclaims"}, "undo brings back no disk that was deleted"},
      {5, 700, {kVolumes}},
      {6, 400, {"services/specs"}, "check that no other Service has taken the IPs and node ports"},
      {7, 200, {"deployments", "statefulsets", "daemonsets", "cronjobs"}},
      {7, 300, {"replicasets", "controllers"}},
      {7, 300, {"jobs"}, "a Job that had not finished runs again"}};
  static const Stage custom = {7, 100, {}};
  static const Stage other = {7, 500, {}};
  for (const Stage& stage : stages) {
    if (std::count(stage.resources.begin(), stage.resources.end(), resource) > 0) return stage;
  }
  return DefinitionKeyOf(resource).empty() ? other : custom;
}

// Warnings by the key or the uid of an object that may be missing.
using Missing = std::map<std::string, std::string>;

// Erases the objects that the range has, unless they are terminating.
absl::Status ErasePresent(KeyRange range, Cluster& cluster, Missing& missing) {
  const PageReader read = Pages(cluster.Reader(), range.end, 0);
  for (bool more = true; more && !missing.empty();) {
    const absl::StatusOr<etcdserverpb::RangeResponse> page = read(range.key);
    if (!page.ok())
      return absl::IsPermissionDenied(page.status()) ? absl::OkStatus() : page.status();
    for (const mvccpb::KeyValue& pair : page->kvs()) {
      range.key = pair.key() + '\0';
      const Metadata metadata = ReadMetadata({}, pair.value());
      if (metadata.is_terminating) continue;
      missing.erase(pair.key());
      missing.erase(metadata.uid);
    }
    more = page->more();
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<ObjectGraph> ObjectGraph::Of(Plan& plan) {
  ObjectGraph graph;
  ETCDD_RETURN_IF_ERROR(plan.ForEach([&](const Difference& one) {
    if (!one.puts_object()) return absl::OkStatus();
    const ObjectKey key = ParseKey(one.key).value_or(ObjectKey());
    const Metadata metadata = ReadMetadata(key, one.value);
    const Stage& stage = StageOf(key.resource);
    const int step = !one.grows() ? 0 : metadata.is_opaque ? stage.opaque : stage.readable;
    graph.by_id_[one.key] = graph.objects_.size();
    if (!metadata.uid.empty()) graph.by_id_[metadata.uid] = graph.objects_.size();
    graph.objects_.push_back({key, metadata, one.is_gone != 0, one.offset, step});
    return absl::OkStatus();
  }));
  return graph;
}

int ObjectGraph::StepOf(size_t at, absl::flat_hash_map<size_t, int>& steps) const {
  const Object& object = objects_[at];
  int step = object.first_step;
  // It is noted before the owners are visited, which ends a cycle of owners.
  if (const auto [known, is_new] = steps.emplace(at, step); !is_new) return known->second;
  for (const Reference& reference : object.metadata.owners) {
    const auto owner = by_id_.find(reference.uid);
    if (owner == by_id_.end()) {  // it may be one of the encrypted objects
      if (object.first_step > 0) step = std::max(step, kStepAfterOpaque);
    } else if (objects_[owner->second].is_gone) {
      step = std::max(step, StepOf(owner->second, steps) + 1);
    }
  }
  return steps[at] = step;
}

std::vector<int64_t> ObjectGraph::WriteOrder() const {
  absl::flat_hash_map<size_t, int> steps;
  std::set<std::pair<int, int64_t>> sorted;
  for (size_t at = 0; at < objects_.size(); ++at) {
    sorted.emplace(StepOf(at, steps), objects_[at].plan_offset);
  }
  std::vector<int64_t> offsets;
  for (const auto& [step, offset] : sorted) offsets.push_back(offset);
  return offsets;
}

absl::StatusOr<std::vector<std::string>> ObjectGraph::Warnings(Cluster& cluster) const {
  std::set<std::string> general;
  Missing keys;
  Missing owners;
  for (const auto& [key, metadata, is_gone, offset, step] : objects_) {
    if (metadata.uid.empty() && !metadata.is_opaque) continue;  // no API server has written it
    general.insert(
        "stop kube-controller-manager and operators first, and start them afterwards: a "
        "running garbage collector may delete objects although their owner is back");
    if (metadata.is_opaque) {
      general.insert(
          "encrypted or CBOR values come back unchanged: undo cannot see their owners, "
          "or whether they were terminating. The API server still needs their encryption key");
    }
    if (const char* text = StageOf(key.resource).warning; text && is_gone) general.insert(text);
    const std::string outcome = ". Kubernetes may delete or ignore what needs it, such as " +
                                KeyOf(key.resource, key.namespace_name, key.name);
    const std::string home =
        key.namespace_name.empty() ? "" : KeyOf(kNamespaces, "", key.namespace_name);
    for (const std::string& needed : {home, DefinitionKeyOf(key.resource)}) {
      if (needed.empty() || by_id_.contains(needed)) continue;
      keys.emplace(needed, absl::StrCat(needed, " is missing or terminating", outcome));
    }
    for (const Reference& owner : metadata.owners) {
      if (by_id_.contains(owner.uid)) continue;
      owners.emplace(owner.uid, absl::StrCat("found no ", owner.kind, " ", owner.name, " with uid ",
                                             owner.uid, outcome));
    }
  }
  for (const std::string_view resource : {kNamespaces, kDefinitions}) {
    ETCDD_RETURN_IF_ERROR(ErasePresent(RangeOfPrefix(KeyOf(resource, "", "")), cluster, keys));
  }
  ETCDD_RETURN_IF_ERROR(ErasePresent(RangeOfPrefix(std::string(kRegistry)), cluster, owners));
  std::vector<std::string> warnings;
  keys.merge(owners);
  for (const auto& [id, text] : keys) warnings.push_back(text);
  warnings.insert(warnings.end(), general.begin(), general.end());
  return warnings;
}

}  // namespace etcdd::undo
