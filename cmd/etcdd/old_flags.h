#pragma once

// Flags of etcd up to 3.6 that have other names by now: the --experimental-... ones. Manifests and
// units still have them, so they are taken as what they became. Those of the v2 API, its proxy and
// its discovery are ignored.
//
// Thread-safe: no state.

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "cmd/etcdd/flag_values.h"

namespace etcdd::cmd {

struct OldFlag {
  std::string_view name;
  std::string_view flag;           // what it became; empty: nothing is left of it
  std::string_view gate;           // with the flag feature-gates: the gate that it switches
  std::string_view harmless = "";  // with `refusal`: the value that is taken besides an empty one
  std::string_view refusal = "";   // why other values are refused; empty: all are taken
};

absl::Span<const OldFlag> OldFlags();

// Null when there was no such flag, or it still has that name.
const OldFlag* FindOldFlag(std::string_view name);

// Whether it takes a value only behind "=", as flags of type bool do.
bool IsSwitch(const OldFlag& old);

// Refuses a value that switches on what etcdd does not have. For the command line only: like etcd
// 3.7, etcdd starts with such a variable or key of a file.
absl::Status CheckHarmless(const OldFlag& old, const std::string& text);

// The same for a member that has data, which needs no discovery. The error names the setting.
absl::Status CheckNoFeatureIsLost(const OldFlag& old, const std::string& text);

// Sets what it became, unless that is given as well. The error is why `text` is no value for it.
absl::Status TakeOldFlag(const OldFlag& old, const std::string& text, FlagValues* values);

// What to tell whoever still uses it under `name`: a flag, a variable or a key of a file.
std::string OldFlagWarning(const OldFlag& old, const std::string& name, const std::string& text);

}  // namespace etcdd::cmd
