#include "server/net/tls/revocable_connections.h"

#include <sys/socket.h>

#include <atomic>
#include <cstdint>
#include <map>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/net/tls/tls_verify.h"

namespace etcdd::net {

std::string RevocationText(const std::string& serial) {
  if (IsAuthorityId(serial)) return "tls: the certificate's CA is no longer trusted";
  return absl::StrCat("transport: certificate serial ", absl::BytesToHexString(serial), " revoked");
}

struct RevocableConnections::Socket {
  Socket(int descriptor, std::vector<std::string> shown)
      : serials(std::move(shown)), fd(descriptor) {}

  // Returns whether this call has ended the connection.
  bool EndIfIn(const RevokedSerials& list) {
    const absl::MutexLock lock(&mu);
    if (fd < 0 || revoked != nullptr) return false;
    for (const std::string& serial : serials) {
      if (!list.contains(serial)) continue;
      revoked = &serial;
      ::shutdown(fd, SHUT_RDWR);
      return true;
    }
    return false;
  }

  const std::vector<std::string> serials;
  std::atomic<const std::string*> revoked{nullptr};  // one of `serials`; set once
  absl::Mutex mu;
  int fd ABSL_GUARDED_BY(mu);  // -1 once the number may belong to another file
};

RevocableConnections::Entry::Entry(std::shared_ptr<RevocableConnections> all, int fd,
                                   std::vector<std::string> serials)
    : all_(std::move(all)), socket_(std::make_shared<Socket>(fd, std::move(serials))) {
  const absl::MutexLock lock(&all_->mu_);
  all_->sockets_.insert(socket_);
  // The handshake has used the list that was in force when it began.
  if (all_->revoked_ != nullptr) socket_->EndIfIn(*all_->revoked_);
}

RevocableConnections::Entry::~Entry() {
  const absl::MutexLock lock(&all_->mu_);
  all_->sockets_.erase(socket_);
  const absl::MutexLock socket_lock(&socket_->mu);
  socket_->fd = -1;
}

const std::string* RevocableConnections::Entry::revoked_serial() const { return socket_->revoked; }

void RevocableConnections::Revoke(const std::shared_ptr<const RevokedSerials>& revoked,
                                  const std::string& path) {
  // The loop takes this lock too, so the search and the system calls run without it.
  std::vector<std::shared_ptr<Socket>> sockets;
  {
    const absl::MutexLock lock(&mu_);
    revoked_ = revoked;
    sockets.assign(sockets_.begin(), sockets_.end());
  }
  std::map<std::string, uint64_t> ended;
  for (const auto& socket : sockets) {
    if (socket->EndIfIn(*revoked)) ++ended[*socket->revoked.load()];
  }
  for (const auto& each : ended) {
    if (IsAuthorityId(each.first)) {
      ETCDD_LOG(kWarn, "closed the connections of a CA that is no longer trusted",
                {{"connections", each.second}});
      continue;
    }
    ETCDD_LOG(kWarn, "closed the connections of a revoked certificate",
              {{"crl-file", path},
               {"serial", absl::BytesToHexString(each.first)},
               {"connections", each.second}});
  }
}

}  // namespace etcdd::net
