#include "server/net/http1/http1_head.h"

#include <algorithm>
#include <charconv>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "server/base/abseil.h"
#include "server/base/text/percent.h"
#include "server/net/limits.h"

namespace etcdd::net {
namespace {

// So much of an incomplete first line is looked at: what is no HTTP may never send a line's end.
constexpr size_t kFirstLookBytes = 16;

bool IsToken(std::string_view text) {
  return !text.empty() && base::IsMadeOf(text, "!#$%&'*+-.^_`|~");
}

bool HasControl(std::string_view text) {
  return std::any_of(text.begin(), text.end(), [](char c) {
    return c != '\t' && absl::ascii_iscntrl(static_cast<unsigned char>(c));
  });
}

std::string_view Trimmed(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(" \t"), text.size()));
  return text.substr(0, text.find_last_not_of(" \t") + 1);
}

bool IsSame(std::string_view a, std::string_view b) {
  return absl::EqualsIgnoreCase(Abseil(a), Abseil(b));
}

bool HasKnownEncoding(const Http1HeadParser& parser) {
  constexpr std::string_view kName = "Transfer-Encoding";
  const size_t encodings = parser.Count(kName);
  return encodings == 0 ||
         (encodings == 1 && absl::EqualsIgnoreCase(Abseil(parser.head().header(kName)), "chunked"));
}

}  // namespace

Http1HeadParser::Outcome Http1HeadParser::Read(std::string* input) {
  std::string_view rest = *input;
  while (!done_) {
    const size_t end = rest.find('\n', searched_);
    if (bytes_ + std::min(end, rest.size()) >= kHttp1HeaderBytesMax) return Outcome::kTooLong;
    searched_ = end == rest.npos ? rest.size() : 0;
    if (end == rest.npos) break;
    std::string_view line = rest.substr(0, end);
    if (line.ends_with('\r')) line.remove_suffix(1);  // it may be missing (RFC 9112 section 2.2)
    if (!TakeLine(line)) return Outcome::kMalformed;
    bytes_ += end + 1;
    rest.remove_prefix(end + 1);
  }
  if (head_.method.empty() && !rest.empty() && rest != "\r") {
    const std::string_view first = rest.substr(0, kFirstLookBytes);
    if (!IsToken(first.substr(0, first.find(' ')))) return Outcome::kMalformed;
  }
  input->erase(0, input->size() - rest.size());
  return done_ ? Outcome::kDone : Outcome::kNeedMore;
}

bool Http1HeadParser::TakeLine(std::string_view line) {
  if (HasControl(line)) return false;
  // Old clients send an empty line behind a body.
  if (head_.method.empty()) return line.empty() || TakeRequestLine(line);
  if (line.empty()) {
    done_ = ReadContentLength();
    return done_;
  }
  if (line.front() == ' ' || line.front() == '\t') {  // the field before goes on
    if (head_.headers.empty()) return false;
    std::string& value = head_.headers.back().second;
    line = Trimmed(line);
    if (!value.empty() && !line.empty()) value.push_back(' ');
    value.append(line);
    return true;
  }
  const size_t colon = line.find(':');
  if (colon == line.npos || !IsToken(line.substr(0, colon))) return false;
  head_.headers.emplace_back(line.substr(0, colon), Trimmed(line.substr(colon + 1)));
  return true;
}

bool Http1HeadParser::TakeRequestLine(std::string_view line) {
  const size_t first = line.find(' ');
  if (first == line.npos || !IsToken(line.substr(0, first))) return false;
  const size_t second = line.find(' ', first + 1);
  if (second == line.npos) return false;
  const std::string_view protocol = line.substr(second + 1);
  if (protocol.size() != 8 || !protocol.starts_with("HTTP/1.") ||
      !absl::ascii_isdigit(static_cast<unsigned char>(protocol.back()))) {
    return false;
  }
  head_.method = line.substr(0, first);
  head_.target = line.substr(first + 1, second - first - 1);
  version_ = protocol.back() == '0' ? 10 : 11;
  return true;
}

// Where the length can be read in two ways, proxies on the way could see another body.
bool Http1HeadParser::ReadContentLength() {
  constexpr std::string_view kName = "Content-Length";
  if (Count(kName) == 0) return true;
  const std::string_view text = head_.header(kName);
  for (const auto& [name, value] : head_.headers) {
    if (IsSame(name, kName) && value != text) return false;
  }
  const char* const end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), end, content_length_);
  return error == std::errc() && stop == end && content_length_ <= INT64_MAX &&
         !HasWord("Transfer-Encoding", ",", "chunked");
}

size_t Http1HeadParser::Count(std::string_view name) const {
  return static_cast<size_t>(
      std::count_if(head_.headers.begin(), head_.headers.end(),
                    [name](const auto& field) { return IsSame(field.first, name); }));
}

bool Http1HeadParser::keep_alive() const {
  if (HasWord("Connection", ",", "close")) return false;
  return version_ == 11 || HasWord("Connection", ",", "keep-alive");
}

bool Http1HeadParser::HasWord(std::string_view name, std::string_view separators,
                              std::string_view word) const {
  for (const auto& [field, value] : head_.headers) {
    if (!IsSame(field, name)) continue;
    for (const absl::string_view item :
         absl::StrSplit(value, absl::ByAnyChar(Abseil(separators)))) {
      if (IsSame(Trimmed({item.data(), item.size()}), word)) return true;
    }
  }
  return false;
}

Http1HeadParser::Refusal Http1HeadParser::Fault() const {
  if (!IsRequestTarget(head_.target)) return {400, "400 Bad Request"};
  // RFC 9112 section 3.2. Of two hosts the whitelist could see the wrong one.
  const size_t hosts = Count("Host");
  if (hosts > 1) return {400, "too many Host headers"};
  if (version_ == 11 && !HasKnownEncoding(*this)) return {501, "Unsupported transfer encoding"};
  if (hosts == 0 && version_ == 11) return {400, "missing required Host header"};
  if (!IsHostField(head_.header("Host"))) return {400, "malformed Host header"};
  if (!head_.header("Expect").empty() && !expects_continue()) return {417, ""};
  return {};
}

}  // namespace etcdd::net
