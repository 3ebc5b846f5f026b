#include "snap/membership_json.h"

#include <string_view>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "server/base/json.h"
#include "server/base/log.h"

namespace etcdd::snap {
namespace {

using Json = nlohmann::json;  // keeps an object's keys sorted, as Go writes maps
using Struct = nlohmann::ordered_json;

// Escaped as Go's encoder does.
std::string GoJson(const Struct& value) {
  return absl::StrReplaceAll(value.dump(-1, ' ', false, Struct::error_handler_t::replace),
                             {{"<", "\\u003c"},
                              {">", "\\u003e"},
                              {"&", "\\u0026"},
                              {"\xe2\x80\xa8", "\\u2028"},
                              {"\xe2\x80\xa9", "\\u2029"},
                              {"\xef\xbf\xbd", "\\ufffd"}});
}

// A node of the v2 store. In `tree` an object is a directory, and a string is a leaf.
Struct NodeOf(const Json& tree, const std::string& path) {
  Struct children;
  if (tree.is_object()) {
    children = Struct::object();
    for (const auto& [name, child] : tree.items()) {
      children[name] = NodeOf(child, absl::StrCat(path, "/", name));
    }
  }
  return {{"Path", path.empty() ? "/" : path},
          {"CreatedIndex", 0},
          {"ModifiedIndex", 0},
          {"ExpireTime", "0001-01-01T00:00:00Z"},
          {"Value", tree.is_object() ? "" : tree.get<std::string>()},
          {"Children", std::move(children)}};
}

Json TreeOf(const MemberDescription& member) {
  Struct raft = {{"peerURLs", member.peer_urls}};
  if (member.is_learner) raft["isLearner"] = true;
  Struct own;
  if (!member.name.empty()) own["name"] = member.name;
  if (!member.client_urls.empty()) own["clientURLs"] = member.client_urls;
  Json tree = {{"raftAttributes", GoJson(raft)}};
  if (!own.empty()) tree["attributes"] = GoJson(own);
  return tree;
}

// Of a node; none where it is no directory.
const Json& ChildrenOf(const Json& node) {
  static const auto* const none = new Json(Json::object());
  const auto children = node.find("Children");
  return children != node.end() && children->is_object() ? *children : *none;
}

// Null where there is none.
const Json* Find(const Json* node, const char* name) {
  return node != nullptr && ChildrenOf(*node).contains(name) ? &ChildrenOf(*node)[name] : nullptr;
}

// Calls visit(id, node) for each child that is named by an id.
template <typename Visit>
void ForEachId(const Json* node, const Visit& visit) {
  if (node == nullptr) return;
  for (const auto& [name, child] : ChildrenOf(*node).items()) {
    uint64_t id = 0;
    if (absl::SimpleHexAtoi(name, &id)) visit(id, child);
  }
}

// The JSON in the node's value; an empty object where there is none.
Json ValueOf(const Json* node) {
  if (node == nullptr || !node->is_object()) return Json::object();
  Json value = base::ParseJson(node->value("Value", ""));
  return value.is_object() ? value : Json::object();
}

std::vector<std::string> Texts(const Json& object, const char* key) {
  std::vector<std::string> texts;
  const auto found = object.find(key);
  if (found == object.end() || !found->is_array()) return texts;
  for (const Json& text : *found) {
    if (text.is_string()) texts.push_back(text.get<std::string>());
  }
  return texts;
}

}  // namespace

absl::StatusOr<Membership> ParseMembershipJson(std::string_view json) {
  const Json document = base::ParseJson(json);
  const auto error = absl::DataLossError("a raft snapshot does not tell the members");
  if (!document.is_object() || !document.contains("Root")) return error;
  const Json* const cluster = Find(&document["Root"], "0");
  const Json* const members = Find(cluster, "members");
  if (members == nullptr) return error;
  Membership found;
  try {
    ForEachId(members, [&](uint64_t id, const Json& node) {
      const Json raft = ValueOf(Find(&node, "raftAttributes"));
      const Json own = ValueOf(Find(&node, "attributes"));
      found.members.push_back({id, Texts(raft, "peerURLs"), raft.value("isLearner", false),
                               own.value("name", ""), Texts(own, "clientURLs")});
    });
    ForEachId(Find(cluster, "removed_members"),
              [&](uint64_t id, const Json&) { found.removed_ids.push_back(id); });
    const Json* const version = Find(cluster, "version");
    if (version != nullptr) found.cluster_version = version->value("Value", "");
  } catch (const Json::exception&) {  // a field of another type
    return error;
  }
  return found;
}

std::string MembershipJson(const Membership& membership) {
  Json cluster = {{"members", Json::object()}, {"removed_members", Json::object()}};
  for (const MemberDescription& member : membership.members) {
    cluster["members"][base::LogId(member.id)] = TreeOf(member);
  }
  for (const uint64_t id : membership.removed_ids) cluster["removed_members"][base::LogId(id)] = "";
  if (!membership.cluster_version.empty()) cluster["version"] = membership.cluster_version;
  const Json root = {{"0", std::move(cluster)}, {"1", Json::object()}};
  return GoJson({{"Root", NodeOf(root, "")}, {"CurrentIndex", 0}, {"CurrentVersion", 2}});
}

}  // namespace etcdd::snap
