#include "cmd/etcddutl/restore_warning.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdio>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/terminal.h"

namespace etcdd::utl {
namespace {

// In the order of the kinds. Other releases and scripts read them, so they never change.
constexpr auto kWarningKindNames = std::to_array<std::string_view>(
    {"unknown", "members", "unused_file", "writes_may_lack", "other_timelines",
     "revision_may_repeat", "old_revision_unknown", "needs_same_bump", "needs_new_archive",
     "clock_stepped"});
static_assert(kWarningKindNames.size() ==
              static_cast<size_t>(RestoreWarning::Kind::kClockStepped) + 1);

}  // namespace

RestoreWarnings WarningsOfKind(RestoreWarning::Kind kind, const std::vector<std::string>& texts) {
  RestoreWarnings warnings;
  for (const std::string& text : texts) warnings.push_back({kind, text});
  return warnings;
}

void PrintRestoreWarnings(const RestoreWarnings& warnings) {
  for (const RestoreWarning& warning : warnings) {
    std::fprintf(stderr, "Warning: %s\n", ForTerminal(warning.text).c_str());
  }
}

std::string WarningsAsJsonFields(const RestoreWarnings& warnings) {
  const auto text = [](const RestoreWarning& one) { return JsonText(one.text); };
  const auto kind = [](const RestoreWarning& one) {
    return JsonText(kWarningKindNames[static_cast<size_t>(one.kind)]);
  };
  return absl::StrCat(R"("warnings":)", JsonList(warnings, text), R"(,"warningKinds":)",
                      JsonList(warnings, kind));
}

RestoreWarning ParseRestoreWarning(std::string_view kind_name, std::string text) {
  RestoreWarning warning{.text = std::move(text)};
  const auto* const name = std::ranges::find(kWarningKindNames, kind_name);
  if (name != kWarningKindNames.end()) {
    warning.kind = static_cast<RestoreWarning::Kind>(name - kWarningKindNames.begin());
  }
  return warning;
}

}  // namespace etcdd::utl
