// Checks a member's folder before it is installed. A running member ignores a bad TLS file, so
// without this check the fault would show only at its next start.

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "cmd/etcdd/secret_files.h"
#include "cmd/etcddutl/environment_file.h"
#include "cmd/etcddutl/init/actions.h"
#include "cmd/etcddutl/init/certificates.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/terminal.h"
#include "server/backup/objects/encrypted_store.h"
#include "server/backup/objects/s3/documents.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/base/status_macros.h"
#include "server/net/tls/tls_files.h"

namespace etcdd::utl::init {
namespace {

constexpr char kPutBack[] = ". Put the original back, and copy the folder again";
constexpr char kOutOfStep[] =
    ". Install the newest folder. If this is it, and all clients are ready for it, move "
    "/etc/etcdd/ca.crt away";
constexpr char kInstalledSettings[] = "/etc/default/etcdd";
constexpr char kCredentialsFile[] = "AWS_SHARED_CREDENTIALS_FILE";

std::string ValueOf(const MemberSettings& settings, const char* name, const char* otherwise = "") {
  const auto found = settings.variables.find(name);
  return found == settings.variables.end() ? otherwise : found->second;
}

bool ListensAt(const std::vector<server::Url>& listeners, const server::Url& advertised) {
  const bool is_ip = ParseHost(advertised.host).value_or(Host()).is_ip;
  return std::ranges::any_of(listeners, [&](const server::Url& url) {
    return url.port == advertised.port &&
           (!is_ip || url.host == advertised.host || url.host == "0.0.0.0" || url.host == "::");
  });
}

bool IsReachable(const server::Config& config) {
  return ListensAt(config.listen_client_urls, config.advertise_client_urls[0]) &&
         ListensAt(config.listen_peer_urls, config.initial_advertise_peer_urls[0]);
}

// A member would start despite these changes, so nothing would roll them back. Null: there is none.
const char* HarmOfChange(base::FileSystem& disk, const MemberSettings& from,
                         const MemberSettings& to) {
  const auto loses = [&](const auto& has) { return has(from) && !has(to); };
  if (loses([](const MemberSettings& each) { return IsReachable(each.config); })) {
    return "the member would not listen at a URL that it advertises";
  }
  if (loses([](const MemberSettings& each) {
        return each.variables.contains("ETCD_TRUSTED_CA_FILE");
      })) {
    return "without ETCD_TRUSTED_CA_FILE, the cluster's CA would not decide who connects";
  }
  const auto has_data = [&](const MemberSettings& each) {
    return disk.Exists(ValueOf(each, "ETCD_DATA_DIR", kDefaultDataDir) + "/member");
  };
  if (loses(has_data)) return "ETCD_DATA_DIR would not lead to the member's data";
  const auto revoked = net::LoadRevokedSerials(disk, ValueOf(from, kCrlFile));
  if (revoked.ok() && !revoked->empty() && !to.variables.contains(kCrlFile)) {
    return "without ETCD_CLIENT_CRL_FILE, the member would let revoked clients in again";
  }
  return nullptr;
}

absl::Status VerifyCertificate(base::FileSystem& disk, const std::string& folder,
                               const Host& host) {
  const std::string path = base::JoinPath(folder, kServerCertificate);
  const auto pair = net::LoadCertificateAndKey(disk, path, base::JoinPath(folder, kServerKey));
  if (!pair.ok()) return BadInput(pair.status().message(), kPutBack);
  ETCDD_ASSIGN_OR_RETURN(const Certificate certificate, ReadCertificate(path));
  const auto installed = ReadCertificate(Installed(kServerCertificate));
  if (!installed.ok()) return absl::OkStatus();
  const auto loses = [&](const auto& has) { return has(*installed) && !has(certificate); };
  const absl::Time now = base::NewSystemClock()->Wall();
  if (loses([now](const Certificate& each) { return each.IsValidAt(now); })) {
    return BadInput(path, " has expired or is not valid yet. Check the clocks of this machine and ",
                    "your workstation, and run `etcddutl init renew`");
  }
  if (loses([&host](const Certificate& each) { return each.IsValidFor(host); })) {
    return BadInput(path, " is not for ", host.text, kPutBack);
  }
  const auto trusted =
      ReadCertificates(Installed(kCaCertificate)).value_or(std::vector<Certificate>());
  const auto is_trusted = [&trusted](const Certificate& each) {
    return std::ranges::any_of(trusted, [&](const Certificate& ca) { return each.IsSignedBy(ca); });
  };
  if (!loses(is_trusted)) return absl::OkStatus();
  return BadInput(path, " is from a CA that this member does not trust", kOutOfStep);
}

absl::Status VerifyTrust(const std::string& folder) {
  const std::string path = base::JoinPath(folder, kCaCertificate);
  ETCDD_ASSIGN_OR_RETURN(const auto trusted, ReadCertificates(path));
  const auto installed = ReadCertificates(Installed(kCaCertificate));
  if (!installed.ok()) return absl::OkStatus();
  const auto stays = [&](const Certificate& ca) { return Includes(trusted, ca); };
  const auto kept = std::ranges::find_if(*installed, stays);
  if (kept == installed->end()) {
    return BadInput(path, " has none of the CAs that this member trusts", kOutOfStep);
  }
  for (const Certificate& ca : trusted) {
    if (ca.common_name.starts_with(kCaNamePrefix) && !Includes(*installed, ca) &&
        ca.IsOlderThan(*kept)) {
      return BadInput(path, " would bring back an earlier CA", kOutOfStep);
    }
  }
  return absl::OkStatus();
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

// With a bad file the member would serve, so nothing would roll it back. Its uploads would fail.
// Without keys it asks for a role, which only the member can try. Returns a warning, or nothing.
absl::StatusOr<std::string> VerifyCredentials(const std::string& path, const std::string& text,
                                              const std::string& profile, bool had_keys) {
  const objects::Credentials keys = objects::ParseSharedFile(text, profile);
  if (!keys.access_key.empty() && !keys.secret_key.empty() &&
      std::ranges::all_of(keys.access_key + keys.session_token, absl::ascii_isgraph)) {
    return "";
  }
  const std::string fault =
      absl::StrCat(path, " has no usable keys for the profile ", ForTerminal(profile));
  const bool uses_role = keys.access_key.empty() && keys.secret_key.empty() && !text.empty();
  if (uses_role && !had_keys) return "Warning: " + fault + ", so the backup needs a role.\n";
  return BadInput(fault, ". It needs aws_access_key_id and aws_secret_access_key",
                  uses_role ? ". To use a role instead, move the installed file away" : "");
}

// Checks the secrets that the settings use, unless the member has them already. So a fault that it
// lives with does not prevent a renewal. Returns a warning, or nothing.
absl::StatusOr<std::string> VerifySecrets(base::FileSystem& disk, const std::string& folder,
                                          const MemberSettings& from, const MemberSettings& to) {
  const auto is_new = [&](const char* variable, const char* file) {
    const auto text = base::ReadFile(disk, base::JoinPath(folder, file));
    return ValueOf(to, variable) == Installed(file) &&
           (ValueOf(from, variable) != Installed(file) ||
            text != base::ReadFile(disk, Installed(file)));
  };
  if (is_new("ETCD_PEER_TLS_SECRET_FILE", kPeerSecret)) {
    const absl::Status read = cmd::ReadPeerSecrets(base::JoinPath(folder, kPeerSecret)).status();
    if (!read.ok()) return BadInput(read.message(), kPutBack);
  }
  if (is_new("ETCD_BACKUP_KEY_FILE", kBackupKey)) {
    const std::string path = base::JoinPath(folder, kBackupKey);
    ETCDD_RETURN_IF_ERROR(objects::ReadKeyFile(disk, path).status());
    if (absl::StripAsciiWhitespace(base::ReadFile(disk, path).value_or("")).empty()) {
      return BadInput(path, " has only blanks", kPutBack);
    }
  }
  const auto profile_of = [](const MemberSettings& each) {
    const bool reads_file = each.config.backup.url.starts_with("s3:") &&
                            !each.variables.contains("AWS_ACCESS_KEY_ID") &&
                            ValueOf(each, kCredentialsFile) == Installed(kBackupCredentials);
    return reads_file ? ValueOf(each, "AWS_PROFILE", "default") : "";
  };
  const std::string profile = profile_of(to);
  if (profile.empty() ||
      (profile == profile_of(from) && !is_new(kCredentialsFile, kBackupCredentials))) {
    return "";
  }
  const std::string path = base::JoinPath(folder, kBackupCredentials);
  const std::string installed = base::ReadFile(disk, Installed(kBackupCredentials)).value_or("");
  const bool had_keys = !profile_of(from).empty() &&
                        !objects::ParseSharedFile(installed, profile_of(from)).access_key.empty();
  return VerifyCredentials(path, base::ReadFile(disk, path).value_or(""), profile, had_keys);
}

// It is no error, because an older copy may be all that the operator has.
std::string WarningOfOlderCopy(const std::string& folder) {
  const auto offered = ReadCertificate(base::JoinPath(folder, kServerCertificate));
  const auto installed = ReadCertificate(Installed(kServerCertificate));
  if (!offered.ok() || !installed.ok() || !offered->IsOlderThan(*installed)) return "";
  return "Warning: this folder is from before the last renewal. An older copy of the directory "
         "cannot revoke later certificates. Use the newest copy, or rotate the CA "
         "(docs/security.md).\n";
}

absl::StatusOr<std::string> ValuesOfMachine(base::FileSystem& disk, const std::string& path,
                                            const std::string& text) {
  // The rest of the check is for the program that the script installs.
  absl::Status read = CheckLines(text);
  read.Update(ParseEnvironmentFile(text).status());
  if (!read.ok()) return BadInput(path, ": ", read.message());
  return ValuesForScript(text, base::ReadFile(disk, kInstalledSettings).value_or(""),
                         base::ReadFile(disk, Installed(kInstalledCopy)).value_or(""),
                         base::ReadFile(disk, Installed(kStartedCopy)).value_or(""));
}

}  // namespace

absl::StatusOr<std::string> VerifyFolder(const Request& request) {
  const auto disk = base::NewPosixFileSystem();
  const std::string path = base::JoinPath(request.dir, kMemberSettings);
  ETCDD_ASSIGN_OR_RETURN(const std::string text, base::ReadFile(*disk, path));
  if (request.prints_values) return ValuesOfMachine(*disk, path, text);
  const auto settings = ParseMemberSettings(text);
  if (!settings.ok()) return BadInput(path, ": ", settings.status().message());
  const auto installed =
      ParseMemberSettings(base::ReadFile(*disk, kInstalledSettings).value_or(""));
  const bool is_set_up = installed.ok() && installed->variables.contains("ETCD_NAME");
  if (const char* harm = is_set_up ? HarmOfChange(*disk, *installed, *settings) : nullptr) {
    return BadInput(path, ": ", harm, ". If you mean that, first copy the file to ",
                    kInstalledSettings);
  }
  // A first install checks the folder when its files are in place already.
  const MemberSettings running =
      ParseMemberSettings(base::ReadFile(*disk, Installed(kStartedCopy)).value_or(""))
          .value_or(MemberSettings());
  ETCDD_ASSIGN_OR_RETURN(const std::string warning,
                         VerifySecrets(*disk, request.dir, running, *settings));
  // Its certificates are the operator's, and lie elsewhere.
  if (disk->Exists(base::JoinPath(request.dir, kAdoption))) return warning;
  ETCDD_RETURN_IF_ERROR(VerifyCertificate(*disk, request.dir, settings->member.host));
  ETCDD_RETURN_IF_ERROR(VerifyTrust(request.dir));
  ETCDD_RETURN_IF_ERROR(VerifyRevocations(*disk, request.dir));
  return warning + WarningOfOlderCopy(request.dir);
}

}  // namespace etcdd::utl::init
