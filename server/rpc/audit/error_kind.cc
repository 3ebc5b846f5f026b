#include "server/rpc/audit/error_kind.h"

#include <array>
#include <utility>

#include "absl/strings/match.h"
#include "server/base/abseil.h"
#include "server/base/api_error.h"

namespace etcdd::audit {

// The texts are etcd's, and identify its errors: locks and elections change the code. The texts of
// all timeouts begin with that of kTimeout.
ErrorKind KindOfError(const absl::Status& status) {
  using Id = base::ErrorId;
  static constexpr auto kKinds = std::to_array<std::pair<Id, ErrorKind>>({
      {Id::kPermissionDenied, ErrorKind::kRefusal},
      {Id::kInvalidAuthToken, ErrorKind::kRefusal},
      {Id::kUserEmpty, ErrorKind::kRefusal},
      {Id::kAuthFailed, ErrorKind::kRefusal},
      {Id::kNoPasswordUser, ErrorKind::kRefusal},
      {Id::kAuthOldRevision, ErrorKind::kRefusal},
      {Id::kUserNotFound, ErrorKind::kUserNotFound},
      {Id::kTimeout, ErrorKind::kNoResult},
      {Id::kStopped, ErrorKind::kNoResult},
  });
  if (status.ok()) return ErrorKind::kOther;
  for (const auto& [id, kind] : kKinds) {
    if (absl::StartsWith(status.message(), Abseil(base::ApiErrorText(id)))) return kind;
  }
  return ErrorKind::kOther;
}

}  // namespace etcdd::audit
