#pragma once

// What some keys take of the store. A pair counts with the bytes of its key and its value, before
// any encoding or compression. A deletion counts nothing.

#include <cstdint>
#include <string>
#include <string_view>

#include "mvcc/read_options.h"

namespace etcdd::mvcc {

// The arithmetic wraps, so a difference can be added later.
struct Usage {
  uint64_t keys = 0;           // live ones
  uint64_t bytes = 0;          // of the live pairs
  uint64_t history_bytes = 0;  // of replaced and deleted pairs that no compaction has removed

  uint64_t all_bytes() const { return bytes + history_bytes; }

  Usage& operator+=(const Usage& other) {
    keys += other.keys;
    bytes += other.bytes;
    history_bytes += other.history_bytes;
    return *this;
  }
  friend Usage operator-(const Usage& a, const Usage& b) {
    return {a.keys - b.keys, a.bytes - b.bytes, a.history_bytes - b.history_bytes};
  }
  friend bool operator==(const Usage&, const Usage&) = default;
};

// The keys from `begin` on and below `end`. An empty `end` is no end.
struct KeySpan {
  std::string begin;
  std::string end;

  static KeySpan OfPrefix(std::string_view prefix) {
    KeySpan span{std::string(prefix), std::string(prefix)};
    while (!span.end.empty() && span.end.back() == '\xff') span.end.pop_back();
    if (span.end.empty()) return span;
    span.end.back() = static_cast<char>(static_cast<unsigned char>(span.end.back()) + 1);
    return span;
  }

  // As a request names them (KV-012).
  static KeySpan OfRange(std::string_view key, std::string_view range_end) {
    if (range_end.empty()) return {std::string(key), std::string(key) + '\0'};
    return {std::string(key), range_end == kToTheEnd ? std::string() : std::string(range_end)};
  }

  bool empty() const { return EndsBefore(begin); }
  bool EndsBefore(std::string_view key) const { return !end.empty() && end <= key; }
  bool Contains(std::string_view key) const { return key >= begin && !EndsBefore(key); }
  // The keys that are in both.
  KeySpan Within(const KeySpan& other) const {
    return {begin < other.begin ? other.begin : begin,
            other.end.empty() || EndsBefore(other.end) ? end : other.end};
  }
  friend bool operator==(const KeySpan&, const KeySpan&) = default;
};

}  // namespace etcdd::mvcc
