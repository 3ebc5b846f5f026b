#pragma once

// The flags that all members should have alike. That is every flag with an effect, except for a
// list of those that may differ, so a new flag is compared unless it is added there.
//
// A pure function.

#include <map>
#include <string>

#include "cmd/etcdd/flag_values.h"
#include "server/config/config.h"

namespace etcdd::cmd {

// For Config::shared_settings. Spellings of one value give one text. Of a path, the text says only
// whether it is set. Requires: `config` was made from `values`.
std::map<std::string, std::string> SharedSettings(const FlagValues& values,
                                                  const server::Config& config);

}  // namespace etcdd::cmd
