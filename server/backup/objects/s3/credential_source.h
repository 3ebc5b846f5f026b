#pragma once

// Supplies the credentials for S3 requests, and renews those of a role before they expire. It
// rereads files whenever it needs them, so they can be replaced while a member runs. Thread-safe.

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
  // `fs`, `clock` and `http` must outlive this object.
  CredentialSource(CredentialSettings settings, base::FileSystem* fs, const base::Clock* clock,
                   HttpClient* http);

  // May block to fetch a role's credentials. Unavailable: their service did not answer.
  // PermissionDenied: there are no usable credentials.
  absl::StatusOr<Credentials> Get();

  // Call when S3 rejects the credentials as expired. Returns whether Get() will fetch new ones.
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
