#pragma once

// The open connections that a later CRL, or the removal of their CA, may end. To end one, this
// shuts its socket down. That wakes the connection's thread, whose next read or write fails.
//
// Thread-safe.

#include <memory>
#include <string>
#include <unordered_set>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "server/net/tls/tls_files.h"

namespace etcdd::net {

// Why a connection ends for this serial number (in etcd's words), or for this AuthorityId.
std::string RevocationText(const std::string& serial);

class RevocableConnections {
  struct Socket;

 public:
  // Registers one connection. Destroy it before `fd` is closed.
  class Entry {
   public:
    // `serials` are those of all certificates that the other side has shown, and may include the
    // AuthorityId of their CA (tls_verify.h). If one is revoked already, so is the entry.
    Entry(std::shared_ptr<RevocableConnections> all, int fd, std::vector<std::string> serials);
    ~Entry();
    Entry(const Entry&) = delete;
    Entry& operator=(const Entry&) = delete;

    // Null until a serial is revoked. Takes no lock.
    const std::string* revoked_serial() const;

   private:
    const std::shared_ptr<RevocableConnections> all_;
    const std::shared_ptr<Socket> socket_;  // shared with a running Revoke
  };

  // Puts the list from `path` in force, ends the connections that it revokes, and logs them.
  void Revoke(const std::shared_ptr<const RevokedSerials>& revoked, const std::string& path);

 private:
  absl::Mutex mu_;
  std::shared_ptr<const RevokedSerials> revoked_ ABSL_GUARDED_BY(mu_);
  std::unordered_set<std::shared_ptr<Socket>> sockets_ ABSL_GUARDED_BY(mu_);
};

}  // namespace etcdd::net
