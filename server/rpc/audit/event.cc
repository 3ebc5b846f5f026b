#include "server/rpc/audit/event.h"

#include <algorithm>
#include <cstring>

namespace etcdd::audit {
namespace {

// In a batch: this, the five texts, the keys and the details. A text has its length before it.
struct EventHead {
  Event::Facts facts;
  uint32_t keys = 0;
  uint32_t details = 0;
};
using TextLength = uint16_t;

template <typename Plain>
Plain TakePlain(std::string_view* bytes) {
  Plain plain;
  std::memcpy(&plain, bytes->data(), sizeof plain);
  bytes->remove_prefix(sizeof plain);
  return plain;
}

std::string_view TakeText(std::string_view* bytes) {
  const size_t length = TakePlain<TextLength>(bytes);
  const std::string_view text = bytes->substr(0, length);
  bytes->remove_prefix(length);
  return text;
}

}  // namespace

void Event::Clear() {
  facts = {};
  is_anonymous = is_copy = false;
  user = address = user_agent = method = error = {};
  keys.clear();
  keys_bytes = 0;
  details.clear();
}

void Event::AddKey(const Key& key) {
  keys_bytes +=
      std::min(key.key.size(), kTextBytesMax) + std::min(key.range_end.size(), kTextBytesMax);
  if (keys.size() < kKeysMax && keys_bytes <= kKeysBytesMax) {
    keys.push_back(key);
  } else {
    ++facts.unlisted_keys;
  }
}

size_t Event::Shorten() {
  size_t bytes = kLineFrameBytes;
  const auto cut = [&](auto& text) {
    facts.is_cut |= text.size() > kAnonymousTextBytesMax;
    text = text.substr(0, kAnonymousTextBytesMax);
    bytes += sizeof R"("",)";
    for (const char c : text) bytes += c < ' ' || c > '~' || c == '"' || c == '\\' ? 6 : 1;
  };
  for (; keys.size() > kAnonymousKeysMax; keys.pop_back()) ++facts.unlisted_keys;
  for (auto* text : {&user, &address, &user_agent, &method, &error}) cut(*text);
  for (Key& key : keys) {
    for (auto* text : {&key.act, &key.key, &key.range_end}) cut(*text);
  }
  for (auto& [name, value] : details) {
    cut(name);
    cut(value);
  }
  return bytes;
}

inline void Batch::Put(const void* from, size_t size) {
  if (buffer_.size() - used_ < size) buffer_.resize(2 * (used_ + size));
  std::memcpy(buffer_.data() + used_, from, size);
  used_ += size;
}

inline bool Batch::PutText(std::string_view text) {
  const auto length = static_cast<TextLength>(std::min(text.size(), kTextBytesMax));
  Put(&length, sizeof length);
  if (length > 0) Put(text.data(), length);
  return length == text.size();
}

void Batch::Add(const Event& event) {
  const size_t begin = used_;
  EventHead head{event.facts, static_cast<uint32_t>(event.keys.size()),
                 static_cast<uint32_t>(event.details.size())};
  Put(&head, sizeof head);
  bool whole = true;
  for (const auto text : {event.user, event.address, event.user_agent, event.method, event.error}) {
    whole &= PutText(text);
  }
  for (const Event::Key& key : event.keys) {
    for (const auto text : {key.act, key.key, key.range_end}) whole &= PutText(text);
  }
  for (const auto& [name, value] : event.details) {
    PutText(name);
    whole &= PutText(value);
  }
  ++events_;
  if (whole) return;
  head.facts.is_cut = true;
  std::memcpy(buffer_.data() + begin, &head, sizeof head);
}

void Batch::ForEach(absl::FunctionRef<void(const Event&)> visit) const {
  Event event;
  for (std::string_view bytes(buffer_.data(), used_); !bytes.empty();) {
    const auto head = TakePlain<EventHead>(&bytes);
    event.Clear();
    event.facts = head.facts;
    for (auto* text :
         {&event.user, &event.address, &event.user_agent, &event.method, &event.error}) {
      *text = TakeText(&bytes);
    }
    event.keys.resize(head.keys);
    for (Event::Key& key : event.keys) {
      for (auto* text : {&key.act, &key.key, &key.range_end}) *text = TakeText(&bytes);
    }
    event.details.resize(head.details);
    for (auto& [name, value] : event.details) {
      name = TakeText(&bytes);
      value = TakeText(&bytes);
    }
    visit(event);
  }
}

}  // namespace etcdd::audit
