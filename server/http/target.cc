#include "server/http/target.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "server/base/abseil.h"
#include "server/base/text/host_port.h"
#include "server/base/text/percent.h"

namespace etcdd::http {
namespace {

enum class Part { kPath, kQuery };

std::optional<std::string> Decode(std::string_view text, Part part) {
  std::string out;
  while (!text.empty()) {
    if (const std::optional<char> byte = base::TakePercentEscape(&text)) {
      // An escaped slash is part of a name, and separates none.
      const bool stays_escaped = byte == '/' && part == Part::kPath;
      out.append(stays_escaped ? kEscapedSlash : std::string_view(&*byte, 1));
      continue;
    }
    if (text.front() == '%') return std::nullopt;
    out.push_back(text.front() == '+' && part == Part::kQuery ? ' ' : text.front());
    text.remove_prefix(1);
  }
  return out;
}

// What Go's net/url leaves in a path as it is; and escapes, which are there already.
bool IsPathByte(char c) {
  constexpr std::string_view kMarks = "-_.~$&+,/:;=@%";
  return absl::ascii_isalnum(static_cast<unsigned char>(c)) || kMarks.find(c) != kMarks.npos;
}

}  // namespace

bool Target::Has(std::string_view name) const { return !Values(name).empty(); }

std::vector<std::string> Target::Values(std::string_view name) const {
  std::vector<std::string> values;
  for (const auto& [key, value] : parameters) {
    if (key == name) values.push_back(value);
  }
  return values;
}

Target ParseTarget(std::string_view text) {
  Target target;
  const size_t question = text.find('?');
  const std::string_view path = text.substr(0, question);
  target.path = Decode(path, Part::kPath).value_or(std::string(path));
  if (question == std::string_view::npos) return target;
  for (const absl::string_view parameter :
       absl::StrSplit(Abseil(text.substr(question + 1)), '&', absl::SkipEmpty())) {
    const std::pair<std::string, std::string> parts =
        absl::StrSplit(parameter, absl::MaxSplits('=', 1));
    auto name = Decode(parts.first, Part::kQuery);
    auto value = Decode(parts.second, Part::kQuery);
    if (name && value) target.parameters.emplace_back(*std::move(name), *std::move(value));
  }
  return target;
}

std::string QueryOf(std::string_view text) {
  const std::string_view query = text.substr(std::min(text.find('?'), text.size()));
  return std::string(query == "?" ? std::string_view() : query);
}

std::optional<std::string> CleanedTarget(std::string_view text) {
  const std::string_view path = text.substr(0, text.find('?'));
  if (path.empty() || path.front() != '/') return std::nullopt;
  std::vector<std::string_view> names;
  for (size_t begin = 1; begin <= path.size();) {
    const size_t end = std::min(path.find('/', begin), path.size());
    const std::string_view name = path.substr(begin, end - begin);
    if (name == "..") {
      if (!names.empty()) names.pop_back();
    } else if (!name.empty() && name != ".") {
      names.push_back(name);
    }
    begin = end + 1;
  }
  std::string cleaned;
  for (const std::string_view name : names) cleaned.append("/").append(name);
  if (cleaned.empty() || path.back() == '/') cleaned.append("/");
  if (cleaned == path) return std::nullopt;
  return base::PercentEncode(cleaned, IsPathByte).append(QueryOf(text));
}

std::string_view HostOf(std::string_view field) {
  const base::HostPort parts = base::SplitHostPort(field, base::PortIs::kExpected);
  return !parts.port || parts.HasStrayColon() ? field : base::WithoutBrackets(parts.host);
}

}  // namespace etcdd::http
