#pragma once

// The credentials for the next request. Files are read anew whenever they are needed, so that they
// can be replaced under a running member. Thread-safe.

#include <optional>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/mutex.h"
#include "server/backup/objects/s3/documents.h"
#include "server/backup/objects/s3/http_client.h"
#include "server/backup/objects/s3/settings.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"

namespace etcdd::objects {

class CredentialSource {
 public:
  // The three must outlive the source.
  CredentialSource(CredentialSettings settings, base::FileSystem* fs, const base::Clock* clock,
                   HttpClient* http);

  // May ask the service of a role. Unavailable: that did not answer. PermissionDenied: there are no
  // credentials.
  absl::StatusOr<Credentials> Get();

  // S3 has called the credentials expired. Whether Get() will ask for new ones.
  bool Expire();

 private:
  absl::StatusOr<Credentials> GetOfSharedFileOrRole();
  absl::StatusOr<Credentials> GetOfRole();

  const CredentialSettings settings_;
  base::FileSystem* const fs_;
  const base::Clock* const clock_;
  HttpClient* const http_;

  absl::Mutex mu_;  // held while the service is asked, so that it is asked once
  std::optional<TemporaryCredentials> role_ ABSL_GUARDED_BY(mu_);
  absl::Time renew_at_ ABSL_GUARDED_BY(mu_);
  bool had_role_ ABSL_GUARDED_BY(mu_) = false;  // the service has given credentials at least once
};

}  // namespace etcdd::objects
