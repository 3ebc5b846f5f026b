#include "snap/membership_json.h"

#include <initializer_list>
#include <map>
#include <nlohmann/json.hpp>
#include <string_view>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "server/base/text/json_string.h"

namespace etcdd::snap {
namespace {

// A JSON string, escaped as Go's encoder does.
std::string Quote(std::string_view text) {
  std::string out;
  base::AppendJsonString(text, &out, "\\ufffd");
  return absl::StrReplaceAll(out, {{"<", "\\u003c"},
                                   {">", "\\u003e"},
                                   {"&", "\\u0026"},
                                   {"\xe2\x80\xa8", "\\u2028"},
                                   {"\xe2\x80\xa9", "\\u2029"}});
}

std::string QuoteList(const std::vector<std::string>& texts) {
  std::string out = "[";
  for (const std::string& text : texts) {
    if (out.size() > 1) out += ',';
    out += Quote(text);
  }
  return out + "]";
}

// A node of the v2 store. Children are kept sorted, as Go writes maps.
struct Node {
  bool is_directory = true;
  std::string value;
  std::map<std::string, Node> children;

  Node& Child(const std::string& name) { return children[name]; }
  void SetLeaf(const std::string& name, std::string text) {
    children[name] = Node{false, std::move(text), {}};
  }
};

void AppendNode(const Node& node, const std::string& path, std::string* out) {
  absl::StrAppend(out, "{\"Path\":", Quote(path.empty() ? "/" : path),
                  ",\"CreatedIndex\":0,\"ModifiedIndex\":0,"
                  "\"ExpireTime\":\"0001-01-01T00:00:00Z\",\"Value\":",
                  Quote(node.value), ",\"Children\":");
  if (!node.is_directory) {
    absl::StrAppend(out, "null}");
    return;
  }
  absl::StrAppend(out, "{");
  bool first = true;
  for (const auto& [name, child] : node.children) {
    absl::StrAppend(out, first ? "" : ",", Quote(name), ":");
    AppendNode(child, absl::StrCat(path, "/", name), out);
    first = false;
  }
  absl::StrAppend(out, "}}");
}

std::string RaftAttributes(const MemberDescription& member) {
  return absl::StrCat("{\"peerURLs\":", QuoteList(member.peer_urls),
                      member.is_learner ? ",\"isLearner\":true}" : "}");
}

std::string Attributes(const MemberDescription& member) {
  std::string out = "{";
  if (!member.name.empty()) absl::StrAppend(&out, "\"name\":", Quote(member.name));
  if (!member.client_urls.empty()) {
    absl::StrAppend(&out, out.size() > 1 ? "," : "", "\"clientURLs\":",
                    QuoteList(member.client_urls));
  }
  return out + "}";
}

using Json = nlohmann::json;

// The node at these names below `node`; null where there is none.
const Json* Find(const Json* node, std::initializer_list<const char*> names) {
  for (const char* const name : names) {
    if (node == nullptr || !node->is_object()) return nullptr;
    const auto children = node->find("Children");
    if (children == node->end() || !children->is_object()) return nullptr;
    const auto child = children->find(name);
    node = child == children->end() ? nullptr : &*child;
  }
  return node;
}

// Calls visit(id, node) for each child that is named by an id.
template <typename Visit>
void ForEachId(const Json* node, const Visit& visit) {
  if (node == nullptr || !node->is_object()) return;
  const auto children = node->find("Children");
  if (children == node->end() || !children->is_object()) return;
  for (const auto& [name, child] : children->items()) {
    uint64_t id = 0;
    if (absl::SimpleHexAtoi(name, &id)) visit(id, child);
  }
}

// The JSON in the node's value; an empty object where there is none.
Json ValueOf(const Json* node) {
  if (node == nullptr || !node->is_object()) return Json::object();
  Json value = Json::parse(node->value("Value", ""), nullptr, /*allow_exceptions=*/false);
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
  const Json document = Json::parse(json, nullptr, /*allow_exceptions=*/false);
  const auto error = absl::DataLossError("a raft snapshot does not tell the members");
  if (!document.is_object() || !document.contains("Root")) return error;
  const Json* const root = &document["Root"];
  const Json* const members = Find(root, {"0", "members"});
  if (members == nullptr) return error;
  Membership found;
  try {
    ForEachId(members, [&](uint64_t id, const Json& node) {
      const Json raft = ValueOf(Find(&node, {"raftAttributes"}));
      const Json own = ValueOf(Find(&node, {"attributes"}));
      found.members.push_back({id, Texts(raft, "peerURLs"), raft.value("isLearner", false),
                               own.value("name", ""), Texts(own, "clientURLs")});
    });
    ForEachId(Find(root, {"0", "removed_members"}),
              [&](uint64_t id, const Json&) { found.removed_ids.push_back(id); });
    const Json* const version = Find(root, {"0", "version"});
    if (version != nullptr) found.cluster_version = version->value("Value", "");
  } catch (const Json::exception&) {  // a field of another type
    return error;
  }
  return found;
}

std::string MembershipJson(const Membership& membership) {
  Node root;
  root.Child("1");
  Node& cluster = root.Child("0");
  Node& members = cluster.Child("members");
  for (const MemberDescription& member : membership.members) {
    Node& node = members.Child(absl::StrFormat("%x", member.id));
    node.SetLeaf("raftAttributes", RaftAttributes(member));
    if (!member.name.empty() || !member.client_urls.empty()) {
      node.SetLeaf("attributes", Attributes(member));
    }
  }
  Node& removed = cluster.Child("removed_members");
  for (const uint64_t id : membership.removed_ids) removed.SetLeaf(absl::StrFormat("%x", id), "");
  if (!membership.cluster_version.empty()) {
    cluster.SetLeaf("version", membership.cluster_version);
  }
  std::string out = "{\"Root\":";
  AppendNode(root, "", &out);
  absl::StrAppend(&out, ",\"CurrentIndex\":0,\"CurrentVersion\":2}");
  return out;
}

}  // namespace etcdd::snap
