#pragma once

// The open connections whose certificates a later CRL may revoke. To end one, this shuts its socket
// down. That wakes whichever thread has the connection, and its next read or write fails.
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

// etcd's text for a certificate with this serial number in the CRL.
std::string RevocationText(const std::string& serial);

class RevocableConnections {
  struct Socket;

 public:
  // Registers one connection. Destroy it before `fd` is closed.
  class Entry {
   public:
    // `serials` are those of all certificates that the other side has shown. If one is revoked
    // already, so is the entry.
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
