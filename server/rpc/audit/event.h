#pragma once

// What one line of the audit log says, and the cheap form in which it leaves the loop.
//
// Not thread-safe; a batch may be handed from thread to thread.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"

namespace etcdd::audit {

// Longer keys, names and errors are cut.
inline constexpr size_t kTextBytesMax = 1024;
// A line lists at most this many keys and bytes of keys. It only counts the remaining keys.
inline constexpr size_t kKeysMax = 1024;
inline constexpr size_t kKeysBytesMax = 256 << 10;
// The same limits for a caller without a login.
inline constexpr size_t kAnonymousTextBytesMax = 256;
inline constexpr size_t kAnonymousKeysMax = 4;
// The maximum size of a line without its keys, names and errors.
inline constexpr size_t kLineFrameBytes = 320;
// Also with every byte escaped, no line is longer.
inline constexpr size_t kLineBytesMax = 2 << 20;

enum class Outcome : uint8_t {
  kOk,
  kRefused,  // because of who the caller is
  kFailed,   // for another reason, and without effect
  kUnknown,  // it may still take effect
};

// The views are the maker's.
struct Event {
  struct Facts {
    int64_t unix_micros = 0;
    int64_t revision = 0;           // 0: none
    std::optional<uint64_t> index;  // of its entry, or of the last one before it
    uint64_t unlisted_keys = 0;
    Outcome outcome = Outcome::kOk;
    bool changed = false;   // it has made the revision, and no other line says so
    bool repeated = false;  // an earlier run may have written a line for the entry
    bool client_gone = false;
    bool is_cut = false;  // a text is
  };
  struct Key {
    std::string_view act;  // "put"
    std::string_view key;
    std::string_view range_end;
  };

  // Keeps the memory of the lists.
  void Clear();
  // Within the limits above.
  void AddKey(const Key& key);
  // Applies the limits for a caller without a login. Returns the bytes that the line takes at most.
  size_t Shorten();

  Facts facts;
  bool is_anonymous = false;  // its caller has no login, though authentication is on
  bool is_copy = false;       // no waiting request of this member limits the number of such events
  std::string_view user;
  std::string_view address;
  std::string_view user_agent;
  std::string_view method;
  std::string_view error;
  std::vector<Key> keys;
  size_t keys_bytes = 0;
  std::vector<std::pair<std::string_view, std::string>> details;  // by name
};

class Batch {
 public:
  // Copies the event.
  void Add(const Event& event);
  void ForEach(absl::FunctionRef<void(const Event&)> visit) const;

  size_t events() const { return events_; }
  size_t bytes() const { return used_; }

 private:
  void Put(const void* from, size_t size);
  // False: it was cut.
  bool PutText(std::string_view text);

  std::string buffer_;
  size_t used_ = 0;
  size_t events_ = 0;
};

}  // namespace etcdd::audit
