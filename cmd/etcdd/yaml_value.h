#pragma once

// A YAML document as etcd's library for it (go-yaml 2, behind sigs.k8s.io/yaml) reads it: which
// plain texts are numbers or truth values, and what merge keys do. Of several documents the first
// one counts.
//
// Thread-safe: no state.

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace etcdd::cmd {

struct YamlValue {
  enum class Kind { kNull, kBool, kNumber, kText, kList, kMap };
  Kind kind = Kind::kNull;
  std::string text;  // of a single value: as written, without quotes
  // "true" or "false"; a whole number in decimal, whatever its form ("1e3", "0x10"); empty: it is
  // not whole.
  std::string plain;
  std::vector<YamlValue> items;
  // A key that is repeated has its last value; what a merge key ("<<") brings counts as written in
  // its place.
  std::map<std::string, YamlValue> entries;
  // Keys that were written in this map, and whose value a later one has replaced.
  std::vector<std::string> replaced;
};

struct YamlFile {
  YamlValue first;
  // The first later document that is not empty; a text when it is no YAML.
  YamlValue later;
};

// Errors name the line, or the key.
absl::StatusOr<YamlFile> ParseYaml(std::string_view text);

}  // namespace etcdd::cmd
