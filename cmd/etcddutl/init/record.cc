#include "cmd/etcddutl/init/record.h"

#include <openssl/crypto.h>

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "cmd/etcddutl/init/layout.h"
#include "server/base/file_system.h"
#include "server/base/status_macros.h"

namespace etcdd::utl::init {
namespace {

// Begins the line before each PEM block. Neither a name nor PEM can contain it.
constexpr char kEntryStart[] = "# ";

}  // namespace

absl::StatusOr<Record> Record::Load(const ClusterDirectory& directory) {
  Record record;
  ETCDD_RETURN_IF_ERROR(record.ReadEntries(directory));
  for (const Holder& holder : directory.Holders()) {
    // One damaged folder must not prevent the work on another.
    const auto certificate = ReadCertificate(directory.PathOf(holder.certificate_file));
    if (certificate.ok()) record.Adopt(holder.name, *certificate);
  }
  ETCDD_RETURN_IF_ERROR(record.ReadLists(directory));
  ETCDD_RETURN_IF_ERROR(record.ReadOpensslDatabase(directory));
  record.RevokeSerials({});
  return record;
}

absl::Status Record::ReadEntries(const ClusterDirectory& directory) {
  if (!directory.Has(kRecordPath)) return absl::OkStatus();
  ETCDD_ASSIGN_OR_RETURN(const std::string text, directory.Read(kRecordPath));
  const std::vector<std::string> parts = absl::StrSplit(text, kEntryStart, absl::SkipWhitespace());
  for (const std::string& part : parts) {
    const auto certificate = CertificateFromPem(part);
    if (!certificate.ok()) {
      return BadInput(directory.PathOf(kRecordPath), " is damaged. Put an intact copy back, or ",
                      "move it away: init then knows only the certificates in the folders");
    }
    entries_.push_back({part.substr(0, part.find_first_of("\r\n")), *certificate});
  }
  return absl::OkStatus();
}

void Record::Adopt(const std::string& name, const Certificate& certificate) {
  const auto is_same = [&](const Entry& each) { return each.certificate.pem == certificate.pem; };
  if (std::ranges::none_of(entries_, is_same)) {
    // Whatever has issued this one without an entry may have issued more.
    std::erase_if(entries_, [&](const Entry& each) {
      return each.name == kCaFolder && certificate.IsSignedBy(each.certificate);
    });
  }
  Add(name, certificate);
}

absl::Status Record::ReadLists(const ClusterDirectory& directory) {
  const auto disk = base::NewPosixFileSystem();
  std::vector<std::string> files;
  if (directory.Has(kCaFolder)) {
    ETCDD_ASSIGN_OR_RETURN(const auto names, disk->List(directory.PathOf(kCaFolder)));
    for (const std::string& name : names) {
      if (name.ends_with(".crl")) files.push_back(base::JoinPath(kCaFolder, name));
    }
  }
  for (const Member& member : MembersOf(directory.members())) {
    files.push_back(base::JoinPath(member.name, kRevocationList));
  }
  for (const std::string& file : files) {
    if (!directory.Has(file)) continue;
    auto serials = net::LoadRevokedSerials(*disk, directory.PathOf(file));
    if (!serials.ok()) {
      return BadInput(serials.status().message(), ". Replace it with a member's ",
                      Installed(kRevocationList));
    }
    revoked_.merge(*serials);
    has_list_ = true;
  }
  return absl::OkStatus();
}

absl::Status Record::ReadOpensslDatabase(const ClusterDirectory& directory) {
  constexpr size_t kSerialColumn = 3;
  constexpr size_t kSerialBytesMax = 20;  // RFC 5280
  if (!directory.Has(kOpensslDatabasePath)) return absl::OkStatus();
  ETCDD_ASSIGN_OR_RETURN(const std::string text, directory.Read(kOpensslDatabasePath));
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    const std::vector<std::string> columns = absl::StrSplit(line, '\t');
    if (columns[0] != "R") continue;
    unsigned char serial[kSerialBytesMax];
    size_t size = 0;
    if (columns.size() <= kSerialColumn ||
        OPENSSL_hexstr2buf_ex(serial, sizeof serial, &size, columns[kSerialColumn].c_str(), 0) !=
            1) {
      return BadInput(directory.PathOf(kOpensslDatabasePath),
                      " has a revocation without a serial number. Put an intact copy back");
    }
    const std::string& added = *revoked_.emplace(serial, serial + size).first;
    const auto is_added = [&](const Entry& each) { return each.certificate.serial == added; };
    if (std::ranges::none_of(entries_, is_added)) {
      const std::vector<std::string> subject = absl::StrSplit(columns.back(), "/CN=");
      users_with_unknown_key_.insert(subject.back());
    }
  }
  has_list_ = true;
  return absl::OkStatus();
}

void Record::Add(const std::string& name, const Certificate& certificate) {
  const bool is_new = std::ranges::none_of(entries_, [&](const Entry& each) {
    return each.name == name && each.certificate.pem == certificate.pem;
  });
  if (is_new) entries_.push_back({name, certificate});
}

bool Record::IsCompleteFor(const Certificate& ca) const {
  return std::ranges::any_of(entries_, [&](const Entry& each) {
    return each.name == kCaFolder && each.certificate.pem == ca.pem;
  });
}

bool Record::HasName(const std::string& name) const {
  return std::ranges::find(entries_, name, &Entry::name) != entries_.end();
}

size_t Record::Revoke(const std::string& name) {
  std::set<std::string> keys;
  for (const auto& [folder, certificate] : entries_) {
    // The administrator shares the user root with a client of that name.
    const bool is_user = certificate.common_name == name && folder != kAdminFolder;
    if (certificate.is_for_client && (folder == name || is_user)) {
      keys.insert(certificate.public_key);
    }
  }
  net::RevokedSerials serials;
  for (const Entry& each : entries_) {
    if (keys.contains(each.certificate.public_key)) serials.insert(each.certificate.serial);
  }
  RevokeSerials(serials);
  return serials.size();
}

void Record::RevokeSerials(const net::RevokedSerials& serials) {
  revoked_.insert(serials.begin(), serials.end());
  has_list_ |= !serials.empty();
  for (const auto& [folder, certificate] : entries_) {
    if (certificate.is_for_client && IsKeyRevoked(certificate)) revoked_.insert(certificate.serial);
  }
}

bool Record::IsKeyRevoked(const Certificate& certificate) const {
  return std::ranges::any_of(entries_, [&](const Entry& each) {
    return each.certificate.public_key == certificate.public_key &&
           revoked_.contains(each.certificate.serial);
  });
}

bool Record::MayBeRevoked(const Certificate& certificate) const {
  return users_with_unknown_key_.contains(certificate.common_name) &&
         std::ranges::none_of(entries_, [&](const Entry& each) {
           return each.name == kCaFolder && certificate.IsSignedBy(each.certificate);
         });
}

bool Record::HasUnrevokedKey(const std::string& name) const {
  return std::ranges::any_of(entries_, [&](const Entry& each) {
    return each.name == name && each.certificate.is_for_client && !IsKeyRevoked(each.certificate);
  });
}

std::string Record::ClientsText() const {
  std::set<std::string> texts;  // sorted, so that all copies write the same
  for (const auto& [name, certificate] : entries_) {
    if (!certificate.is_for_client || name == kCaFolder) continue;
    texts.insert(absl::StrCat(kEntryStart, name, "\n", certificate.pem));
  }
  return absl::StrJoin(texts, "");
}

bool Record::AddClients(const std::string& text) {
  const size_t known = entries_.size();
  const std::vector<std::string> parts = absl::StrSplit(text, kEntryStart, absl::SkipWhitespace());
  for (const std::string& part : parts) {
    const std::string name = part.substr(0, part.find('\n'));
    const auto certificate = CertificateFromPem(part);
    if (certificate.ok() && certificate->is_for_client && CheckClientName(name).ok()) {
      Add(name, *certificate);
    }
  }
  RevokeSerials({});
  return entries_.size() > known;
}

std::string Record::Text() const {
  std::string text;
  for (const Entry& each : entries_) {
    absl::StrAppend(&text, kEntryStart, each.name, "\n", each.certificate.pem);
  }
  return text;
}

absl::Status Record::Save(const ClusterDirectory& directory, const CertificateAuthority& ca) const {
  ETCDD_RETURN_IF_ERROR(directory.Replace({{kRecordPath, Text()}}));
  // The script of release 1.2.0 would not install the list.
  ETCDD_RETURN_IF_ERROR(directory.UpdateScripts());
  if (!has_list_) return absl::OkStatus();
  const std::string own = base::JoinPath(kCaFolder, kRevocationList);
  const auto listed = net::LoadRevokedSerials(*base::NewPosixFileSystem(), directory.PathOf(own));
  std::string list = directory.Read(own).value_or("");
  if (!listed.ok() || *listed != revoked_ || !ca.HasSignedList(list)) {
    ETCDD_ASSIGN_OR_RETURN(list, ca.SignList(revoked_));
  }
  Files files = {{own, list}};
  for (const Member& member : MembersOf(directory.members())) {
    files[base::JoinPath(member.name, kRevocationList)] = list;
  }
  return directory.Replace(files);
}

}  // namespace etcdd::utl::init
