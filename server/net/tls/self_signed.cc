#include "server/net/tls/self_signed.h"

#include <openssl/ec.h>
#include <openssl/pem.h>

#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/net/tls/certificate_names.h"
#include "server/net/tls/issue.h"
#include "server/net/tls/openssl.h"
#include "server/net/tls/tls_verify.h"

namespace etcdd::net {
namespace {

constexpr uint64_t kValidityYearsMax = 1000;
constexpr absl::Duration kYear = absl::Hours(365 * 24);

absl::Status Failure(const char* what) {
  return absl::InternalError(absl::StrCat("cannot ", what, ": ", TakeOpensslError()));
}

// "DNS:localhost,IP:127.0.0.1", in OpenSSL's notation. Hosts that could break it are left out.
std::string SubjectAltNames(const std::vector<std::string>& hosts) {
  std::set<std::string> names;
  for (const std::string& each : hosts) {
    const std::string host = AddressOf(each);
    if (host.empty() || host.find_first_of(",:\n") != std::string::npos) {
      if (IsIpAddress(host)) names.insert("IP:" + host);
      continue;
    }
    names.insert((IsIpAddress(host) ? "IP:" : "DNS:") + host);
  }
  return absl::StrJoin(names, ",");
}

absl::StatusOr<X509Ptr> MakeCertificate(EVP_PKEY* key, const std::vector<std::string>& hosts,
                                        absl::Time begin, absl::Time end) {
  ExtensionTexts extensions = {{NID_basic_constraints, "critical,CA:FALSE"},
                               {NID_key_usage, "critical,digitalSignature,keyEncipherment"},
                               {NID_ext_key_usage, "serverAuth,clientAuth"}};
  const std::string alt_names = SubjectAltNames(hosts);
  if (!alt_names.empty()) extensions.emplace_back(NID_subject_alt_name, alt_names);
  return IssueCertificate({"etcd", key}, {"etcd", key}, begin, end, extensions);
}

// The new content is complete on disk before it gets the name.
absl::Status WriteFile(base::FileSystem& fs, const std::string& path, BIO* content) {
  char* bytes = nullptr;
  const long count = BIO_get_mem_data(content, &bytes);
  return base::WriteWhole(fs, path, {bytes, static_cast<size_t>(count)});
}

}  // namespace

absl::StatusOr<SelfSignedFiles> EnsureSelfSigned(base::FileSystem& fs,
                                                 const std::string& directory,
                                                 const std::vector<std::string>& hosts,
                                                 uint64_t validity_years, absl::Time now) {
  if (validity_years == 0 || validity_years > kValidityYearsMax) {
    return absl::InvalidArgumentError(
        "selfSignedCertValidity is invalid,it should be greater than 0");
  }
  const SelfSignedFiles files = {base::JoinPath(directory, "cert.pem"),
                                 base::JoinPath(directory, "key.pem")};
  if (fs.Exists(files.cert_file) && fs.Exists(files.key_file)) return files;
  ETCDD_RETURN_IF_ERROR(fs.CreateDirs(directory));
  const KeyPtr key(EVP_EC_gen("P-256"));
  if (key == nullptr) return Failure("make a key");
  const absl::Time end = now + kYear * static_cast<int64_t>(validity_years);
  ETCDD_LOG(kWarn, "automatically generate certificates",
            {{"certificate-validity-bound-not-after",
              absl::FormatTime(absl::RFC3339_sec, end, absl::UTCTimeZone())}});
  ETCDD_ASSIGN_OR_RETURN(const X509Ptr certificate, MakeCertificate(key.get(), hosts, now, end));
  const BioPtr key_text(BIO_new(BIO_s_mem()));
  const BioPtr cert_text(BIO_new(BIO_s_mem()));
  if (PEM_write_bio_PrivateKey(key_text.get(), key.get(), nullptr, nullptr, 0, nullptr,
                               nullptr) != 1 ||
      PEM_write_bio_X509(cert_text.get(), certificate.get()) != 1) {
    return Failure("write a certificate");
  }
  ETCDD_RETURN_IF_ERROR(WriteFile(fs, files.key_file, key_text.get()));
  ETCDD_LOG(kInfo, "created key file", {{"path", files.key_file}});
  ETCDD_RETURN_IF_ERROR(WriteFile(fs, files.cert_file, cert_text.get()));
  ETCDD_LOG(kInfo, "created cert file", {{"path", files.cert_file}});
  ETCDD_RETURN_IF_ERROR(fs.SyncDir(directory));
  return files;
}

}  // namespace etcdd::net
