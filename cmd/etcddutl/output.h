#pragma once

// What a command found out, in etcdutl's forms: simple, json, fields, table.
//
// Thread-safe: no state.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "server/base/log.h"

namespace etcdd::utl {

// One value of an answer, and its names in each form.
struct Fact {
  std::string field;   // "Total keys"
  std::string json;    // "totalKey"
  std::string column;  // "TOTAL KEYS"
  std::string brief;   // for people: "20 kB"
  std::string exact;   // as a JSON value: "20480", "\"3.7.0\""
};

Fact NumberFact(std::string field, std::string json, std::string column, int64_t value);

// Unimplemented: there is no such form.
absl::StatusOr<std::string> Format(const std::vector<Fact>& facts, std::string_view form);

using base::ShortSize;

}  // namespace etcdd::utl
