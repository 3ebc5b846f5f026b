#include "server/net/tls/certificate_chain.h"

#include <openssl/err.h>

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "server/net/limits.h"
#include "server/net/tls/name_constraints.h"
#include "server/net/tls/policies.h"

namespace etcdd::net {
namespace {

void FreeCertificates(STACK_OF(X509) * all) { sk_X509_pop_free(all, X509_free); }

// The trusted certificates that Go can read, of a subject that OpenSSL takes for `name`.
std::vector<CertificatePtr> LookUpTrusted(X509_STORE_CTX* store, absl::string_view name) {
  const auto* bytes = reinterpret_cast<const unsigned char*>(name.data());
  const std::unique_ptr<X509_NAME, OpensslFree<X509_NAME_free>> subject(
      d2i_X509_NAME(nullptr, &bytes, static_cast<long>(name.size())));
  const std::unique_ptr<STACK_OF(X509), OpensslFree<FreeCertificates>> found(
      subject == nullptr ? nullptr : X509_STORE_CTX_get1_certs(store, subject.get()));
  ERR_clear_error();
  std::vector<CertificatePtr> trusted;
  for (int i = 0; i < sk_X509_num(found.get()); ++i) {
    absl::StatusOr<CertificatePtr> parsed = ParseCertificate(sk_X509_value(found.get(), i));
    if (parsed.ok()) trusted.push_back(*std::move(parsed));
  }
  return trusted;
}

// Those of `pool` that have the name of `child`'s issuer, each once, the likeliest signers first.
std::vector<const Certificate*> PossibleSigners(const Certificate& child,
                                                const std::vector<CertificatePtr>& pool,
                                                size_t first) {
  std::vector<const Certificate*> signers;
  std::set<absl::string_view> seen;
  for (size_t i = first; i < pool.size(); ++i) {
    if (pool[i]->subject == child.issuer && seen.insert(pool[i]->der).second) {
      signers.push_back(pool[i].get());
    }
  }
  const auto doubt = [wanted = child.extensions.authority_key_id](const Certificate* signer) {
    const absl::string_view id = signer->extensions.subject_key_id;
    return id == wanted ? 0 : id.empty() || wanted.empty() ? 1 : 2;
  };
  std::stable_sort(signers.begin(), signers.end(),
                   [&doubt](const auto* a, const auto* b) { return doubt(a) < doubt(b); });
  return signers;
}

// The search for a chain: from the leaf upwards, all ways there are, until one stands.
class ChainSearch {
 public:
  ChainSearch(const std::vector<CertificatePtr>& shown, X509_STORE_CTX* store, CertificateUse use,
              absl::Time now)
      : shown_(shown), store_(store), use_(use), now_(now), chain_{shown.front().get()} {}

  CertificateFault Run() {
    const Certificate& leaf = *chain_.front();
    if (CertificateFault fault = OwnFault(leaf); fault.any()) return fault;
    for (const CertificatePtr& each : Trusted(leaf.subject)) {
      if (each->der != leaf.der) continue;
      trusted_key_ = leaf.raw_key;
      return WholeFault();
    }
    if (Extend()) return {};
    if (refusal_.any()) return refusal_;
    return {X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY,
            absl::StrCat("x509: certificate signed by unknown authority", hint_)};
  }

  // Requires: Run has found no fault.
  absl::string_view trusted_key() const { return trusted_key_; }

 private:
  const std::vector<CertificatePtr>& Trusted(absl::string_view subject) {
    const auto [found, is_new] = trusted_.try_emplace(subject);
    if (is_new) found->second = LookUpTrusted(store_, subject);
    return found->second;
  }

  // Looks for a signer of the chain's end, and of that one in turn.
  bool Extend() {
    const Certificate& child = *chain_.back();
    for (const Certificate* signer : PossibleSigners(child, Trusted(child.issuer), 0)) {
      if (TryBelow(*signer, true)) return true;
    }
    for (const Certificate* signer : PossibleSigners(child, shown_, 1)) {
      if (TryBelow(*signer, false)) return true;
    }
    return false;
  }

  bool TryBelow(const Certificate& signer, bool trusted) {
    if (++tried_ > kSignersTriedMax || InChain(signer)) return false;
    if (const std::string fault = SignerFault(signer, trusted); !fault.empty()) {
      if (hint_.empty()) {
        hint_ = absl::StrCat(" (possibly because of \"", fault,
                             "\" while trying to verify candidate authority certificate \"",
                             signer.common_name, "\")");
      }
      return false;
    }
    chain_.push_back(&signer);
    const bool stands = trusted ? ChainStands() : Extend();
    chain_.pop_back();
    return stands;
  }

  // What is wrong with a certificate wherever in the chain it is.
  CertificateFault OwnFault(const Certificate& certificate) const {
    if (certificate.extensions.unhandled_critical) {
      return {X509_V_ERR_UNHANDLED_CRITICAL_EXTENSION, "x509: unhandled critical extension"};
    }
    if (now_ < certificate.not_before || now_ > certificate.not_after) {
      return {X509_V_ERR_CERT_HAS_EXPIRED, "x509: certificate has expired or is not yet valid"};
    }
    return {};
  }

  std::string SignerFault(const Certificate& signer, bool trusted) const {
    const std::optional<BasicConstraints>& basic = signer.extensions.basic_constraints;
    const bool is_authority = basic.has_value() ? basic->is_authority : signer.version < 3;
    if (!is_authority || !signer.extensions.key_may_sign_certificates) {
      return "x509: invalid signature: parent certificate cannot sign this kind of certificate";
    }
    const Certificate& child = *chain_.back();
    if (const char* fault = SignatureFault(child.signature_algorithm, child.signed_part,
                                           child.signature, signer.key)) {
      return absl::StrCat("x509: ", fault);
    }
    if (CertificateFault fault = OwnFault(signer); fault.any()) return fault.text;
    if (!basic.has_value()) {
      return trusted ? "" : "x509: certificate is not authorized to sign other certificates";
    }
    if (chain_.size() - 1 > basic->intermediates_max.value_or(UINT64_MAX)) {
      return "x509: too many intermediates for path length constraint";
    }
    return {};
  }

  // Authorities that have signed each other would go round in circles.
  bool InChain(const Certificate& signer) const {
    const absl::string_view names = signer.extensions.raw_alt_names;
    for (const Certificate* each : chain_) {
      if (each->subject != signer.subject || each->raw_key != signer.raw_key) continue;
      if (each->extensions.raw_alt_names == names) return true;
      // Go looks no further if just one of the two has a SAN.
      if (each->extensions.raw_alt_names.empty() || names.empty()) return false;
    }
    return false;
  }

  bool ChainStands() {
    CertificateFault fault = WholeFault();
    trusted_key_ = chain_.back()->raw_key;
    if (!fault.any()) return true;
    if (!refusal_.any()) refusal_ = std::move(fault);
    return false;
  }

  CertificateFault WholeFault() const {
    for (const Certificate* each : chain_) {
      const Extensions& says = each->extensions;
      if (!(use_ == CertificateUse::kClient ? says.for_clients : says.for_servers)) {
        return {X509_V_ERR_CERT_REJECTED, "x509: certificate specifies an incompatible key usage"};
      }
    }
    if (const std::string fault = ConstraintFault(chain_); !fault.empty()) {
      return {X509_V_ERR_CERT_REJECTED,
              absl::StrCat("x509: a root or intermediate certificate is not authorized to sign for "
                           "this name: ",
                           fault)};
    }
    if (PoliciesStand(chain_)) return {};
    return {X509_V_ERR_CERT_REJECTED, "x509: no valid chains built: invalid policies"};
  }

  const std::vector<CertificatePtr>& shown_;
  X509_STORE_CTX* const store_;
  const CertificateUse use_;
  const absl::Time now_;
  std::map<absl::string_view, std::vector<CertificatePtr>> trusted_;  // by the names asked for
  std::vector<const Certificate*> chain_;
  absl::string_view trusted_key_;
  int tried_ = 0;
  std::string hint_;          // why the first signer of the right name is none
  CertificateFault refusal_;  // what was wrong with the first chain that was whole
};

}  // namespace

CertificateFault ChainFault(const std::vector<CertificatePtr>& shown, X509_STORE_CTX* store,
                            CertificateUse use, absl::Time now, std::string* trusted_key) {
  ChainSearch search(shown, store, use, now);
  CertificateFault fault = search.Run();
  if (!fault.any() && trusted_key != nullptr) *trusted_key = std::string(search.trusted_key());
  return fault;
}

}  // namespace etcdd::net
