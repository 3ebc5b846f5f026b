#include "server/rpc/audit/chain.h"

#include <openssl/evp.h>

#include <algorithm>
#include <charconv>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "server/base/abseil.h"
#include "server/base/check.h"
#include "server/base/text/json_string.h"

namespace etcdd::audit {
namespace {

constexpr std::string_view kHashBegin = R"(,"hash":")";
constexpr std::string_view kLineEnd = R"("})";
constexpr std::string_view kOutcomeNames[] = {"ok", "refused", "failed", "unknown"};

template <typename Number>
void AppendNumber(std::string_view before, Number number, std::string* out) {
  char digits[20];
  out->append(before);
  out->append(digits, std::to_chars(digits, digits + sizeof digits, number).ptr);
}

void AppendText(std::string_view before, std::string_view text, std::string* out) {
  out->append(before);
  base::AppendExactJsonString(text, out);
}

void AppendList(std::string_view before, const Event& event, std::string_view Event::Key::*part,
                std::string* out) {
  out->append(before);
  for (const Event::Key& key : event.keys) {
    if (&key != event.keys.data()) out->push_back(',');
    base::AppendExactJsonString(key.*part, out);
  }
  out->push_back(']');
}

void AppendKeys(const Event& event, std::string* out) {
  const auto any = [&event](std::string_view Event::Key::*part) {
    return std::any_of(event.keys.begin(), event.keys.end(),
                       [part](const Event::Key& key) { return !(key.*part).empty(); });
  };
  AppendList(R"(,"keys":[)", event, &Event::Key::key, out);
  if (any(&Event::Key::range_end)) {
    AppendList(R"(,"range_ends":[)", event, &Event::Key::range_end, out);
  }
  if (any(&Event::Key::act)) AppendList(R"(,"ops":[)", event, &Event::Key::act, out);
  const uint64_t unlisted = event.facts.unlisted_keys;
  if (unlisted > 0) AppendNumber(R"(,"unlisted_keys":)", unlisted, out);
}

void AppendOutcome(const Event& event, std::string* out) {
  const Event::Facts& facts = event.facts;
  AppendText(R"(,"outcome":)", kOutcomeNames[static_cast<size_t>(facts.outcome)], out);
  if (!event.error.empty()) AppendText(R"(,"error":)", event.error, out);
  AppendNumber(R"(,"revision":)", facts.revision, out);
  if (facts.index.has_value()) AppendNumber(R"(,"index":)", *facts.index, out);
  if (facts.changed) out->append(R"(,"changed":true)");
  if (facts.repeated) out->append(R"(,"repeated":true)");
  if (facts.client_gone) out->append(R"(,"client_gone":true)");
  if (facts.is_cut) out->append(R"(,"cut":true)");
  if (event.details.empty()) return;
  std::string_view before = R"(,"details":{)";
  for (const auto& [name, value] : event.details) {
    AppendText(std::exchange(before, ","), name, out);
    AppendText(":", value, out);
  }
  out->push_back('}');
}

}  // namespace

std::string_view Line::Field(std::string_view name) const {
  const std::string label = absl::StrCat("\"", Abseil(name), "\":");
  for (size_t at = hashed.find(label, 1); at != std::string_view::npos;
       at = hashed.find(label, at + 1)) {
    if (hashed[at - 1] != ',' && hashed[at - 1] != '{') continue;
    std::string_view rest = hashed.substr(at + label.size());
    if (!rest.starts_with('"')) return rest.substr(0, rest.find(','));
    rest.remove_prefix(1);
    return rest.substr(0, rest.find('"'));
  }
  return {};
}

std::optional<Line> ParseLine(std::string_view text) {
  constexpr size_t kTailBytes = kHashBegin.size() + kHashDigits + kLineEnd.size();
  if (text.size() <= kLineBegin.size() + kTailBytes || !text.starts_with(kLineBegin) ||
      !text.ends_with(kLineEnd)) {
    return std::nullopt;
  }
  Line line;
  line.hashed = text.substr(0, text.size() - kTailBytes);
  line.hash = text.substr(line.hashed.size() + kHashBegin.size(), kHashDigits);
  const char* const end = line.hashed.data() + line.hashed.size();
  const bool valid =
      std::from_chars(text.data() + kLineBegin.size(), end, line.seq).ec == std::errc() &&
      line.seq > 0 && text.substr(line.hashed.size()).starts_with(kHashBegin) &&
      line.hash.find_first_not_of("0123456789abcdef") == std::string_view::npos;
  return valid ? std::optional(line) : std::nullopt;
}

// To fetch the algorithm for each line would take longer than to hash it.
Chain::Chain(Link last)
    : sha256_(EVP_MD_fetch(nullptr, "SHA256", nullptr)),
      context_(EVP_MD_CTX_new()),
      last_(std::move(last)) {
  ETCDD_CHECK(sha256_ != nullptr && context_ != nullptr);
}

Chain::~Chain() {
  EVP_MD_CTX_free(context_);
  EVP_MD_free(sha256_);
}

void Chain::Format(const Event& event, std::string* out) {
  AppendTime(event.facts.unix_micros, out);
  AppendText(R"(,"user":)", event.user, out);
  AppendText(R"(,"address":)", event.address, out);
  if (!event.user_agent.empty()) AppendText(R"(,"user_agent":)", event.user_agent, out);
  AppendText(R"(,"method":)", event.method, out);
  AppendKeys(event, out);
  AppendOutcome(event, out);
}

void Chain::Append(std::string_view body, std::string* out) {
  const size_t begin = out->size();
  AppendNumber(kLineBegin, ++last_.seq, out);
  out->append(body);
  Hash(std::string_view(*out).substr(begin), last_.hash.data());
  out->append(kHashBegin).append(last_.hash).append(kLineEnd).push_back('\n');
}

bool Chain::Accept(const Line& line) {
  std::string hash(kHashDigits, '0');
  Hash(line.hashed, hash.data());
  if (line.seq != last_.seq + 1 || line.hash != hash) return false;
  last_ = {line.seq, std::move(hash)};
  return true;
}

void Chain::Hash(std::string_view hashed, char* digits) {
  static constexpr char kHex[] = "0123456789abcdef";
  unsigned char digest[kHashDigits / 2];
  ETCDD_CHECK(EVP_DigestInit_ex(context_, sha256_, nullptr) == 1);
  ETCDD_CHECK(EVP_DigestUpdate(context_, last_.hash.data(), last_.hash.size()) == 1);
  ETCDD_CHECK(EVP_DigestUpdate(context_, hashed.data(), hashed.size()) == 1);
  ETCDD_CHECK(EVP_DigestFinal_ex(context_, digest, nullptr) == 1);
  for (const unsigned char byte : digest) {
    *digits++ = kHex[byte >> 4];
    *digits++ = kHex[byte & 0xf];
  }
}

void Chain::AppendTime(int64_t unix_micros, std::string* out) {
  constexpr int64_t kMillion = 1'000'000;
  unix_micros = std::max<int64_t>(unix_micros, 0);
  if (unix_micros / kMillion != second_) {
    second_ = unix_micros / kMillion;
    second_text_ = absl::FormatTime(R"(,"time":"%Y-%m-%dT%H:%M:%S)", absl::FromUnixSeconds(second_),
                                    absl::UTCTimeZone());
  }
  // The leading 1 keeps the zeros behind it, and makes way for the point.
  AppendNumber(second_text_, kMillion + unix_micros % kMillion, out);
  (*out)[out->size() - 7] = '.';
  out->append("Z\"");
}

}  // namespace etcdd::audit
