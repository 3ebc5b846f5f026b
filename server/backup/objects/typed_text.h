#pragma once

// Small files that people save with an editor or a shell of any system. Thread-safe.

#include <string>
#include <string_view>

namespace etcdd::objects {

// `text` without a byte order mark. Of UTF-16, which PowerShell writes, only ASCII comes out right.
inline std::string WithoutByteOrderMark(std::string_view text) {
  if (text.starts_with("\xef\xbb\xbf")) return std::string(text.substr(3));
  if (!text.starts_with("\xff\xfe") && !text.starts_with("\xfe\xff")) return std::string(text);
  std::string narrow(text.substr(2));
  std::erase(narrow, '\0');
  return narrow;
}

}  // namespace etcdd::objects
