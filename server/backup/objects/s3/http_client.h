#pragma once

// Sends blocking HTTP requests through libcurl, and reuses connections. It follows no redirect.
//
// libcurl is loaded by the first request and not linked: it brings some twenty libraries along,
// which would cost every start time and memory.
//
// Thread-safe.

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/mutex.h"
#include "absl/synchronization/notification.h"
#include "absl/time/time.h"
#include "server/backup/objects/store_url.h"
#include "server/base/clock.h"

namespace etcdd::objects {

// Names are in lower case.
using HttpHeaders = std::map<std::string, std::string>;

struct HttpRequest {
  std::string method;
  Endpoint endpoint;
  std::string target;  // below the endpoint's path: encoded, with the query
  HttpHeaders headers;
  std::string_view body;
  bool may_use_proxy = true;
  // The limit for the whole request, even if the server keeps sending bytes.
  absl::Duration time_max = absl::Minutes(15);
};

struct HttpAnswer {
  int status = 0;
  HttpHeaders headers;
  std::string body;

  // Empty when absent.
  std::string Header(const std::string& name) const {
    const auto it = headers.find(name);
    return it == headers.end() ? "" : it->second;
  }
};

class HttpClient {
 public:
  // `ca_file` takes the place of the system's certificates, unless it is empty. `clock` must
  // outlive the client.
  HttpClient(const base::Clock* clock, std::string ca_file, absl::Duration stall_timeout);
  ~HttpClient();

  // Any complete answer is OK. Unavailable: the network failed. FailedPrecondition: libcurl is
  // missing, or the server's certificate is not trusted.
  absl::StatusOr<HttpAnswer> Send(const HttpRequest& request);

  // Ends running and later calls with Cancelled.
  void Cancel();
  // Sleeps for `time`, or until Cancel().
  absl::Status Pause(absl::Duration time);

 private:
  class Connection;

  const base::Clock* const clock_;
  const std::string ca_file_;
  const absl::Duration stall_timeout_;
  absl::Notification cancelled_;  // notified under `mu_`
  absl::Mutex mu_;
  // At most as many as there were calls at one time.
  std::vector<std::unique_ptr<Connection>> idle_ ABSL_GUARDED_BY(mu_);
};

}  // namespace etcdd::objects
