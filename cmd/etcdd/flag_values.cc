#include "cmd/etcdd/flag_values.h"

#include <algorithm>
#include <charconv>
#include <limits>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "server/base/abseil.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"

namespace etcdd::cmd {
namespace {

using server::FeatureGates;

absl::Status ParseError() { return absl::InvalidArgumentError("parse error"); }
absl::Status RangeError() { return absl::OutOfRangeError("value out of range"); }

// Takes "0x", "0o", "0b" or a leading zero off and returns the base they stand for.
unsigned TakeBase(std::string_view* text) {
  if (text->size() < 2 || text->front() != '0') return 10;
  const char letter = absl::ascii_tolower(static_cast<unsigned char>((*text)[1]));
  const unsigned base = letter == 'x' ? 16 : letter == 'o' ? 8 : letter == 'b' ? 2 : 0;
  text->remove_prefix(base == 0 ? 1 : 2);
  return base == 0 ? 8 : base;
}

struct Gate {
  const char* name;
  bool FeatureGates::*field;
  bool beta;
};

constexpr Gate kGates[] = {
    {"StopGRPCServiceOnDefrag", &FeatureGates::stop_grpc_service_on_defrag, false},
    {"InitialCorruptCheck", &FeatureGates::initial_corrupt_check, false},
    {"CompactHashCheck", &FeatureGates::compact_hash_check, false},
    {"TxnModeWriteWithSharedBuffer", &FeatureGates::txn_mode_write_with_shared_buffer, true},
    {"LeaseCheckpoint", &FeatureGates::lease_checkpoint, false},
    {"LeaseCheckpointPersist", &FeatureGates::lease_checkpoint_persist, false},
    {"SetMemberLocalAddr", &FeatureGates::set_member_local_addr, false},
    {"FastLeaseKeepAlive", &FeatureGates::fast_lease_keep_alive, true},
    {"PriorityRequest", &FeatureGates::priority_request, false},
    {"WriteWindow", &FeatureGates::write_window, true},
};

bool IsGateGroup(const std::string& name) { return name == "AllAlpha" || name == "AllBeta"; }

bool IsGate(const std::string& name) {
  return IsGateGroup(name) ||
         std::any_of(std::begin(kGates), std::end(kGates),
                     [&name](const Gate& gate) { return name == gate.name; });
}

using NamedGates = std::map<std::string, bool>;

absl::StatusOr<NamedGates> ParseNamedGates(std::string_view text) {
  NamedGates named;
  for (const auto& item : absl::StrSplit(Abseil(text), ',', absl::SkipWhitespace())) {
    const std::pair<std::string, std::string> parts =
        absl::StrSplit(absl::StripAsciiWhitespace(item), absl::MaxSplits('=', 1));
    const std::string name(absl::StripAsciiWhitespace(parts.first));
    const std::string value(absl::StripAsciiWhitespace(parts.second));
    if (item.find('=') == absl::string_view::npos) {
      return absl::InvalidArgumentError(absl::StrCat("missing bool value for ", name));
    }
    if (!IsGate(name)) {
      return absl::InvalidArgumentError(absl::StrCat("unrecognized feature gate: ", name));
    }
    const absl::StatusOr<bool> on = ParseBool(value);
    if (!on.ok()) {
      return absl::InvalidArgumentError(
          absl::StrCat("invalid value of ", name, ": ", value, ", err: parse error"));
    }
    named[name] = *on;
  }
  return named;
}

// A group sets only the gates that no earlier flag has set, so its first value stays.
std::string MergeGates(std::string_view earlier, std::string_view later) {
  NamedGates merged = *ParseNamedGates(earlier);
  const NamedGates added = *ParseNamedGates(later);
  for (const auto& [name, on] : added) {
    if (!IsGateGroup(name) || !merged.contains(name)) merged[name] = on;
  }
  return absl::StrJoin(merged, ",", absl::PairFormatter("="));
}

}  // namespace

absl::StatusOr<bool> ParseBool(std::string_view text) {
  for (const char* yes : {"1", "t", "T", "true", "True", "TRUE"}) {
    if (text == yes) return true;
  }
  for (const char* no : {"0", "f", "F", "false", "False", "FALSE"}) {
    if (text == no) return false;
  }
  return ParseError();
}

absl::StatusOr<uint64_t> ParseUint(std::string_view text, uint64_t max) {
  // A "_" may stand behind a digit or a prefix, and not at the end.
  if (text.starts_with('_') || text.ends_with('_') || text.find("__") != text.npos) {
    return ParseError();
  }
  const int base = static_cast<int>(TakeBase(&text));
  std::string digits(text);
  std::erase(digits, '_');
  uint64_t value = 0;
  const char* const last = digits.data() + digits.size();
  const auto [end, error] = std::from_chars(digits.data(), last, value, base);
  if (digits.empty() || end != last) return ParseError();
  if (error != std::errc() || value > max) return RangeError();
  return value;
}

absl::StatusOr<int64_t> ParseInt(std::string_view text) {
  const bool negative = !text.empty() && text.front() == '-';
  if (negative || (!text.empty() && text.front() == '+')) text.remove_prefix(1);
  const auto max = static_cast<uint64_t>(std::numeric_limits<int64_t>::max());
  ETCDD_ASSIGN_OR_RETURN(const uint64_t magnitude, ParseUint(text, negative ? max + 1 : max));
  if (!negative) return static_cast<int64_t>(magnitude);
  return magnitude > max ? std::numeric_limits<int64_t>::min() : -static_cast<int64_t>(magnitude);
}

absl::StatusOr<absl::Duration> ParseDuration(std::string_view text) {
  // Both micro signs of Unicode, as Go takes them; absl knows "us" only, and "inf", which Go does
  // not.
  const std::string plain =
      absl::StrReplaceAll(Abseil(text), {{"\xC2\xB5s", "us"}, {"\xCE\xBCs", "us"}});
  absl::Duration duration;
  if (plain.find("inf") != std::string::npos || !absl::ParseDuration(plain, &duration)) {
    return ParseError();
  }
  if (duration > absl::Nanoseconds(std::numeric_limits<int64_t>::max()) ||
      duration < absl::Nanoseconds(std::numeric_limits<int64_t>::min())) {
    return ParseError();
  }
  return absl::Trunc(duration, absl::Nanoseconds(1));
}

absl::Status NumberError(const char* function, const std::string& text,
                         const absl::Status& status) {
  return Invalid(
      absl::StrCat("strconv.", function, ": parsing \"", text,
                   "\": ", absl::IsOutOfRange(status) ? "value out of range" : "invalid syntax"));
}

absl::StatusOr<absl::Duration> ParseDurationOf(const FlagRow& row, std::string_view text) {
  const size_t days = text.find('d');
  if (row.group != FlagGroup::kOwn || days == std::string_view::npos) return ParseDuration(text);
  const std::string number(text.substr(0, days));
  const std::string_view rest = text.substr(days + 1);
  const auto hours = ParseDuration(number + "h");
  const auto more = ParseDuration(rest.empty() ? "0" : rest);
  if (number.find_first_not_of("0123456789.") != std::string::npos || rest.starts_with('-') ||
      !hours.ok() || !more.ok()) {
    return ParseError();
  }
  return 24 * *hours + *more;
}

absl::StatusOr<FeatureGates> ParseFeatureGates(std::string_view text) {
  ETCDD_ASSIGN_OR_RETURN(const NamedGates named, ParseNamedGates(text));
  FeatureGates gates;
  for (const Gate& gate : kGates) {
    const auto own = named.find(gate.name);
    const auto group = named.find(gate.beta ? "AllBeta" : "AllAlpha");
    if (own != named.end()) {
      gates.*gate.field = own->second;
    } else if (group != named.end()) {
      gates.*gate.field = group->second;
    }
  }
  return gates;
}

absl::Status CheckText(const FlagRow& row, std::string_view text) {
  switch (row.type) {
    case FlagType::kString:
    case FlagType::kDropped:
      return absl::OkStatus();
    case FlagType::kBool:
      return ParseBool(text).status();
    case FlagType::kUint:
      return ParseUint(text).status();
    case FlagType::kUint32: {
      // etcd's own type of flag passes the longer text of Go's number parser on.
      const absl::Status status = ParseUint(text, UINT32_MAX).status();
      return status.ok() ? status : NumberError("ParseUint", std::string(text), status);
    }
    case FlagType::kInt:
      return ParseInt(text).status();
    case FlagType::kDuration:
      return ParseDurationOf(row, text).status();
    case FlagType::kUrlsOrAll:
      if (text == "*") return absl::OkStatus();
      [[fallthrough]];
    case FlagType::kUrls:
      return server::ParseUrlList(text).status();
    case FlagType::kFeatureGates:
      return ParseFeatureGates(text).status();
    case FlagType::kChoice:
    case FlagType::kChoices: {
      const std::vector<std::string> choices = absl::StrSplit(Abseil(row.choices), '|');
      if (std::find(choices.begin(), choices.end(), text) != choices.end()) return absl::OkStatus();
      if (row.type == FlagType::kChoice) return absl::InvalidArgumentError("invalid value");
      for (const std::string& item : std::vector<std::string>(absl::StrSplit(Abseil(text), ','))) {
        if (std::find(choices.begin(), choices.end(), item) != choices.end()) continue;
        return absl::InvalidArgumentError(absl::StrCat("invalid value \"", item, "\""));
      }
      return absl::OkStatus();
    }
  }
  return absl::InternalError("unknown type of flag");
}

void FlagValues::Set(const FlagRow& row, std::string_view text) {
  given_.insert_or_assign(std::string(row.name), std::string(text));
}

void FlagValues::Add(const FlagRow& row, std::string_view text) {
  if (!Given(row.name)) return Set(row, text);
  const std::string earlier = Text(row.name);
  if (row.type == FlagType::kFeatureGates) return Set(row, MergeGates(earlier, text));
  if (row.type == FlagType::kUrls && text.empty()) return;
  if (row.type == FlagType::kUrls || row.type == FlagType::kUrlsOrAll) {
    for (const absl::string_view url : absl::StrSplit(earlier, ',')) {
      if (absl::StripAsciiWhitespace(url) == Abseil(text)) return;
    }
  }
  Set(row, text);
}

bool FlagValues::Given(std::string_view name) const { return given_.find(name) != given_.end(); }

std::string FlagValues::Text(std::string_view name) const {
  const auto found = given_.find(name);
  if (found != given_.end()) return found->second;
  const FlagRow* row = FindFlag(name);
  ETCDD_CHECK_MSG(row != nullptr, name);
  return std::string(row->default_text);
}

bool FlagValues::Bool(std::string_view name) const { return *ParseBool(Text(name)); }
uint64_t FlagValues::Uint(std::string_view name) const { return *ParseUint(Text(name)); }
int64_t FlagValues::Int(std::string_view name) const { return *ParseInt(Text(name)); }
absl::Duration FlagValues::Duration(std::string_view name) const {
  return *ParseDurationOf(*FindFlag(name), Text(name));
}
std::vector<server::Url> FlagValues::Urls(std::string_view name) const {
  // An empty text leaves the default in force.
  const std::string text = Text(name);
  const FlagRow& row = *FindFlag(name);
  const bool is_default = text.empty() && row.type == FlagType::kUrls;
  return *server::ParseUrlList(is_default ? std::string(row.default_text) : text);
}

}  // namespace etcdd::cmd
