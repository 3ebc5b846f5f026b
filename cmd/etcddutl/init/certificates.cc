#include "cmd/etcddutl/init/certificates.h"

#include <arpa/inet.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <ctime>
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
#include "server/base/text/pem.h"

namespace etcdd::utl::init {
namespace {

constexpr char kOrganization[] = "etcdd";
constexpr int kCaDays = 7305;  // twenty years
constexpr absl::Duration kDay = absl::Hours(24);

using IntegerPtr = std::unique_ptr<ASN1_INTEGER, net::OpensslFree<ASN1_INTEGER_free>>;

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

std::string BytesOf(const ASN1_STRING* text) {
  return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)),
          static_cast<size_t>(ASN1_STRING_length(text))};
}

std::vector<Host> HostsOf(const X509* certificate) {
  const std::unique_ptr<GENERAL_NAMES, net::OpensslFree<GENERAL_NAMES_free>> names(
      static_cast<GENERAL_NAMES*>(
          X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)));
  std::vector<Host> hosts;
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    const GENERAL_NAME* const name = sk_GENERAL_NAME_value(names.get(), i);
    if (name->type == GEN_DNS) hosts.push_back({BytesOf(name->d.dNSName), false});
    const std::string ip = name->type == GEN_IPADD ? BytesOf(name->d.iPAddress) : "";
    if (ip.size() != sizeof(in_addr) && ip.size() != sizeof(in6_addr)) continue;
    char text[INET6_ADDRSTRLEN];
    const int family = ip.size() == sizeof(in_addr) ? AF_INET : AF_INET6;
    hosts.push_back({inet_ntop(family, ip.data(), text, sizeof text), true});
  }
  return hosts;
}

std::string AltNamesText(const std::vector<Host>& hosts) {
  std::set<std::string> names;
  for (const Host& host : hosts) names.insert((host.is_ip ? "IP:" : "DNS:") + host.text);
  return absl::StrJoin(names, ",");
}

absl::StatusOr<Certificate> Describe(X509* x509) {
  Certificate out;
  X509_up_ref(x509);
  out.x509 = net::X509Ptr(x509);
  ETCDD_ASSIGN_OR_RETURN(out.pem, PemText([&](BIO* to) { return PEM_write_bio_X509(to, x509); }));
  out.serial = BytesOf(X509_get0_serialNumber(x509));
  out.public_key = BytesOf(X509_get0_pubkey_bitstr(x509));
  const X509_NAME* const subject = X509_get_subject_name(x509);
  if (const int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1); at >= 0) {
    out.common_name = BytesOf(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
  }
  out.hosts = HostsOf(x509);
  out.is_for_client = (X509_get_extended_key_usage(x509) & XKU_SSL_CLIENT) != 0;
  return out;
}

absl::StatusOr<KeyPair> ToPem(const net::CertificateAndKey& pair) {
  const auto write_key = [&](BIO* out) {
    return PEM_write_bio_PrivateKey(out, pair.key.get(), nullptr, nullptr, 0, nullptr, nullptr);
  };
  KeyPair pem;
  ETCDD_ASSIGN_OR_RETURN(pem.certificate, Describe(pair.leaf.get()));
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

bool AddRevoked(X509_CRL* list, const std::string& serial, ASN1_TIME* time) {
  const IntegerPtr number(ASN1_INTEGER_new());
  X509_REVOKED* const entry = X509_REVOKED_new();
  const bool is_added =
      number != nullptr && entry != nullptr &&
      ASN1_STRING_set(number.get(), serial.data(), static_cast<int>(serial.size())) == 1 &&
      X509_REVOKED_set_serialNumber(entry, number.get()) == 1 &&
      X509_REVOKED_set_revocationDate(entry, time) == 1 && X509_CRL_add0_revoked(list, entry) == 1;
  if (!is_added) X509_REVOKED_free(entry);
  return is_added;
}

}  // namespace

bool Certificate::IsSignedBy(const Certificate& ca) const {
  const bool is_signed = X509_verify(x509.get(), X509_get0_pubkey(ca.x509.get())) == 1;
  ERR_clear_error();
  return is_signed;
}

absl::Time Certificate::End() const {
  std::tm end{};
  ASN1_TIME_to_tm(X509_get0_notAfter(x509.get()), &end);
  return absl::FromTM(end, absl::UTCTimeZone());
}

bool Certificate::IsValidAt(absl::Time time) const {
  const std::time_t seconds = absl::ToTimeT(time);
  return ASN1_TIME_cmp_time_t(X509_get0_notBefore(x509.get()), seconds) <= 0 &&
         ASN1_TIME_cmp_time_t(X509_get0_notAfter(x509.get()), seconds) >= 0;
}

bool Certificate::IsValidFor(const Host& host) const {
  return (host.is_ip ? X509_check_ip_asc(x509.get(), host.text.c_str(), 0)
                     : X509_check_host(x509.get(), host.text.c_str(), 0, 0, nullptr)) == 1;
}

bool Certificate::IsOlderThan(const Certificate& other) const {
  return ASN1_TIME_compare(X509_get0_notBefore(x509.get()), X509_get0_notBefore(other.x509.get())) <
         0;
}

absl::StatusOr<Certificate> CertificateFromPem(const std::string& text) {
  const std::vector<base::PemBlock> blocks = base::DecodePem(text);
  if (blocks.size() != 1) return BadInput("the text is not one PEM block");
  const auto* bytes = reinterpret_cast<const unsigned char*>(blocks[0].bytes.data());
  const net::X509Ptr x509(d2i_X509(nullptr, &bytes, std::ssize(blocks[0].bytes)));
  if (x509 == nullptr) return OpensslFailed("read a certificate");
  return Describe(x509.get());
}

absl::StatusOr<std::vector<Certificate>> ReadCertificates(const std::string& path) {
  const auto loaded = net::LoadAuthorities(*base::NewPosixFileSystem(), path);
  if (!loaded.ok()) return BadInput(loaded.status().message(), ". Put the original back");
  if (loaded->empty()) return BadInput(path, " has no valid certificate. Put the original back");
  std::vector<Certificate> all;
  for (const net::X509Ptr& each : *loaded) {
    ETCDD_ASSIGN_OR_RETURN(all.emplace_back(), Describe(each.get()));
  }
  return all;
}

absl::StatusOr<Certificate> ReadCertificate(const std::string& path) {
  ETCDD_ASSIGN_OR_RETURN(const std::vector<Certificate> all, ReadCertificates(path));
  return all.front();
}

bool Includes(const std::vector<Certificate>& all, const Certificate& one) {
  return std::ranges::find(all, one.pem, &Certificate::pem) != all.end();
}

net::RevokedSerials SerialsInList(const std::string& pem) {
  net::RevokedSerials serials;
  const net::BioPtr in(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())));
  while (const net::CrlPtr list{PEM_read_bio_X509_CRL(in.get(), nullptr, nullptr, nullptr)}) {
    const STACK_OF(X509_REVOKED)* const entries = X509_CRL_get_REVOKED(list.get());
    for (int i = 0; i < sk_X509_REVOKED_num(entries); ++i) {
      serials.insert(BytesOf(X509_REVOKED_get0_serialNumber(sk_X509_REVOKED_value(entries, i))));
    }
  }
  ERR_clear_error();
  return serials;
}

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
  ETCDD_ASSIGN_OR_RETURN(auto own, DraftWithNewKey(kCaNamePrefix + id, kCaDays, extensions));
  ETCDD_RETURN_IF_ERROR(SignAs(own, own.leaf.get()));
  return Of(std::move(own));
}

absl::StatusOr<CertificateAuthority> CertificateAuthority::Of(net::CertificateAndKey own) {
  ETCDD_ASSIGN_OR_RETURN(Certificate certificate, Describe(own.leaf.get()));
  return CertificateAuthority(std::move(own), std::move(certificate));
}

absl::StatusOr<CertificateAuthority> CertificateAuthority::Load(const std::string& folder) {
  auto own = net::LoadCertificateAndKey(*base::NewPosixFileSystem(),
                                        base::JoinPath(folder, kCaCertificate),
                                        base::JoinPath(folder, kCaKey));
  if (own.ok()) return Of(*std::move(own));
  return BadInput("cannot load the CA: ", own.status().message(), ". Put the cluster's ",
                  kCaCertificate, " and ", kCaKey, " back into ", folder,
                  ". If they are lost, run `etcddutl init rebuild`");
}

absl::StatusOr<KeyPair> CertificateAuthority::Export() const { return ToPem(own_); }

absl::StatusOr<KeyPair> CertificateAuthority::IssueForServer(const std::string& name,
                                                             const std::vector<Host>& hosts,
                                                             int days) const {
  return Issue(
      name, {{NID_ext_key_usage, "serverAuth"}, {NID_subject_alt_name, AltNamesText(hosts)}}, days);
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

absl::StatusOr<Certificate> CertificateAuthority::Renew(const Certificate& old,
                                                        std::vector<Host> hosts, int days) const {
  hosts.insert(hosts.end(), old.hosts.begin(), old.hosts.end());
  net::ExtensionTexts changed;
  if (AltNamesText(hosts) != AltNamesText(old.hosts)) {
    changed.emplace_back(NID_subject_alt_name, AltNamesText(hosts));
  }
  const X509* const model = old.x509.get();
  ETCDD_ASSIGN_OR_RETURN(const auto renewed,
                         Draft(X509_get0_pubkey(model), own_.key.get(), days, changed));
  bool is_copied = X509_set_subject_name(renewed.get(), X509_get_subject_name(model)) == 1;
  for (int i = 0; is_copied && i < X509_get_ext_count(model); ++i) {
    X509_EXTENSION* const extension = X509_get_ext(model, i);
    if (X509_get_ext_by_OBJ(renewed.get(), X509_EXTENSION_get_object(extension), -1) >= 0) continue;
    is_copied = X509_add_ext(renewed.get(), extension, -1) == 1;
  }
  if (!is_copied) return OpensslFailed("copy a certificate");
  ETCDD_RETURN_IF_ERROR(SignAs(own_, renewed.get()));
  return Describe(renewed.get());
}

absl::StatusOr<std::string> CertificateAuthority::SignList(
    const net::RevokedSerials& serials) const {
  const net::CrlPtr owner(X509_CRL_new());
  X509_CRL* const list = owner.get();
  const std::unique_ptr<ASN1_TIME, net::OpensslFree<ASN1_TIME_free>> now(
      ASN1_TIME_set(nullptr, absl::ToTimeT(base::NewSystemClock()->Wall())));
  // A list only grows, so its length can be its number.
  const IntegerPtr number(ASN1_INTEGER_new());
  const auto add = [&](const std::string& serial) { return AddRevoked(list, serial, now.get()); };
  const bool is_signed =
      list != nullptr && now != nullptr && number != nullptr &&
      X509_CRL_set_version(list, X509_CRL_VERSION_2) == 1 &&
      X509_CRL_set_issuer_name(list, X509_get_subject_name(own_.leaf.get())) == 1 &&
      X509_CRL_set1_lastUpdate(list, now.get()) == 1 &&
      X509_CRL_set1_nextUpdate(list, X509_get0_notAfter(own_.leaf.get())) == 1 &&
      ASN1_INTEGER_set_uint64(number.get(), serials.size()) == 1 &&
      X509_CRL_add1_ext_i2d(list, NID_crl_number, number.get(), 0, 0) == 1 &&
      std::ranges::all_of(serials, add) && X509_CRL_sign(list, own_.key.get(), EVP_sha256()) > 0;
  if (!is_signed) return OpensslFailed("sign a revocation list");
  return PemText([&](BIO* out) { return PEM_write_bio_X509_CRL(out, list); });
}

bool CertificateAuthority::HasSignedList(const std::string& pem) const {
  const net::BioPtr in(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())));
  const net::CrlPtr list(PEM_read_bio_X509_CRL(in.get(), nullptr, nullptr, nullptr));
  const bool is_signed = list != nullptr && X509_CRL_verify(list.get(), own_.key.get()) == 1;
  ERR_clear_error();
  return is_signed;
}

}  // namespace etcdd::utl::init
