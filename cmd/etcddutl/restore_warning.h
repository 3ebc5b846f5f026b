#pragma once

// The warnings of `etcddutl restore`. `cluster restore` reads them from its JSON, and decides by
// their kinds which ones its user needs.
//
// Thread-safe: no state.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace etcdd::utl {

struct RestoreWarning {
  // The JSON has a name for each; docs/reference/recovery.md lists them.
  enum class Kind : uint8_t {
    kUnknown,  // another release has sent it
    kMembers,
    kUnusedFile,
    kWritesMayLack,
    kOtherTimelines,
    kRevisionMayRepeat,
    kOldRevisionUnknown,
    kNeedsSameBump,
    kNeedsNewArchive,
    kClockStepped,
  };

  Kind kind = Kind::kUnknown;
  std::string text;
};

using RestoreWarnings = std::vector<RestoreWarning>;

RestoreWarnings WarningsOfKind(RestoreWarning::Kind kind, const std::vector<std::string>& texts);

// To stderr.
void PrintRestoreWarnings(const RestoreWarnings& warnings);

// The fields `warnings` and `warningKinds`, whose lists have the same order.
std::string WarningsAsJsonFields(const RestoreWarnings& warnings);

RestoreWarning ParseRestoreWarning(std::string_view kind_name, std::string text);

}  // namespace etcdd::utl
