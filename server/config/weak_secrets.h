#pragma once

// Recognizes text in a secret file that a stranger could guess.
//
// Thread-safe: no state.

#include <string_view>

namespace etcdd::server {

// Whether `line` is a separator such as "-----", "=-=-=" or "/* * * */": it has no letter or digit,
// and at most four different marks.
bool IsRuler(std::string_view line);

// Whether `secret` is short, mostly repeats or counts, or consists of words, as a title does. This
// is a heuristic: use it to warn, never to refuse.
bool IsWeakSecret(std::string_view secret);

}  // namespace etcdd::server
