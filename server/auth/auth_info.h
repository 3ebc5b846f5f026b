#pragma once

// Who sends a request, as far as permissions go.

#include <cstdint>
#include <memory>
#include <string>

namespace etcdd::auth {

struct AuthInfo {
  std::string username;   // empty: nobody in particular
  uint64_t revision = 0;  // of the auth store, as the asker knows it
  // Of a login: the password that it was made with (AuthStore::PasswordStamp); 0: not known.
  uint32_t password_stamp = 0;
  // The rpc::Call that asks, if there is an audit log. It ties an entry to that call.
  std::weak_ptr<void> call = {};
  // Whose share its writes use, as in consensus::WriterId.
  uint64_t client = 0;
  uint64_t connection = 0;

  friend bool operator==(const AuthInfo& a, const AuthInfo& b) {
    return a.username == b.username && a.revision == b.revision &&
           a.password_stamp == b.password_stamp;
  }
};

// What callers are while authentication is off.
inline const AuthInfo kNobody;

// A revision that is never old: permissions alone decide, whatever has changed.
inline constexpr uint64_t kAnyRevision = uint64_t{1} << 62;

}  // namespace etcdd::auth
