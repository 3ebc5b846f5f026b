#pragma once

// Sends signed requests to one S3 bucket, and retries temporary failures. Thread-safe.

#include <atomic>
#include <memory>
#include <string>
#include <string_view>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/synchronization/mutex.h"
#include "server/backup/objects/object_store.h"
#include "server/backup/objects/s3/credential_source.h"
#include "server/backup/objects/s3/http_client.h"
#include "server/backup/objects/s3/settings.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/base/random.h"

namespace etcdd::objects {

struct BucketRequest {
  const char* action = "";  // the permission that it needs, for messages
  const char* method = "";
  std::string key = {};  // with the prefix; empty: the bucket itself
  Query query = {};
  HttpHeaders headers = {};
  std::string_view body = {};
  // The server checks the permissions of such a PUT, and stores nothing. That counts as success.
  bool has_wrong_digest = false;
};

class BucketClient {
 public:
  BucketClient(S3Settings settings, const StoreOptions& options);

  // Sends `request`, and passes a successful response to `accept`, which may take its body. If
  // `accept` returns Unavailable, the request is retried, up to StoreOptions::attempts_max
  // attempts. NotFound: no such key, or no such upload.
  absl::Status Call(const BucketRequest& request,
                    absl::FunctionRef<absl::Status(HttpAnswer&)> accept);

  void Cancel() { http_.Cancel(); }

  const S3Settings& settings() const { return settings_; }
  const StoreOptions& options() const { return options_; }
  const base::Clock& clock() const { return *clock_; }
  uint64_t NextRandom();

 private:
  absl::StatusOr<HttpAnswer> Attempt(const BucketRequest& request, bool* expired);

  const S3Settings settings_;
  const StoreOptions options_;
  // Whether the endpoint has ever answered. Until then, a failure may mean a mistyped URL.
  std::atomic<bool> answered_ = false;
  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  const std::unique_ptr<base::FileSystem> fs_ = base::NewPosixFileSystem();
  HttpClient http_;
  CredentialSource credentials_;
  absl::Mutex mu_;
  const std::unique_ptr<base::Random> random_ ABSL_PT_GUARDED_BY(mu_) = base::NewSystemRandom();
};

}  // namespace etcdd::objects
