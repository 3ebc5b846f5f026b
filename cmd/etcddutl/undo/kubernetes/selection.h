#pragma once

// Which keys below /registry/ an undo puts back. Blocks.

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/etcddutl/undo/cluster.h"

namespace etcdd::undo {

// In key order: the namespace, its objects, their definitions, and all volumes.
absl::StatusOr<std::vector<KeyRange>> RangesOfNamespace(const std::string& name, const Past& then);

// Whether a key of those ranges belonged to the namespace. `then` may be null.
bool WasOfNamespace(const std::string& name, const mvccpb::KeyValue* then);

// Why the undo skips a changed key; null: it restores the key. `then` or `now` may be null.
// `is_of_namespace`: the undo is of a namespace, not of a prefix.
const char* WhyLeftOut(const mvccpb::KeyValue* then, const mvccpb::KeyValue* now,
                       bool is_of_namespace);

// Whether a running controller creates this object in each new namespace.
bool IsInEveryNamespace(const std::string& key);

}  // namespace etcdd::undo
