#pragma once

// Asks for the temporary credentials of a role: STS, a container's agent, or the metadata service
// of an EC2 instance (IMDSv2 only). Thread-safe.

#include <string>

#include "absl/status/statusor.h"
#include "server/backup/objects/s3/documents.h"
#include "server/backup/objects/s3/http_client.h"
#include "server/backup/objects/s3/settings.h"
#include "server/base/file_system.h"

namespace etcdd::objects {

// Reads the token file anew. An error begins with the name of the service.
//   Unavailable       try again
//   PermissionDenied  the service refuses, or the token cannot be read
//   NotFound          no metadata service answers, as on every machine outside of EC2
absl::StatusOr<TemporaryCredentials> AskForRole(const RoleService& service, base::FileSystem& fs,
                                                HttpClient& http);

// Reads a credentials or token file, up to 256 KiB.
absl::StatusOr<std::string> ReadCredentialFile(base::FileSystem& fs, const std::string& path);

}  // namespace etcdd::objects
