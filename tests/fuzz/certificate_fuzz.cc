// Certificates, the rules that they set for each other, and the files that hold them and their
// keys.

#include <openssl/err.h>

#include <algorithm>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/base/abseil.h"
#include "server/base/check.h"
#include "server/base/text/pem.h"
#include "server/net/tls/certificate.h"
#include "server/net/tls/certificate_chain.h"
#include "server/net/tls/certificate_names.h"
#include "server/net/tls/name_constraints.h"
#include "server/net/tls/policies.h"
#include "server/net/tls/tls_files.h"
#include "tests/fuzz/driver.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::net {
namespace {

// Within the time of the corpus's certificates.
constexpr absl::Time kJudgedAt = absl::FromUnixSeconds(2'000'000'000);

// Null: OpenSSL cannot read it.
X509Ptr ReadByOpenssl(std::string_view der) {
  const auto* bytes = reinterpret_cast<const unsigned char*>(der.data());
  X509Ptr certificate(d2i_X509(nullptr, &bytes, static_cast<long>(der.size())));
  ERR_clear_error();
  return certificate;
}

// A certificate is one for its own addresses. OpenSSL finds the same serial number in it, and takes
// the signature that we take.
bool FuzzCertificate(std::string_view input) {
  const auto parsed = ParseCertificate(Abseil(input));
  ETCDD_CHECK(parsed.ok() || absl::IsInvalidArgument(parsed.status()));
  if (!parsed.ok()) return false;
  const Certificate& ours = **parsed;
  for (const std::string& address : IpAddresses(ours)) {
    ETCDD_CHECK(HostFault(ours, address).empty());
  }
  HostFault(ours, "a.example");
  const bool self_signed = SignatureFault(ours.signature_algorithm, ours.signed_part,
                                          ours.signature, ours.key) == nullptr;
  const X509Ptr theirs = ReadByOpenssl(input);
  if (theirs == nullptr) return true;
  const ASN1_INTEGER* const serial = X509_get0_serialNumber(theirs.get());
  const absl::string_view digits(reinterpret_cast<const char*>(ASN1_STRING_get0_data(serial)),
                                 static_cast<size_t>(ASN1_STRING_length(serial)));
  ETCDD_CHECK(digits == ours.serial || (ours.serial.empty() && digits == std::string(1, '\0')));
  ETCDD_CHECK(!self_signed || X509_verify(theirs.get(), ours.key.usable.get()) == 1);
  return true;
}

bool ChainCounts(const std::vector<CertificatePtr>& shown, X509* trusted) {
  const std::unique_ptr<X509_STORE, OpensslFree<X509_STORE_free>> store(X509_STORE_new());
  const std::unique_ptr<X509_STORE_CTX, OpensslFree<X509_STORE_CTX_free>> context(
      X509_STORE_CTX_new());
  if (trusted != nullptr) X509_STORE_add_cert(store.get(), trusted);
  ETCDD_CHECK(X509_STORE_CTX_init(context.get(), store.get(), nullptr, nullptr) == 1);
  return !ChainFault(shown, context.get(), CertificateUse::kClient, kJudgedAt).any();
}

// The trusted certificate, the leaf, and those that came with it. Nothing counts without trust, and
// the order of the intermediates decides nothing.
bool FuzzChain(std::string_view input) {
  constexpr size_t kShownMax = 4;  // few enough that the search tries all ways
  const testing::Parts parts(input);
  std::vector<CertificatePtr> shown;
  for (size_t i = 1; i < parts.size() && shown.size() < kShownMax; ++i) {
    auto parsed = ParseCertificate(Abseil(parts[i]));
    if (parsed.ok()) shown.push_back(*std::move(parsed));
  }
  if (shown.empty()) return false;
  ETCDD_CHECK(!ChainCounts(shown, nullptr));
  const X509Ptr trusted = ReadByOpenssl(parts[0]);
  const bool counts = ChainCounts(shown, trusted.get());
  std::reverse(shown.begin() + 1, shown.end());
  ETCDD_CHECK(shown.size() <= 2 || ChainCounts(shown, trusted.get()) == counts);
  return counts;
}

// The extensions of a chain, from the leaf upwards, with no signature in the way. A chain that its
// constraints allow stays allowed when an authority drops its own.
bool FuzzNameConstraints(std::string_view input) {
  const testing::Parts parts(input);
  std::vector<std::unique_ptr<Certificate>> owned;
  std::vector<const Certificate*> chain;
  for (size_t i = 0; i < parts.size(); ++i) {
    auto certificate = std::make_unique<Certificate>("");
    if (ParseExtensions(DerReader(Abseil(parts[i])), &certificate->extensions) != nullptr) {
      return false;
    }
    certificate->subject = i % 3 == 2 ? "issuer" : "subject";  // each third issued itself
    certificate->issuer = "issuer";
    chain.push_back(owned.emplace_back(std::move(certificate)).get());
  }
  for (const std::string& name : chain.back()->extensions.alt_names.dns) {
    HostFault(*chain.front(), name);
  }
  PoliciesStand(chain);
  if (!ConstraintFault(chain).empty()) return false;
  const bool constrained = chain.back()->extensions.name_constraints.has_value();
  for (const auto& certificate : owned) {
    certificate->extensions.name_constraints.reset();
    ETCDD_CHECK(ConstraintFault(chain).empty());
  }
  return constrained;
}

// Blocks that are written again read the same. The readers of TLS files take them or refuse.
bool FuzzPem(std::string_view input) {
  const std::vector<base::PemBlock> blocks = base::DecodePem(input);
  for (const base::PemBlock& block : blocks) {
    const auto again = base::DecodePem(absl::StrCat("-----BEGIN ", block.label, "-----\n",
                                                    absl::Base64Escape(block.bytes), "\n-----END ",
                                                    block.label, "-----\n"));
    ETCDD_CHECK(again.size() == 1);
    ETCDD_CHECK(again[0].label == block.label && again[0].bytes == block.bytes);
  }
  const std::string path = "/file.pem";
  testing::FaultFileSystem fs;
  ETCDD_CHECK((*fs.Open(path, base::OpenMode::kCreate))->WriteAt(0, input).ok());
  LoadAuthorities(fs, path).IgnoreError();
  LoadRevokedSerials(fs, path).IgnoreError();
  return LoadCertificateAndKey(fs, path, path).ok();
}

const testing::Target kCertificateTarget("certificate", FuzzCertificate);
const testing::Target kChainTarget("certificate_chain", FuzzChain);
const testing::Target kNameConstraintsTarget("name_constraints", FuzzNameConstraints);
const testing::Target kPemTarget("pem", FuzzPem);

}  // namespace
}  // namespace etcdd::net
