#pragma once

// Small files that people save with an editor or a shell of any system. Thread-safe.

#include <string>
#include <string_view>

namespace etcdd::base {

// Whether `text` has the byte order mark of UTF-16, which PowerShell writes.
bool IsUtf16(std::string_view text);

// `text` without a byte order mark. Of UTF-16, only ASCII comes out right.
std::string WithoutByteOrderMark(std::string_view text);

// Names what an editor hides around a secret, such as "a byte order mark". Empty: there is nothing,
// or the secret is binary. Callers warn and do not trim, because other members and clients may use
// the same bytes.
std::string InvisiblePartOf(std::string_view secret);

}  // namespace etcdd::base
