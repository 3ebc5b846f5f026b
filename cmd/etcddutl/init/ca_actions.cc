// Renews certificates, and replaces the CA.

#include <filesystem>
#include <set>
#include <string>
#include <system_error>
#include <vector>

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

struct Held {
  Holder holder;
  Certificate certificate;
};

struct Selection {
  std::vector<Held> valid;
  Recipients recipients;
};

// Reads the certificates in the folders `only`, or else in all, and leaves out the revoked clients.
absl::StatusOr<Selection> Select(const ClusterDirectory& directory, const Record& record,
                                 const std::vector<std::string>& only = {}) {
  Selection selection;
  std::set<std::string> unmatched(only.begin(), only.end());
  for (const Holder& holder : directory.Holders()) {
    if (!only.empty() && unmatched.erase(holder.name) == 0) continue;
    ETCDD_ASSIGN_OR_RETURN(const auto certificate,
                           ReadCertificate(directory.PathOf(holder.certificate_file)));
    if (holder.member.has_value()) {
      selection.recipients.has_members = true;
    } else if (!record.IsKeyRevoked(certificate)) {
      selection.recipients.clients.push_back(holder.name);
      if (record.MayBeRevoked(certificate)) selection.recipients.doubtful.push_back(holder.name);
    } else if (only.empty()) {
      selection.recipients.revoked.push_back(holder.name);
      continue;
    } else {
      return BadInput(holder.name, " is revoked. `etcddutl init client` gives it a new key");
    }
    selection.valid.push_back({holder, certificate});
  }
  if (unmatched.empty()) return selection;
  return BadInput(directory.path(), " has no member or client \"", ForTerminal(*unmatched.begin()),
                  "\". Give --only the name of one of their folders");
}

// A renewal never changes the CA, because clients may not trust the new one yet.
absl::StatusOr<CertificateAuthority> IssuerOf(const ClusterDirectory& directory, const Held& held) {
  for (const char* folder : {kCaFolder, kNextCaPath}) {
    auto ca = CertificateAuthority::Load(directory.PathOf(folder));
    if (ca.ok() && held.certificate.IsSignedBy(ca->certificate())) return ca;
  }
  return BadInput("the cluster's CA did not sign ", directory.PathOf(held.holder.certificate_file),
                  directory.IsRotating()
                      ? ". Continue the rotation of the CA, as docs/security.md shows"
                      : ". Put the original back, or choose the other folders with --only");
}

// The CA file of each folder: its present CAs that `stays` accepts, and `ca`.
template <typename Predicate>
absl::StatusOr<Files> CaFiles(const ClusterDirectory& directory, const Selection& selection,
                              const Certificate& ca, Predicate stays) {
  Files files;
  for (const Held& held : selection.valid) {
    ETCDD_ASSIGN_OR_RETURN(const auto trusted, directory.TrustedBy(held.holder.name));
    std::string& text = files[base::JoinPath(held.holder.name, kCaCertificate)];
    for (const Certificate& each : trusted) {
      if (each.pem != ca.pem && stays(each)) text += each.pem;
    }
    text += ca.pem;
  }
  return files;
}

absl::Status TrustNewCa(const ClusterDirectory& directory, Record& record,
                        const Selection& selection) {
  const bool is_new = !directory.IsRotating();
  ETCDD_ASSIGN_OR_RETURN(const auto ca,
                         is_new ? CertificateAuthority::Create()
                                : CertificateAuthority::Load(directory.PathOf(kNextCaPath)));
  ETCDD_ASSIGN_OR_RETURN(const KeyPair pair, ca.Export());
  ETCDD_ASSIGN_OR_RETURN(const Files files, CaFiles(directory, selection, pair.certificate,
                                                    [](const Certificate&) { return true; }));
  if (is_new) record.Add(kCaFolder, pair.certificate);
  ETCDD_RETURN_IF_ERROR(record.Save(directory, ca));
  if (is_new) ETCDD_RETURN_IF_ERROR(CreateFolder(directory.PathOf(kNextCaPath), CaFolder(pair)));
  return directory.Replace(files);
}

// The keys are new, because the old ones may have leaked together with the CA's.
absl::Status IssueFromNewCa(const ClusterDirectory& directory, Record& record,
                            const Selection& selection, int days) {
  ETCDD_ASSIGN_OR_RETURN(const auto ca, directory.NewestCa());
  Files keys;
  Files certificates;
  for (const auto& [holder, old] : selection.valid) {
    ETCDD_ASSIGN_OR_RETURN(const auto trusted, directory.TrustedBy(holder.name));
    if (!Includes(trusted, ca.certificate())) {
      return BadInput(holder.name, " does not trust the new CA. Run `etcddutl init rotate trust`");
    }
    if (old.IsSignedBy(ca.certificate())) continue;
    ETCDD_ASSIGN_OR_RETURN(const KeyPair pair, holder.member.has_value()
                                                   ? ca.IssueForServer(holder.name, old.hosts, days)
                                                   : ca.IssueForClient(old.common_name, days));
    record.Add(holder.name, pair.certificate);
    keys[holder.key_file] = pair.key;
    certificates[holder.certificate_file] = pair.certificate.pem;
  }
  ETCDD_RETURN_IF_ERROR(record.Save(directory, ca));
  // The certificate comes last, because it tells a repeated run that the folder is done.
  ETCDD_RETURN_IF_ERROR(directory.Replace(keys));
  return directory.Replace(certificates);
}

absl::Status DropOldCa(const ClusterDirectory& directory, const Selection& selection) {
  ETCDD_ASSIGN_OR_RETURN(const auto ca, directory.NewestCa());
  for (const auto& [holder, certificate] : selection.valid) {
    if (certificate.IsSignedBy(ca.certificate())) continue;
    return BadInput(holder.name, " still has a certificate of the old CA. Run ",
                    "`etcddutl init rotate issue` first");
  }
  // A rebuilt directory has no old CA. Other CAs that the operator has added stay.
  const auto old = directory.TrustedBy(kCaFolder).value_or(std::vector<Certificate>());
  const auto stays = [&old](const Certificate& each) {
    return !each.common_name.starts_with(kCaNamePrefix) && !Includes(old, each);
  };
  ETCDD_ASSIGN_OR_RETURN(const Files files, CaFiles(directory, selection, ca.certificate(), stays));
  ETCDD_ASSIGN_OR_RETURN(const KeyPair pair, ca.Export());
  ETCDD_RETURN_IF_ERROR(directory.Replace(files));
  ETCDD_RETURN_IF_ERROR(directory.Replace(InFolder(kCaFolder, CaFolder(pair))));
  return directory.Delete(kNextCaPath);
}

}  // namespace

absl::StatusOr<std::string> RenewCertificates(const Request& request) {
  ETCDD_ASSIGN_OR_RETURN(const std::vector<Host> sans, ParseSans(request.sans));
  ETCDD_ASSIGN_OR_RETURN(
      const auto directory,
      ClusterDirectory::OpenWithCa(
          request.dir,
          "Renew them with it, and put them in place of the files that the settings name"));
  ETCDD_ASSIGN_OR_RETURN(Record record, Record::Load(directory));
  ETCDD_ASSIGN_OR_RETURN(const Selection selection, Select(directory, record, request.only));
  if (!sans.empty() && !selection.recipients.has_members) {
    return BadInput("--san is for the certificates of members. Give --only a member's name");
  }
  ETCDD_ASSIGN_OR_RETURN(const auto newest, directory.NewestCa());
  Files files;
  for (const Held& held : selection.valid) {
    std::vector<Host> hosts;
    if (held.holder.member.has_value()) {
      hosts = sans;
      hosts.push_back(held.holder.member->host);  // the operator may have corrected it
    }
    ETCDD_ASSIGN_OR_RETURN(const auto ca, IssuerOf(directory, held));
    ETCDD_ASSIGN_OR_RETURN(const auto renewed, ca.Renew(held.certificate, hosts, request.days));
    record.Add(held.holder.name, renewed);
    files[held.holder.certificate_file] = renewed.pem;
  }
  ETCDD_RETURN_IF_ERROR(record.Save(directory, newest));
  ETCDD_RETURN_IF_ERROR(directory.Replace(files));
  return StepsAfterRenew(request.dir, selection.recipients, request.days);
}

absl::StatusOr<std::string> RotateCa(const Request& request) {
  ETCDD_ASSIGN_OR_RETURN(
      const auto directory,
      ClusterDirectory::OpenWithCa(request.dir,
                                   "To replace it, first let members and clients trust both CAs, "
                                   "and then replace each certificate"));
  ETCDD_RETURN_IF_ERROR(directory.CheckNoFolderIsMissing());
  ETCDD_ASSIGN_OR_RETURN(Record record, Record::Load(directory));
  ETCDD_ASSIGN_OR_RETURN(const Selection selection, Select(directory, record));
  if (request.step == "trust") {
    ETCDD_RETURN_IF_ERROR(TrustNewCa(directory, record, selection));
    return StepsAfterTrust(request.dir, selection.recipients);
  }
  if (!directory.IsRotating()) {
    return BadInput("no rotation is in progress. To begin one, run `etcddutl init rotate trust`");
  }
  if (request.step == "issue") {
    ETCDD_RETURN_IF_ERROR(IssueFromNewCa(directory, record, selection, request.days));
    return StepsAfterIssue(request.dir, selection.recipients);
  }
  ETCDD_RETURN_IF_ERROR(DropOldCa(directory, selection));
  return StepsAfterFinish(request.dir, selection.recipients);
}

absl::StatusOr<std::string> RebuildDirectory(const Request& request) {
  std::string steps;
  {  // AddClient takes the directory's lock itself.
    ETCDD_ASSIGN_OR_RETURN(
        const auto directory,
        ClusterDirectory::OpenWithCa(
            request.dir,
            "If the directory is damaged, move it away and run `etcddutl cluster adopt` again"));
    if (CertificateAuthority::Load(directory.PathOf(kCaFolder)).ok()) {
      return BadInput(request.dir, " has its CA, and needs no rebuild. To replace the CA, see ",
                      "`etcddutl init rotate --help`");
    }
    ETCDD_RETURN_IF_ERROR(directory.CheckNoFolderIsMissing());
    ETCDD_ASSIGN_OR_RETURN(Record record, Record::Load(directory));
    ETCDD_ASSIGN_OR_RETURN(const Selection selection, Select(directory, record));
    std::error_code error;
    std::filesystem::permissions(request.dir, std::filesystem::perms::owner_all, error);
    if (error) return BadInput("cannot make ", request.dir, " private: ", error.message());
    ETCDD_RETURN_IF_ERROR(TrustNewCa(directory, record, selection));
    steps = StepsAfterRebuild(request.dir, selection.recipients);
    if (directory.Has(kAdminFolder)) return steps;
  }
  Request admin = request;
  admin.name = kAdminFolder;
  ETCDD_RETURN_IF_ERROR(AddClient(admin).status());
  return steps;
}

}  // namespace etcdd::utl::init
