#pragma once

// What the key and the value of a Kubernetes object say about it. Thread-safe.

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace etcdd::undo {

inline constexpr std::string_view kRegistry = "/registry/";
inline constexpr std::string_view kNamespaces = "namespaces";
inline constexpr std::string_view kVolumes = "persistentvolumes";
inline constexpr std::string_view kDefinitions = "apiextensions.k8s.io/customresourcedefinitions";

// /registry/RESOURCE/[NAMESPACE/]NAME
struct ObjectKey {
  std::string resource;        // "pods", "services/specs", "example.com/widgets"
  std::string namespace_name;  // empty: cluster-scoped
  std::string name;
};
// nullopt: the key is not below /registry/, or ends before the name.
std::optional<ObjectKey> ParseKey(std::string_view key);
std::string KeyOf(std::string_view resource, std::string_view namespace_name,
                  std::string_view name);
// The key of the CustomResourceDefinition. Empty for a built-in resource.
std::string DefinitionKeyOf(std::string_view resource);

// An owner reference, or a volume's reference to its claim.
struct Reference {
  std::string kind;
  std::string name;
  std::string uid;
};

struct Metadata {
  bool is_opaque = false;  // encrypted or CBOR: nothing else is known
  bool is_terminating = false;
  bool has_controller = false;
  std::string uid;
  std::string claim_namespace;    // of a volume
  std::vector<Reference> owners;  // for a volume also its claim
};
// Reads protobuf and JSON. What is malformed counts as absent.
Metadata ReadMetadata(const ObjectKey& key, std::string_view value);

}  // namespace etcdd::undo
