#pragma once

// Talking to a person: a progress bar, questions, and keys and names that cannot upset a terminal
// or a parser of JSON. Sizes for people are in output.h.
//
// Confined to one thread.

#include <cstdint>
#include <cstdio>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "server/base/clock.h"

namespace etcdd::utl {

// Control characters, marks that turn the direction of text, and bytes that are not UTF-8 become
// \xNN, and a backslash becomes two. Different texts stay different.
std::string ForTerminal(std::string_view text);

// In quotes. A byte that is not UTF-8 becomes U+FFFD, so different texts may look alike.
std::string JsonText(std::string_view text);
// In quotes, as base64: how etcdctl writes keys and values.
std::string JsonBytes(std::string_view bytes);
// An array of what `to_json` makes of each item.
template <typename Items, typename ToJson>
std::string JsonList(const Items& items, ToJson to_json) {
  const auto append = [&](std::string* out, const auto& item) { out->append(to_json(item)); };
  return "[" + absl::StrJoin(items, ",", append) + "]";
}

// "1,234,567".
std::string GroupedNumber(uint64_t number);

// Prints `warning` to `out` and reads a line from stdin. True if that is "yes".
bool AskForYes(const std::string& warning, std::FILE* out);
// Reads a line from stdin, which a terminal does not show. Nothing at the end of the input.
std::optional<std::string> AskForSecret(const char* prompt);

// One line on stderr, if that is a terminal. Short work shows none. The destructor wipes it.
class ProgressBar {
 public:
  enum class Unit { kItems, kBytes };

  ProgressBar(std::string label, Unit unit);
  ~ProgressBar() { Wipe(); }
  ProgressBar(const ProgressBar&) = delete;
  ProgressBar& operator=(const ProgressBar&) = delete;

  // `total` is 0 when it is not known. Draws a few times a second, however often it is called.
  void Show(uint64_t done, uint64_t total);
  // Makes room for other output. The next Show draws the line again.
  void Wipe();

 private:
  const std::string label_;
  const Unit unit_;
  const bool is_terminal_;
  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  const absl::Duration began_ = clock_->Monotonic();
  absl::Duration drawn_at_ = began_;
  bool is_drawn_ = false;
};

}  // namespace etcdd::utl
