#pragma once

// The keys that a request names, read from its bytes without a copy. Values are passed over.
//
// Free functions, thread-safe. Views live as long as the bytes.

#include <cstdint>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "server/rpc/methods.h"

namespace etcdd::rpc {

// One field of a protobuf message.
struct WireField {
  uint32_t number = 0;
  bool has_bytes = false;
  uint64_t value = 0;      // of a varint
  std::string_view bytes;  // of a string or a message
};
// Takes the next varint, string or message off `message`. False at its end, and at bytes that it
// cannot read; `message` is not empty then.
bool TakeField(std::string_view* message, WireField* field);

enum class KeyAct : uint8_t { kGet, kPut, kDelete, kCompare, kWatch, kQueue };

struct KeyUse {
  KeyAct act = KeyAct::kGet;
  std::string_view key;
  std::string_view range_end;
  size_t bytes = 0;                  // of the message that names it
  std::string_view leader_key = {};  // of Proclaim and Resign
};
using KeyVisitor = absl::FunctionRef<void(const KeyUse&)>;

// Each returns false if it could not read all of the request: that may name further keys.

// For a message whose keys lie as `keys` says. Of a Txn it visits the branches on `path`
// (apply::TxnPath), and all branches without one.
bool ForEachKey(Keys keys, std::string_view request, KeyVisitor visit,
                const std::vector<bool>* path = nullptr);
// For any message of the method's client; also for watches, locks and elections.
bool ForEachKey(const Method& method, std::string_view request, KeyVisitor visit);

}  // namespace etcdd::rpc
