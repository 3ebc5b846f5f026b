#pragma once

// `--namespace`: clients see the keys below a prefix as if they were all there is. As in etcd, the
// names of locks and elections are not among them: those of all proxies and members exclude each
// other.
//
// Thread-safe: fixed after construction.

#include <string>
#include <string_view>

namespace etcdd::proxy {

// As a range_end: all keys from the first on.
inline constexpr std::string_view kToTheEnd("\0", 1);

class KeySpace {
 public:
  explicit KeySpace(std::string prefix);

  bool empty() const { return prefix_.empty(); }

  // A range as the client names it, in the whole key space. The key is not empty.
  void Enter(std::string* key, std::string* range_end) const;
  // A key of the whole key space as the client knows it; false when it is outside.
  bool Leave(std::string* key) const;

  // The same for a request, or a reply, of any method but those of watches: the keys in it. A key
  // that is missing stays so, and the member refuses it. False when `body` is no such message.
  bool EnterRequest(std::string_view method, std::string* body) const;
  bool LeaveReply(std::string_view method, std::string* body) const;

 private:
  const std::string prefix_;
  std::string end_;  // behind the last key with the prefix
};

}  // namespace etcdd::proxy
