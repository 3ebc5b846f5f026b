#include "server/metrics/top/names.h"

#include <algorithm>
#include <cstdint>

namespace etcdd::top {
namespace {

// Bits of the first byte of a key's name.
constexpr char kIsRange = 1;
constexpr char kIsCut = 2;

void AppendPart(std::string_view text, size_t bytes_max, std::string* name) {
  text = text.substr(0, bytes_max);
  name->push_back(static_cast<char>(text.size()));
  name->append(text);
}

std::string TakePart(std::string_view* name) {
  if (name->empty()) return {};
  const std::string_view part = name->substr(1, static_cast<uint8_t>(name->front()));
  name->remove_prefix(1 + part.size());
  return std::string(part);
}

}  // namespace

std::string_view PrefixOf(std::string_view key, std::string_view range_end) {
  key = HeadOf(key);
  if (range_end > key) {
    const size_t same = std::ranges::mismatch(key, range_end).in1 - key.begin();
    key = key.substr(0, range_end.substr(same) == "0" ? same + 1 : same);  // "/a0" ends "/a/"
  }
  return key.substr(0, key.rfind('/') + 1);  // npos + 1 is 0
}

std::string_view GroupOf(std::string_view key) {
  const std::string_view prefix = PrefixOf(key);
  const size_t first = prefix.find('/', 1);
  if (first == std::string_view::npos) return prefix;
  const size_t second = prefix.find('/', first + 1);
  return second == std::string_view::npos ? prefix : prefix.substr(0, second + 1);
}

std::string CallerName(std::string_view user, std::string_view address,
                       std::string_view user_agent) {
  std::string name;
  name.reserve(kNameBytesMax);
  AppendPart(user, kUserBytesMax, &name);
  AppendPart(address, kAddressBytesMax, &name);
  AppendPart(user_agent, kUserAgentBytesMax, &name);
  return name;
}

std::string KeyName(std::string_view key, bool is_range) {
  const int bits = (is_range ? kIsRange : 0) | (key.size() > kKeyBytesMax ? kIsCut : 0);
  std::string name(1, static_cast<char>(bits));
  name.append(key.substr(0, kKeyBytesMax));
  return name;
}

v1::TopCaller CallerOfName(std::string_view name) {
  v1::TopCaller caller;
  caller.set_user(TakePart(&name));
  caller.set_address(TakePart(&name));
  caller.set_user_agent(TakePart(&name));
  return caller;
}

void SetKeyOfName(std::string_view name, v1::TopRow* row) {
  if (name.empty()) return;
  row->set_is_range((name.front() & kIsRange) != 0);
  row->set_is_cut((name.front() & kIsCut) != 0);
  row->set_key(std::string(name.substr(1)));
}

}  // namespace etcdd::top
