#pragma once

// Queries the members of a running cluster for the facts that migration_plan.h needs.
//
// Blocks; confined to one thread.

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "cmd/etcddutl/migrate/migration_plan.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/config/config.h"
#include "server/membership/peer_client.h"
#include "server/net/dialer.h"
#include "server/net/event_loop.h"
#include "server/net/tls/tls_context.h"
#include "server/transport/http_peer_client.h"

namespace etcdd::utl {

// Enough for a new connection with TLS and a linearizable read, at round trips of two seconds.
inline constexpr absl::Duration kAnswerTimeout = absl::Seconds(20);

// A blocking HTTP client for members. It sends one request at a time.
class MemberClient {
 public:
  struct Options {
    net::TlsConfig peer_tls;
    net::TlsConfig client_tls;
    // By member name: the URL at which it serves /health, if not on its client URLs.
    std::map<std::string, std::string> health_urls;
  };
  static absl::StatusOr<std::unique_ptr<MemberClient>> Create(const Options& options);

  // Sends a request to peer URLs. An HTTP status of 300 or above is an error. FailedPrecondition
  // means that something listens there, and the error names the remedy (tls_advice.h).
  absl::StatusOr<server::PeerReply> AskPeer(const std::vector<std::string>& urls,
                                            server::PeerRequest request, absl::Duration timeout);
  // Gets an HTTP endpoint for clients. Every HTTP status counts as a reply.
  absl::StatusOr<server::PeerReply> GetPage(const membership::Member& member, std::string path,
                                            absl::Duration timeout = kAnswerTimeout);

  void Pause(absl::Duration length);
  absl::Duration now() const { return loop_.now(); }

 private:
  MemberClient();
  absl::StatusOr<server::PeerReply> Ask(net::TlsClientContext* tls,
                                        const std::vector<std::string>& urls,
                                        server::PeerRequest request, absl::Duration timeout);

  const std::unique_ptr<base::FileSystem> fs_ = base::NewPosixFileSystem();
  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  net::EventLoop loop_{clock_.get()};
  std::map<std::string, std::string> health_urls_;
  std::unique_ptr<net::TlsClientContext> peer_tls_;
  std::unique_ptr<net::TlsClientContext> client_tls_;
  net::TlsClientContext* tls_ = nullptr;  // of the running request
  net::Dialer dialer_;
  transport::HttpPeerClient client_{&dialer_};
};

struct LookOptions {
  uint64_t changed = 0;      // the id of a member that is expected to run etcdd
  uint64_t left_out = 0;     // the id of a member that is about to be replaced
  bool asks_clients = true;  // false: it uses only peer URLs, and so learns nothing of health
};
absl::StatusOr<ClusterFacts> LookAt(MemberClient& ask, const std::vector<std::string>& urls,
                                    LookOptions options = {});

// Raises the cluster version to etcdd's own. Requires: NextStep::can_finish.
absl::Status FinishMigration(MemberClient& ask, const ClusterFacts& cluster);

// Fills in what `tls` lacks to connect to peer URLs as the member with these settings does.
void TakePeerTls(const server::TlsSettings& own, net::TlsConfig& tls);

// `wal_dir` is the member's --wal-dir, or empty.
absl::StatusOr<DiskFacts> LookAtDisk(const std::string& data_dir, const std::string& wal_dir);

}  // namespace etcdd::utl
