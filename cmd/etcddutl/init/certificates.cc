#include "cmd/etcddutl/init/certificates.h"

#include <openssl/ec.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include <memory>
#include <set>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "cmd/etcddutl/init/layout.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/base/status_macros.h"

namespace etcdd::utl::init {
namespace {

constexpr char kOrganization[] = "etcdd";
constexpr int kCaDays = 7305;  // twenty years
constexpr absl::Duration kDay = absl::Hours(24);

absl::Status OpensslFailed(const char* task) {
  return absl::InternalError(absl::StrCat("OpenSSL cannot ", task, ": ", net::TakeOpensslError()));
}

template <typename Write>
absl::StatusOr<std::string> PemText(Write write) {
  const net::BioPtr out(BIO_new(BIO_s_mem()));
  if (out == nullptr || write(out.get()) != 1) return OpensslFailed("write PEM");
  char* data = nullptr;
  const auto size = static_cast<size_t>(BIO_get_mem_data(out.get(), &data));
  return std::string(data, size);
}

absl::StatusOr<std::string> ToPem(const X509* certificate) {
  return PemText([&](BIO* out) { return PEM_write_bio_X509(out, certificate); });
}

absl::StatusOr<KeyPair> ToPem(const net::CertificateAndKey& pair) {
  const auto write_key = [&](BIO* out) {
    return PEM_write_bio_PrivateKey(out, pair.key.get(), nullptr, nullptr, 0, nullptr, nullptr);
  };
  KeyPair pem;
  ETCDD_ASSIGN_OR_RETURN(pem.certificate, ToPem(pair.leaf.get()));
  ETCDD_ASSIGN_OR_RETURN(pem.key, PemText(write_key));
  return pem;
}

// The result still needs its names and SignAs. It is valid from yesterday, because the clock of a
// new machine may be wrong by a time zone.
absl::StatusOr<net::X509Ptr> Draft(EVP_PKEY* subject, EVP_PKEY* issuer, int days,
                                   const net::ExtensionTexts& extensions) {
  const absl::Time now = base::NewSystemClock()->Wall();
  return net::IssueCertificate({kOrganization, subject}, {kOrganization, issuer}, now - kDay,
                               now + days * kDay, extensions);
}

absl::StatusOr<net::CertificateAndKey> DraftWithNewKey(const std::string& common_name, int days,
                                                       net::ExtensionTexts extensions) {
  net::CertificateAndKey pair;
  pair.key.reset(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"));
  if (pair.key == nullptr) return OpensslFailed("generate a key");
  extensions.emplace_back(NID_subject_key_identifier, "hash");
  ETCDD_ASSIGN_OR_RETURN(pair.leaf, Draft(pair.key.get(), pair.key.get(), days, extensions));
  const auto* const text = reinterpret_cast<const unsigned char*>(common_name.c_str());
  if (!common_name.empty() &&
      X509_NAME_add_entry_by_NID(X509_get_subject_name(pair.leaf.get()), NID_commonName,
                                 MBSTRING_UTF8, text, -1, -1, 0) != 1) {
    return OpensslFailed("set the common name");
  }
  return pair;
}

// Strict verifiers, such as Python 3.13, require this extension.
absl::Status AddAuthorityKeyId(X509* issuer, X509* certificate) {
  X509V3_CTX context;
  X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
  const std::unique_ptr<X509_EXTENSION, net::OpensslFree<X509_EXTENSION_free>> extension(
      X509V3_EXT_conf_nid(nullptr, &context, NID_authority_key_identifier, "keyid:always"));
  if (extension == nullptr || X509_add_ext(certificate, extension.get(), -1) != 1) {
    return OpensslFailed("add the CA's key identifier");
  }
  return absl::OkStatus();
}

absl::Status SignAs(const net::CertificateAndKey& ca, X509* certificate) {
  if (ASN1_TIME_compare(X509_get0_notAfter(certificate), X509_get0_notAfter(ca.leaf.get())) > 0) {
    return BadInput("the CA would expire before the new certificate. Give fewer --days, or rotate ",
                    "the CA as docs/security.md shows");
  }
  if (X509_set_issuer_name(certificate, X509_get_subject_name(ca.leaf.get())) != 1 ||
      X509_sign(certificate, ca.key.get(), EVP_sha256()) <= 0) {
    return OpensslFailed("sign a certificate");
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::string> RandomHex(size_t bytes) {
  std::string random(bytes, '\0');
  if (RAND_bytes(reinterpret_cast<unsigned char*>(random.data()), static_cast<int>(bytes)) != 1) {
    return OpensslFailed("generate a secret");
  }
  return absl::BytesToHexString(random);
}

absl::StatusOr<CertificateAuthority> CertificateAuthority::Create() {
  // A client may trust the CAs of several clusters, and finds each by its name.
  ETCDD_ASSIGN_OR_RETURN(const std::string id, RandomHex(4));
  const net::ExtensionTexts extensions = {{NID_basic_constraints, "critical,CA:TRUE,pathlen:0"},
                                          {NID_key_usage, "critical,keyCertSign,cRLSign"}};
  ETCDD_ASSIGN_OR_RETURN(auto own, DraftWithNewKey("etcdd CA " + id, kCaDays, extensions));
  ETCDD_RETURN_IF_ERROR(SignAs(own, own.leaf.get()));
  return CertificateAuthority(std::move(own));
}

absl::StatusOr<CertificateAuthority> CertificateAuthority::Load(const std::string& folder) {
  auto own = net::LoadCertificateAndKey(*base::NewPosixFileSystem(),
                                        base::JoinPath(folder, kCaCertificate),
                                        base::JoinPath(folder, kCaKey));
  if (own.ok()) return CertificateAuthority(*std::move(own));
  return BadInput("cannot load the CA: ", own.status().message(), ". Put the cluster's ",
                  kCaCertificate, " and ", kCaKey, " back into ", folder);
}

absl::StatusOr<KeyPair> CertificateAuthority::Export() const { return ToPem(own_); }

absl::StatusOr<KeyPair> CertificateAuthority::IssueForServer(const std::string& name,
                                                             const std::vector<Host>& hosts,
                                                             int days) const {
  std::set<std::string> names;
  for (const Host& host : hosts) names.insert((host.is_ip ? "IP:" : "DNS:") + host.text);
  return Issue(
      name, {{NID_ext_key_usage, "serverAuth"}, {NID_subject_alt_name, absl::StrJoin(names, ",")}},
      days);
}

absl::StatusOr<KeyPair> CertificateAuthority::IssueForClient(const std::string& user,
                                                             int days) const {
  return Issue(user, {{NID_ext_key_usage, "clientAuth"}}, days);
}

absl::StatusOr<KeyPair> CertificateAuthority::Issue(const std::string& common_name,
                                                    net::ExtensionTexts extensions,
                                                    int days) const {
  extensions.emplace_back(NID_basic_constraints, "critical,CA:FALSE");
  extensions.emplace_back(NID_key_usage, "critical,digitalSignature");
  ETCDD_ASSIGN_OR_RETURN(const auto pair, DraftWithNewKey(common_name, days, extensions));
  ETCDD_RETURN_IF_ERROR(AddAuthorityKeyId(own_.leaf.get(), pair.leaf.get()));
  ETCDD_RETURN_IF_ERROR(SignAs(own_, pair.leaf.get()));
  return ToPem(pair);
}

absl::StatusOr<std::string> CertificateAuthority::Renew(const std::string& path, int days) const {
  constexpr char kRemedy[] = ". Put the original back, or choose the other folders with --only";
  const auto certificates = net::LoadAuthorities(*base::NewPosixFileSystem(), path);
  if (!certificates.ok()) {
    return BadInput("cannot renew ", path, ": ", certificates.status().message(), kRemedy);
  }
  if (certificates->empty() || X509_verify(certificates->front().get(), own_.key.get()) != 1) {
    return BadInput("the cluster's CA did not sign ", path, kRemedy);
  }
  const X509* const old = certificates->front().get();
  ETCDD_ASSIGN_OR_RETURN(const auto renewed,
                         Draft(X509_get0_pubkey(old), own_.key.get(), days, {}));
  bool is_copied = X509_set_subject_name(renewed.get(), X509_get_subject_name(old)) == 1;
  for (int i = 0; is_copied && i < X509_get_ext_count(old); ++i) {
    is_copied = X509_add_ext(renewed.get(), X509_get_ext(old, i), -1) == 1;
  }
  if (!is_copied) return OpensslFailed("copy a certificate");
  ETCDD_RETURN_IF_ERROR(SignAs(own_, renewed.get()));
  return ToPem(renewed.get());
}

}  // namespace etcdd::utl::init
