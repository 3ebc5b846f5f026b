// Issues and revokes the certificates of clients.

#include <string>

#include "cmd/etcddutl/init/actions.h"
#include "cmd/etcddutl/init/certificates.h"
#include "cmd/etcddutl/init/directory.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/init/next_steps.h"
#include "cmd/etcddutl/init/record.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/file_system.h"
#include "server/base/status_macros.h"

namespace etcdd::utl::init {
namespace {

// The new settings of the members that do not read the revocation list yet.
absl::StatusOr<Files> SettingsWithList(const ClusterDirectory& directory, const Record& record) {
  const std::string installed = Installed(kRevocationList);
  Files files;
  for (const MemberSettings& each : directory.members()) {
    const std::string file = base::JoinPath(each.member.name, kMemberSettings);
    const auto found = each.variables.find(kCrlFile);
    if (found == each.variables.end()) {
      ETCDD_ASSIGN_OR_RETURN(const std::string text, directory.Read(file));
      files[file] = absl::StrCat(text, "\n", kCrlFile, "=", installed, "\n");
    } else if (found->second != installed || !record.has_list()) {
      return BadInput(directory.PathOf(file), " names the revocation list ",
                      ForTerminal(found->second), ", which init did not write. Copy that list to ",
                      directory.PathOf(kCaFolder), "/earlier.crl, so that its entries stay ",
                      "revoked. Then delete ", kCrlFile, " from each ", kMemberSettings);
    }
  }
  return files;
}

// Whether the record has every certificate that some member may accept.
absl::StatusOr<bool> KnowsAll(const ClusterDirectory& directory, const Record& record) {
  for (const Member& member : MembersOf(directory.members())) {
    ETCDD_ASSIGN_OR_RETURN(const auto trusted, directory.TrustedBy(member.name));
    for (const Certificate& ca : trusted) {
      if (!record.IsCompleteFor(ca)) return false;
    }
  }
  return true;
}

}  // namespace

absl::StatusOr<std::string> AddClient(const Request& request) {
  const std::string& name = request.name;
  ETCDD_RETURN_IF_ERROR(CheckClientName(name));
  ETCDD_ASSIGN_OR_RETURN(
      const auto directory,
      ClusterDirectory::OpenWithCa(request.dir, "Issue the client's certificate with it"));
  ETCDD_ASSIGN_OR_RETURN(Record record, Record::Load(directory));
  const auto old = ReadCertificate(directory.PathOf(base::JoinPath(name, kClientCertificate)));
  const bool is_revoked = old.ok() && record.IsKeyRevoked(*old);
  if (!is_revoked) ETCDD_RETURN_IF_ERROR(directory.CheckUnused(name));
  ETCDD_ASSIGN_OR_RETURN(const auto ca, directory.NewestCa());
  // During a rotation, the members' certificates may be from either CA.
  const std::string model = directory.IsRotating() ? directory.members()[0].member.name : kCaFolder;
  ETCDD_ASSIGN_OR_RETURN(const std::string trusted,
                         directory.Read(base::JoinPath(model, kCaCertificate)));
  const std::string user = name == kAdminFolder ? kAdminUser : name;
  ETCDD_ASSIGN_OR_RETURN(const KeyPair pair,
                         ca.IssueForClient(request.omits_common_name ? "" : user, request.days));
  record.Add(name, pair.certificate);
  ETCDD_RETURN_IF_ERROR(record.Save(directory, ca));
  if (is_revoked) ETCDD_RETURN_IF_ERROR(directory.SetAside(name).status());
  ETCDD_RETURN_IF_ERROR(
      CreateFolder(directory.PathOf(name), ClientFolder(pair, trusted, directory.members())));
  return StepsAfterClient(request.dir, name);
}

absl::StatusOr<std::string> RevokeClient(const Request& request) {
  const std::string& name = request.name;
  ETCDD_RETURN_IF_ERROR(CheckClientName(name));
  ETCDD_ASSIGN_OR_RETURN(
      const auto directory,
      ClusterDirectory::OpenWithCa(
          request.dir,
          "Revoke the certificate with it, and name its list in ETCD_CLIENT_CRL_FILE"));
  ETCDD_RETURN_IF_ERROR(directory.CheckNoFolderIsMissing());
  ETCDD_ASSIGN_OR_RETURN(Record record, Record::Load(directory));
  ETCDD_ASSIGN_OR_RETURN(const Files settings, SettingsWithList(directory, record));
  ETCDD_ASSIGN_OR_RETURN(const bool knows_all, KnowsAll(directory, record));
  const size_t count = record.Revoke(name);
  if (count == 0 && record.HasName(name)) {
    return BadInput(name, " is a member's name, and members know each other by the peer secret. ",
                    "To lock it out, remove it, and rotate that secret as docs/security.md shows");
  }
  if (count == 0) {
    return BadInput(request.dir, " knows no certificate of ", name,
                    ". Give the name of the client's folder, such as admin",
                    knows_all ? "" : ". " + UnknownCertificates(name));
  }
  ETCDD_ASSIGN_OR_RETURN(const auto ca, directory.NewestCa());
  ETCDD_RETURN_IF_ERROR(record.Save(directory, ca));
  ETCDD_RETURN_IF_ERROR(directory.Replace(settings));
  return StepsAfterRevoke(request.dir, name, count) +
         (knows_all ? "" : "Warning: " + UnknownCertificates(name) + ".\n");
}

}  // namespace etcdd::utl::init
