#pragma once

// From a TlsConfig to what new connections need of OpenSSL, and the files behind it kept fresh:
// before every handshake a detached thread looks whether certificate, key, CA bundle or CRL have
// changed (one stat each) and then reads them anew. Running connections keep what they began with,
// unless a new CRL revokes them or a client's CA is removed. So a thread also looks every second.
// A new file that is missing, wrong or hangs changes nothing: what was read before stays in force,
// and the next handshake tries the file again.
//
//   ETCDD_ASSIGN_OR_RETURN(auto tls, TlsServerContext::Create(&fs, config));
//   door.Listen("https://127.0.0.1:2379", {.tls = tls.get()});
//
// Sessions are never resumed: each connection shows its certificates again, so that a CRL or a new
// CA bundle is asked about every one.
//
// Thread-safe, but for SetCallerNames.

#include <memory>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/mutex.h"
#include "absl/synchronization/notification.h"
#include "absl/time/time.h"
#include "server/base/condition.h"
#include "server/base/file_system.h"
#include "server/base/log/repeated_lines.h"
#include "server/net/tls/caller_names.h"
#include "server/net/tls/openssl.h"
#include "server/net/tls/revocable_connections.h"
#include "server/net/tls/tls_config.h"
#include "server/net/tls/tls_files.h"
#include "server/os/fresh_reading.h"

namespace etcdd::net {

// What one handshake works with. Fixed after construction, shared by the handshakes that began
// while it was in force.
struct TlsState {
  SslContextPtr context;
  std::shared_ptr<const RevokedSerials> revoked;
  std::shared_ptr<RevocableConnections> connections;  // the same for all states of a context
};

class TlsContext {
 public:
  TlsContext(const TlsContext&) = delete;
  TlsContext& operator=(const TlsContext&) = delete;
  ~TlsContext();

  // Re-reads what has changed; blocks. Never null.
  std::shared_ptr<const TlsState> Current();
  // The same for a loop, as os::FreshReading::Await. The context outlives the result.
  using StateDone = absl::AnyInvocable<void(std::shared_ptr<const TlsState>)>;
  [[nodiscard]] std::shared_ptr<void> AwaitCurrent(base::Strand* loop, StateDone done);
  // Adds certificates that expire and files that cannot be used. It does not wait for a file.
  void Report(absl::Time now, base::Conditions* out);
  const TlsConfig& config() const { return config_; }
  // A caller was refused, and will come back: how often since the last line about it, when it is
  // time for one; else 0. From any thread.
  uint64_t TimesToLog(std::string_view caller_and_reason, absl::Duration now);

 protected:
  enum class Role { kServer, kClient };
  TlsContext(TlsConfig config, Role role);
  // The first reading. Errors: CheckTlsConfig's, and those of tls_files.h.
  absl::Status Open(base::FileSystem& fs);

 private:
  class Files;

  const TlsConfig config_;
  const std::shared_ptr<Files> files_;  // shared with a reading that hangs
  os::FreshReading reading_;
  // Shared with the thread that polls the CRL and the CA bundle.
  const std::shared_ptr<absl::Notification> destroyed_ = std::make_shared<absl::Notification>();
  absl::Mutex refusals_mu_;
  base::RepeatedLines refusals_ ABSL_GUARDED_BY(refusals_mu_);
};

// For accepting.
class TlsServerContext final : public TlsContext {
 public:
  static absl::StatusOr<std::unique_ptr<TlsServerContext>> Create(base::FileSystem* fs,
                                                                  TlsConfig config);
  // Who looks names up for check_client_address; it outlives the handshakes. Null: nobody, and
  // callers whose certificate has names but not their address are refused.
  void SetCallerNames(CallerNames* names) { caller_names_ = names; }
  CallerNames* caller_names() const { return caller_names_; }

 private:
  using TlsContext::TlsContext;

  CallerNames* caller_names_ = nullptr;
};

// For dialing. A certificate of our own is optional.
class TlsClientContext final : public TlsContext {
 public:
  static absl::StatusOr<std::unique_ptr<TlsClientContext>> Create(base::FileSystem* fs,
                                                                  TlsConfig config);

 private:
  using TlsContext::TlsContext;
};

}  // namespace etcdd::net
