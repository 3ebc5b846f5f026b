#include "cmd/etcddutl/terminal.h"

#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include <algorithm>
#include <iostream>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "cmd/etcddutl/output.h"
#include "server/backup/progress.h"
#include "server/base/abseil.h"
#include "server/base/text/json_string.h"
#include "server/base/text/typed_text.h"
#include "server/base/text/utf8.h"

namespace etcdd::utl {
namespace {

constexpr absl::Duration kDrawInterval = absl::Milliseconds(200);
constexpr size_t kBarColumns = 20;

size_t ColumnsOfStderr() {
  winsize size{};
  return ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0 ? size.ws_col : 80;
}

}  // namespace

std::string ForTerminal(std::string_view text) {
  std::string safe;
  while (!text.empty()) {
    uint32_t code_point = 0;
    const size_t length = base::Utf8Length(text, &code_point);
    const std::string_view character = text.substr(0, std::max<size_t>(length, 1));
    if (length == 0 || base::UpsetsTerminals(code_point)) {
      for (const char byte : character) {
        absl::StrAppendFormat(&safe, "\\x%02x", static_cast<uint8_t>(byte));
      }
    } else {
      safe.append(code_point == '\\' ? "\\\\" : character);
    }
    text.remove_prefix(character.size());
  }
  return safe;
}

std::string JsonText(std::string_view text) {
  std::string json;
  base::AppendJsonString(text, &json);
  // JSON allows the rest of what steers a terminal, but it may be printed to one.
  std::string safe;
  for (std::string_view rest = json; !rest.empty();) {
    uint32_t code_point = 0;
    const size_t length = base::Utf8Length(rest, &code_point);
    if (base::UpsetsTerminals(code_point)) {
      absl::StrAppendFormat(&safe, "\\u%04x", code_point);
    } else {
      safe.append(rest.substr(0, length));
    }
    rest.remove_prefix(length);
  }
  return safe;
}

std::string JsonBytes(std::string_view bytes) {
  return absl::StrCat("\"", absl::Base64Escape(Abseil(bytes)), "\"");
}

std::string GroupedNumber(uint64_t number) {
  std::string digits = absl::StrCat(number);
  for (size_t end = digits.size(); end > 3; end -= 3) digits.insert(end - 3, 1, ',');
  return digits;
}

bool AskForYes(const std::string& warning, std::FILE* out) {
  std::fprintf(out, "%s.\nType yes to go on: ", warning.c_str());
  std::fflush(out);
  std::string answer;
  std::getline(std::cin, answer);
  return absl::EqualsIgnoreCase(absl::StripAsciiWhitespace(answer), "yes");
}

std::optional<std::string> AskForSecret(const char* prompt) {
  termios before{};
  const bool is_terminal = tcgetattr(STDIN_FILENO, &before) == 0;
  if (is_terminal) {
    termios silent = before;
    silent.c_lflag = (silent.c_lflag & ~tcflag_t{ECHO}) | ECHONL;
    tcsetattr(STDIN_FILENO, TCSANOW, &silent);
    std::fputs(prompt, stderr);
  }
  std::string line;
  const bool is_read = static_cast<bool>(std::getline(std::cin, line));
  if (is_terminal) tcsetattr(STDIN_FILENO, TCSANOW, &before);
  if (!is_read) return std::nullopt;
  if (base::IsUtf16(line)) line = base::WithoutByteOrderMark(line);
  if (line.ends_with('\r')) line.pop_back();
  if (const std::string part = base::InvisiblePartOf(line); !part.empty()) {
    std::fprintf(stderr, "Warning: the password includes %s\n", part.c_str());
  }
  return line;
}

ProgressBar::ProgressBar(std::string label, Unit unit)
    : label_(std::move(label)), unit_(unit), is_terminal_(isatty(STDERR_FILENO) != 0) {}

void ProgressBar::Show(uint64_t done, uint64_t total) {
  if (!is_terminal_) return;
  const absl::Duration now = clock_->Monotonic();
  if (now - drawn_at_ < kDrawInterval) return;
  drawn_at_ = now;
  const auto amount = unit_ == Unit::kBytes ? ShortSize : GroupedNumber;
  std::string line = absl::StrCat(label_, " ", amount(done));
  if (total > 0) {
    const double share = static_cast<double>(std::min(done, total)) / static_cast<double>(total);
    std::string bar(static_cast<size_t>(share * kBarColumns), '#');
    bar.resize(kBarColumns, '.');
    line =
        absl::StrFormat("%s [%s] %3.0f%% %s of %s, %s left", label_, bar, share * 100, amount(done),
                        amount(total), backup::TimeLeft(now - began_, done, total));
  }
  line.resize(std::min(line.size(), ColumnsOfStderr() - 1));
  std::fprintf(stderr, "\r%s\x1b[K", line.c_str());
  is_drawn_ = true;
}

void ProgressBar::Wipe() {
  if (std::exchange(is_drawn_, false)) std::fputs("\r\x1b[K", stderr);
}

}  // namespace etcdd::utl
