#pragma once

// The messages that are many or long, written and read by hand. Views point into the message that
// was read. Pure.

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "cmd/etcdd-bench/kubernetes/resource.h"

namespace etcdd::bench::kubernetes {

// A Txn as kube-apiserver sends it: if the mod revision is as expected then write, else get.
struct Write {
  uint32_t slot = 0;
  uint32_t serial = 0;
  int64_t mod_revision = 0;  // 0: the object is new
  bool remove = false;
};
// Several writes make one Txn, which compares and gets the key of the first.
void AppendTxn(const Resource& resource, std::span<const Write> writes, std::string* out);

struct KeyValue {
  std::string_view key;
  std::string_view value;
  int64_t create_revision = 0;
  int64_t mod_revision = 0;
  int64_t version = 0;
  int64_t lease = 0;
};
std::optional<KeyValue> ParseKeyValue(std::string_view message);

struct Event {
  bool removed = false;
  KeyValue kv;
  std::optional<KeyValue> previous;
};
std::optional<Event> ParseEvent(std::string_view message);

struct TxnReply {
  int64_t revision = 0;
  bool succeeded = false;
  size_t gets = 0;
  size_t puts = 0;
  size_t removed_keys = 0;
  std::optional<KeyValue> found;  // by the get
};
std::optional<TxnReply> ParseTxnReply(std::string_view message);

}  // namespace etcdd::bench::kubernetes
