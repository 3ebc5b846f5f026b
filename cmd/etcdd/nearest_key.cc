#include "cmd/etcdd/nearest_key.h"

#include <algorithm>
#include <numeric>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"

namespace etcdd::cmd {
namespace {

using KeyWords = std::vector<std::string>;

constexpr size_t kComparedKeyBytesMax = 100;

std::string_view LastLevel(std::string_view key) { return key.substr(key.rfind('.') + 1); }

// Without the words that only a variable or an old flag has.
KeyWords WordsOf(std::string_view key) {
  KeyWords words = absl::StrSplit(absl::AsciiStrToLower(std::string(key)), absl::ByAnyChar("-_. "),
                                  absl::SkipEmpty());
  std::erase(words, "etcd");
  std::erase(words, "experimental");
  return words;
}

// Letters to add, drop or replace.
size_t EditDistance(const std::string& a, const std::string& b) {
  std::vector<size_t> row(b.size() + 1);
  std::iota(row.begin(), row.end(), size_t{0});
  for (const char letter : a) {
    size_t diagonal = row[0]++;
    for (size_t i = 1; i < row.size(); ++i) {
      const size_t replaced = diagonal + (letter == b[i - 1] ? 0 : 1);
      diagonal = std::exchange(row[i], std::min({replaced, row[i] + 1, row[i - 1] + 1}));
    }
  }
  return row.back();
}

// A missing word counts as one letter.
size_t KeyDistance(const KeyWords& written, const KeyWords& right) {
  const size_t letters = EditDistance(absl::StrJoin(written, ""), absl::StrJoin(right, ""));
  const bool lacks_words = written.size() > 1 && written.size() < right.size() &&
                           std::all_of(written.begin(), written.end(), [&right](const auto& word) {
                             return std::find(right.begin(), right.end(), word) != right.end();
                           });
  return lacks_words ? std::min(letters, right.size() - written.size()) : letters;
}

}  // namespace

std::optional<RightKey> NearestKey(std::string_view written, absl::Span<const RightKey> keys) {
  if (written.size() > kComparedKeyBytesMax) return std::nullopt;
  const KeyWords whole = WordsOf(written);
  const KeyWords last = WordsOf(LastLevel(written));
  KeyWords as_flag = whole;  // "peer-transport-security.crl-file" is --peer-crl-file
  std::erase(as_flag, "transport");
  std::erase(as_flag, "security");

  std::optional<RightKey> nearest;
  const size_t letters = absl::StrJoin(last, "").size();
  size_t too_far = letters < 4 ? 1 : std::max<size_t>(2, letters / 3) + 1;
  const auto compare = [&](const KeyWords& words, const auto& spelling) {
    for (const RightKey& right : keys) {
      const size_t distance = KeyDistance(words, WordsOf(spelling(right)));
      if (distance >= too_far) continue;
      too_far = distance;
      nearest = right;
    }
  };
  // Of two that are equally near, the one that is found first counts.
  compare(whole, [](const RightKey& right) { return right.key; });
  compare(as_flag, [](const RightKey& right) { return right.flag; });
  compare(last, [](const RightKey& right) { return right.flag; });
  compare(last, [](const RightKey& right) { return LastLevel(right.key); });
  return nearest;
}

std::string KeyAdvice(std::string_view written, std::string_view right) {
  const size_t dot = right.rfind('.');
  std::string level;
  if (dot != std::string_view::npos) {
    level = absl::StrCat(" (\"", std::string(LastLevel(right)), "\" indented below \"",
                         std::string(right.substr(0, dot)), "\")");
  } else if (written.find('.') != std::string_view::npos) {
    level = " at the top level";
  }
  return absl::StrCat("Did you mean \"", std::string(right), "\"", level, "?");
}

}  // namespace etcdd::cmd
