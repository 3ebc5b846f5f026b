#pragma once

// The record of a fault that only a download or a restore test shows:
//
//   TIMELINE/fault/FILE
//
// The member that takes over the uploads reports the fault until it has checked for itself. So a
// restart or an election hides nothing. No restore reads these records, and they delete no backup.
//
// Values; free functions are thread-safe.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/backup/archive/names.h"

namespace etcdd::archive {

struct FaultRecord {
  enum class Kind : uint8_t {
    kDamaged,     // `file` could not be read to its end
    kTestFailed,  // the last restore test of the base backup `file` has failed
  };

  Kind kind = Kind::kDamaged;
  File file;

  std::string Name() const;
};

// nullopt: no fault record has this name.
std::optional<FaultRecord> ParseFaultName(std::string_view name);

}  // namespace etcdd::archive
