// Checks a member's folder before it is installed. A running member ignores a bad TLS file, so
// without this check the fault would show only at its next start.

#include <algorithm>
#include <string>

#include "cmd/etcddutl/init/actions.h"
#include "cmd/etcddutl/init/certificates.h"
#include "cmd/etcddutl/init/layout.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/base/status_macros.h"
#include "server/net/tls/tls_files.h"

namespace etcdd::utl::init {
namespace {

constexpr char kPutBack[] = ". Put the original back, and copy the folder again";

absl::Status VerifyCertificate(base::FileSystem& disk, const std::string& folder) {
  const std::string path = base::JoinPath(folder, kServerCertificate);
  const auto pair = net::LoadCertificateAndKey(disk, path, base::JoinPath(folder, kServerKey));
  if (!pair.ok()) return BadInput(pair.status().message(), kPutBack);
  ETCDD_ASSIGN_OR_RETURN(const Certificate certificate, ReadCertificate(path));
  const auto installed = ReadCertificate(Installed(kServerCertificate));
  const absl::Time now = base::NewSystemClock()->Wall();
  if (certificate.IsValidAt(now) || !installed.ok() || !installed->IsValidAt(now)) {
    return absl::OkStatus();
  }
  return BadInput(path, " has expired or is not valid yet. Check the clocks of this machine and ",
                  "your workstation, and run `etcddutl init renew`");
}

absl::Status VerifyTrust(const std::string& folder) {
  const std::string path = base::JoinPath(folder, kCaCertificate);
  ETCDD_ASSIGN_OR_RETURN(const auto trusted, ReadCertificates(path));
  const auto installed = ReadCertificates(Installed(kCaCertificate));
  const auto stays = [&](const Certificate& ca) { return Includes(trusted, ca); };
  if (!installed.ok() || std::ranges::any_of(*installed, stays)) return absl::OkStatus();
  return BadInput(path, " has none of the CAs that this member trusts, so it would lock out the ",
                  "present clients. If the member has missed a whole rotation, and the clients ",
                  "have their new certificates, move ", Installed(kCaCertificate), " away");
}

absl::Status VerifyRevocations(base::FileSystem& disk, const std::string& folder) {
  const std::string path = base::JoinPath(folder, kRevocationList);
  if (!disk.Exists(path)) return absl::OkStatus();
  const auto revoked = net::LoadRevokedSerials(disk, path);
  if (!revoked.ok()) return BadInput(revoked.status().message(), kPutBack);
  const auto installed = net::LoadRevokedSerials(disk, Installed(kRevocationList));
  if (!installed.ok() || std::ranges::includes(*revoked, *installed)) return absl::OkStatus();
  return BadInput(path, " would let revoked clients in again. Install the newest folder. If this ",
                  "is it, copy ", Installed(kRevocationList), " to ca/earlier.crl in the ",
                  "cluster's directory, and run `etcddutl init renew`");
}

}  // namespace

absl::StatusOr<std::string> VerifyFolder(const Request& request) {
  const auto disk = base::NewPosixFileSystem();
  const std::string path = base::JoinPath(request.dir, kMemberSettings);
  ETCDD_ASSIGN_OR_RETURN(const std::string text, base::ReadFile(*disk, path));
  const auto settings = ParseMemberSettings(text);
  if (!settings.ok()) return BadInput(path, ": ", settings.status().message());
  ETCDD_RETURN_IF_ERROR(VerifyCertificate(*disk, request.dir));
  ETCDD_RETURN_IF_ERROR(VerifyTrust(request.dir));
  ETCDD_RETURN_IF_ERROR(VerifyRevocations(*disk, request.dir));
  return "The folder has no fault that shows without a start.\n";
}

}  // namespace etcdd::utl::init
