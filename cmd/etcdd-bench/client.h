#pragma once

// The generator's way to the server: a loop, and gRPC connections on it. Times are nanoseconds of
// CLOCK_MONOTONIC.
//
// Confined to the thread that made it.

#include <google/protobuf/message_lite.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/etcdd-bench/messages.h"
#include "cmd/etcdd-bench/options.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/net/dialer.h"
#include "server/net/http2/grpc_link.h"
#include "server/net/tls/tls_context.h"

namespace etcdd::bench {

inline constexpr uint64_t kSecond = 1'000'000'000;
inline constexpr double kSetupTimeout_s = 10;

uint64_t MonotonicNow();
inline uint64_t Nanoseconds(double seconds) { return static_cast<uint64_t>(seconds * 1e9); }

// "grpc-status 8: ...", with -1 where the connection broke.
std::string EndText(const net::RequestEnd& end);

// An event loop, and all that is needed to connect to the members from it.
struct Transport {
  Transport();
  // An endpoint without a scheme has TLS if `options` name a file for it.
  // Error: the endpoint or a file of TLS is wrong.
  absl::Status AddMember(const std::string& endpoint, const Options& options);

  const std::unique_ptr<base::Clock> clock = base::NewSystemClock();
  const std::unique_ptr<base::FileSystem> files = base::NewPosixFileSystem();
  std::unique_ptr<net::TlsClientContext> tls;  // null: plain text
  net::EventLoop loop{clock.get()};
  net::Dialer dialer;
  std::vector<net::DialTarget> members;
  std::vector<net::RequestStart> starts;  // by method
};

class Client final : private net::GrpcLink::Owner, private net::IoHandler {
 public:
  // Error: the endpoint or a file of TLS is wrong.
  static absl::StatusOr<std::unique_ptr<Client>> New(const Options& options);
  ~Client();

  // Makes connections, which live as long as the client, and waits until the server has greeted.
  absl::StatusOr<std::vector<net::GrpcLink*>> Connect(uint32_t count,
                                                      double timeout_s = kSetupTimeout_s);

  // Opens a stream, or sends a unary request. On a link that is closing nothing happens: RunUntil
  // is about to return the reason.
  int32_t Open(net::GrpcLink* link, Method method, net::AnswerHandler* handler);
  int32_t Ask(net::GrpcLink* link, Method method, const Message& message,
              net::AnswerHandler* handler);

  // Sends a request on a connection of its own and waits for the reply. Returns the server's status
  // as it is; DeadlineExceeded when nothing came in time.
  absl::Status Call(Method method, std::string_view message, double timeout_s,
                    google::protobuf::MessageLite* reply);

  // Turns the loop until `done` returns true; it is asked before every turn and may send requests.
  // A turn waits until `wake_ns()` at most (UINT64_MAX: for ever). Returns the first error of a
  // connection.
  absl::Status RunUntil(const std::function<bool()>& done,
                        const std::function<uint64_t()>& wake_ns);
  // The same with a fixed end.
  absl::Status RunUntil(const std::function<bool()>& done, uint64_t deadline_ns);

 private:
  explicit Client(const Options& options);
  void WakeAt(uint64_t wake_ns);
  void OnReady(uint32_t /*events*/) override { wake_ns_ = UINT64_MAX; }
  void OnLinkReady(net::GrpcLink* /*link*/) override { ++ready_links_; }
  void OnLinkClosing(net::GrpcLink* link, const absl::Status& why, bool over) override;

  Transport transport_;  // to one member
  net::GrpcLink::Options link_options_;
  // A timerfd: the loop's own timers count milliseconds, too coarse to pace puts.
  const int timer_fd_;
  uint64_t wake_ns_ = UINT64_MAX;  // what it is set to
  std::vector<std::unique_ptr<net::GrpcLink>> links_;
  size_t ready_links_ = 0;
  net::GrpcLink* call_link_ = nullptr;
  absl::Status failure_;  // the first of any link
};

}  // namespace etcdd::bench
