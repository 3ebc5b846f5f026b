#pragma once

// Text as a JSON string, for the log and the gateway. Thread-safe.

#include <string>
#include <string_view>

namespace etcdd::base {

// Appends `text` in quotes. '<', '>' and '&' stay as they are. Each byte that is not UTF-8 becomes
// `replacement`, by default U+FFFD.
void AppendJsonString(std::string_view text, std::string* out,
                      std::string_view replacement = "\xef\xbf\xbd");

// The same for keys and names, of which different ones must stay different. A byte that is not
// UTF-8 becomes the four characters \xNN, and so does a backslash before an x. All characters that
// could upset a terminal are escaped.
void AppendExactJsonString(std::string_view text, std::string* out);

}  // namespace etcdd::base
