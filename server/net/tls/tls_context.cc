#include "server/net/tls/tls_context.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/crypto/host_configuration.h"
#include "server/net/tls/certificate.h"
#include "server/net/tls/derived_certificates.h"
#include "server/net/tls/tls_verify.h"
#include "server/os/detached.h"

namespace etcdd::net {
namespace {

// Go's, by preference, without those of SHA-1.
constexpr char kSignatureSchemes[] =
    "rsa_pss_rsae_sha256:ecdsa_secp256r1_sha256:ed25519:rsa_pss_rsae_sha384:rsa_pss_rsae_sha512:"
    "rsa_pkcs1_sha256:rsa_pkcs1_sha384:rsa_pkcs1_sha512:ecdsa_secp384r1_sha384:"
    "ecdsa_secp521r1_sha512";

// Go's, by preference.
constexpr char kTls13Suites[] =
    "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";

// Key exchanges, in the syntax of SSL_CTX_set1_groups_list. As in Go, a server takes a post-quantum
// hybrid (before the slash) if the client supports one, even if that costs a round trip. Within
// each half it prefers a group for which the client has sent a key share. A client sends the shares
// marked "*". "?" skips a group that the host's providers lack. OpenSSL's default list has only the
// first hybrid, and lacks the last three groups.
constexpr char kGroups[] =
    "?*X25519MLKEM768:?SecP256r1MLKEM768:?SecP384r1MLKEM1024/"
    "?*X25519:?secp256r1:?X448:?secp521r1:?secp384r1:"
    "?ffdhe2048:?ffdhe3072:?ffdhe4096:?ffdhe6144:?ffdhe8192";

// A certificate expires soon in this last part of its life. Tools for renewal act earlier.
constexpr int kExpiryWarningPart = 10;
constexpr absl::Duration kExpiryWarningMax = absl::Hours(30 * 24);

constexpr absl::Duration kCrlPollInterval = absl::Seconds(1);

absl::Status OpensslFailure(const char* what) {
  return absl::InvalidArgumentError(absl::StrCat("tls: ", what, ": ", TakeOpensslError()));
}

RevokedSerials AuthorityIds(const std::vector<X509Ptr>& authorities) {
  RevokedSerials ids;
  for (const X509Ptr& each : authorities) {
    const auto parsed = ParseCertificate(each.get());
    if (parsed.ok()) ids.insert(AuthorityId(std::string((*parsed)->raw_key)));
  }
  return ids;
}

// ALPN's form of a list: each name behind its length.
std::string AlpnWire(const std::vector<std::string>& protocols) {
  std::string wire;
  for (const std::string& name : protocols) {
    ETCDD_CHECK(!name.empty() && name.size() < 256);
    wire.push_back(static_cast<char>(name.size()));
    wire.append(name);
  }
  return wire;
}

// Takes the first of our protocols that the client offers.
int ChooseProtocol(SSL*, const unsigned char** chosen, unsigned char* chosen_size,
                   const unsigned char* offered, unsigned offered_size, void* our_protocols) {
  const auto& ours = *static_cast<const std::string*>(our_protocols);
  const int outcome =
      SSL_select_next_proto(const_cast<unsigned char**>(chosen), chosen_size,
                            reinterpret_cast<const unsigned char*>(ours.data()),
                            static_cast<unsigned>(ours.size()), offered, offered_size);
  return outcome == OPENSSL_NPN_NEGOTIATED ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_ALERT_FATAL;
}

}  // namespace

// One reading at a time works on it.
class TlsContext::Files {
 public:
  Files(TlsConfig config, Role role);

  absl::Status Open(base::FileSystem& fs);
  // Re-reads what has changed, and what failed last time; blocks.
  void Refresh();
  // Whether a file that can end connections has changed, or failed last time; blocks.
  bool AreRevocationsStale();
  bool follows_cas() const { return FollowsTrustedCas(config_, role_ == Role::kClient); }
  // Does not wait for a reading.
  std::shared_ptr<const TlsState> state() {
    const absl::MutexLock lock(&state_mu_);
    return state_;
  }
  // Likewise.
  void Report(absl::Time now, base::Conditions* out);

 private:
  // Of a certificate in `path`.
  struct Validity {
    std::string path;
    absl::Time begin;
    absl::Time end;
  };

  // The name of a file, and what it looked like when it was last seen.
  struct Watched {
    std::string path;
    FileStamp stamp{};
  };

  // True when a file differs from what was seen last.
  bool AnyChange();
  absl::Status DeriveFromSecrets();
  absl::Status ReadKey(base::FileSystem& fs);
  absl::Status ReadCa(base::FileSystem& fs);
  absl::Status ReadCrl(base::FileSystem& fs);
  void EndRevokedConnections();
  // Makes a new state of what was read.
  absl::Status Build(base::FileSystem& fs);
  std::vector<Validity> Validities() const;
  absl::Status UseKey(SSL_CTX* context) const;
  absl::Status UseCa(base::FileSystem& fs, SSL_CTX* context);
  absl::Status UseVersions(SSL_CTX* context) const;
  void LogKeyError(const absl::Status& status) const;

  const TlsConfig config_;
  const Role role_;
  const std::shared_ptr<RevocableConnections> connections_ =
      std::make_shared<RevocableConnections>();
  std::string ciphers_;  // OpenSSL's names
  std::string alpn_;     // in wire form, by preference

  absl::Mutex reading_mu_;  // held through a Refresh
  Watched cert_;
  Watched key_;
  Watched ca_;
  Watched crl_;
  // The last outcome of each step of Refresh.
  absl::Status key_status_;
  absl::Status ca_status_;
  absl::Status crl_status_;
  absl::Status build_status_;
  CertificateAndKey own_;
  std::vector<X509Ptr> authorities_;
  std::shared_ptr<const RevokedSerials> revoked_;
  RevokedSerials former_authorities_;  // the AuthorityId of each CA that has left the file

  absl::Mutex state_mu_;
  std::shared_ptr<const TlsState> state_ ABSL_GUARDED_BY(state_mu_);
  std::vector<Validity> validities_ ABSL_GUARDED_BY(state_mu_);  // of that state
  absl::Status failure_ ABSL_GUARDED_BY(state_mu_);              // of the last Refresh
};

TlsContext::Files::Files(TlsConfig config, Role role)
    : config_(std::move(config)), role_(role), alpn_(AlpnWire(config_.alpn_protocols)) {
  const bool own_client_cert = role == Role::kClient && !config_.client_cert_file.empty();
  cert_.path = own_client_cert ? config_.client_cert_file : config_.cert_file;
  key_.path = own_client_cert ? config_.client_key_file : config_.key_file;
  ca_.path = config_.trusted_ca_file;
  crl_.path = config_.crl_file;
}

absl::Status TlsContext::Files::Open(base::FileSystem& fs) {
  ETCDD_RETURN_IF_ERROR(CheckTlsConfig(config_, role_ == Role::kServer));
  ETCDD_ASSIGN_OR_RETURN(CipherSuites suites, ChooseCipherSuites(config_.cipher_suites));
  ciphers_ = std::move(suites.openssl);
  if (role_ == Role::kServer && !suites.missing.empty()) {
    ETCDD_LOG(kWarn, "ignoring cipher suites that are not supported any more",
              {{"cipher-suites", suites.missing}});
  }
  if (!config_.secrets.empty()) ETCDD_RETURN_IF_ERROR(DeriveFromSecrets());
  AnyChange();  // Looked at before they are read: a change in between is found later.
  ETCDD_RETURN_IF_ERROR(ReadKey(fs));
  ETCDD_RETURN_IF_ERROR(ReadCa(fs));
  ETCDD_RETURN_IF_ERROR(ReadCrl(fs));
  return Build(fs);
}

bool TlsContext::Files::AnyChange() {
  bool any = false;
  for (Watched* file : {&cert_, &key_, &ca_, &crl_}) {
    if (file->path.empty()) continue;
    const FileStamp now = StampOf(file->path);
    any |= std::exchange(file->stamp, now) != now;
  }
  return any;
}

bool TlsContext::Files::AreRevocationsStale() {
  const absl::MutexLock lock(&reading_mu_);
  if (follows_cas() && (!ca_status_.ok() || StampOf(ca_.path) != ca_.stamp)) return true;
  return !crl_.path.empty() && (!crl_status_.ok() || StampOf(crl_.path) != crl_.stamp);
}

void TlsContext::Files::Refresh() {
  const absl::MutexLock lock(&reading_mu_);
  const bool changed = AnyChange();
  bool rebuild = false;
  // Runs a step that is due or has failed. True if it fails and the log does not say so yet.
  const auto fails_anew = [&](auto step, bool due, absl::Status* last) {
    if (!due && last->ok()) return false;
    const absl::Status before = std::exchange(*last, (this->*step)(*base::NewPosixFileSystem()));
    rebuild |= last->ok();
    return !last->ok() && (due || *last != before);
  };
  // Each by itself: a bad certificate must not keep a new CRL out.
  if (fails_anew(&Files::ReadKey, changed, &key_status_)) LogKeyError(key_status_);
  if (fails_anew(&Files::ReadCa, changed, &ca_status_)) {
    ETCDD_LOG(kError, "failed to load trusted CA file; the one read before stays in force",
              {{"trusted-ca-file", ca_.path}, base::LogField(ca_status_)});
  }
  if (fails_anew(&Files::ReadCrl, changed, &crl_status_)) {
    ETCDD_LOG(kError, "failed to load CRL file; the one read before stays in force",
              {{"crl-file", crl_.path}, base::LogField(crl_status_)});
  }
  if (fails_anew(&Files::Build, rebuild, &build_status_)) LogKeyError(build_status_);
  const absl::MutexLock state_lock(&state_mu_);
  failure_ = key_status_;
  for (const absl::Status& each : {ca_status_, crl_status_, build_status_}) failure_.Update(each);
}

// Each certificate that is shown, and its issuer. A bundle may hold past and future authorities
// too, so without the issuer it counts as valid while any of them is.
std::vector<TlsContext::Files::Validity> TlsContext::Files::Validities() const {
  std::vector<Validity> all;
  const auto add = [&all](const std::string& path, const X509Ptr& certificate) {
    const auto parsed = ParseCertificate(certificate.get());
    if (parsed.ok()) all.push_back({path, (*parsed)->not_before, (*parsed)->not_after});
  };
  X509* const top = (own_.intermediates.empty() ? own_.leaf : own_.intermediates.back()).get();
  const auto is_issuer = [top](const X509Ptr& authority) {
    return top != nullptr && X509_check_issued(authority.get(), top) == X509_V_OK;
  };
  const bool has_issuer = std::ranges::any_of(authorities_, is_issuer);
  for (const X509Ptr& each : authorities_) {
    if (!has_issuer || is_issuer(each)) add(ca_.path, each);
  }
  if (!all.empty()) {
    all = {{ca_.path, std::ranges::min(all, {}, &Validity::begin).begin,
            std::ranges::max(all, {}, &Validity::end).end}};
  }
  if (own_.leaf != nullptr) add(cert_.path, own_.leaf);
  for (const X509Ptr& each : own_.intermediates) add(cert_.path, each);
  return all;
}

void TlsContext::Files::Report(absl::Time now, base::Conditions* out) {
  using enum base::ConditionKind;
  const absl::MutexLock lock(&state_mu_);
  if (!failure_.ok()) out->push_back({kCertificateUnreadable, std::string(failure_.message())});
  for (const auto& [path, begin, end] : validities_) {
    const auto tell = [&file = path](const char* what, absl::Time time) {
      return file + what + absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", time, absl::UTCTimeZone());
    };
    if (now < begin) {
      out->push_back({kCertificateExpired, tell(" is valid from ", begin)});
    } else if (end - now < std::min(kExpiryWarningMax, (end - begin) / kExpiryWarningPart)) {
      out->push_back({now > end ? kCertificateExpired : kCertificateExpiresSoon,
                      tell(" is valid until ", end)});
    }
  }
}

// etcd's two texts: "peer" for what is shown when accepting, "client" when dialing.
void TlsContext::Files::LogKeyError(const absl::Status& status) const {
  const bool server = role_ == Role::kServer;
  const char* const absent =
      server ? "failed to find peer cert files" : "failed to find client cert files";
  const char* const bad =
      server ? "failed to create peer certificate" : "failed to create client certificate";
  ETCDD_LOG(kWarn, absl::IsNotFound(status) ? absent : bad,
            {{"cert-file", cert_.path}, {"key-file", key_.path}, base::LogField(status)});
}

absl::Status TlsContext::Files::DeriveFromSecrets() {
  if (config_.max_version == TlsVersion::k12 && ciphers_.find("ECDSA") == std::string::npos) {
    return absl::InvalidArgumentError(
        "--peer-tls-secret-file needs TLS 1.3, or an ECDSA suite in --cipher-suites");
  }
  ETCDD_ASSIGN_OR_RETURN(DerivedCertificates derived, DeriveCertificates(config_.secrets));
  own_ = std::move(derived.own);
  authorities_ = std::move(derived.authorities);
  return absl::OkStatus();
}

absl::Status TlsContext::Files::ReadKey(base::FileSystem& fs) {
  if (cert_.path.empty()) return absl::OkStatus();
  ETCDD_ASSIGN_OR_RETURN(own_, LoadCertificateAndKey(fs, cert_.path, key_.path));
  return absl::OkStatus();
}

absl::Status TlsContext::Files::ReadCa(base::FileSystem& fs) {
  if (ca_.path.empty()) return absl::OkStatus();
  ETCDD_ASSIGN_OR_RETURN(std::vector<X509Ptr> loaded, LoadAuthorities(fs, ca_.path));
  if (follows_cas()) {
    former_authorities_.merge(AuthorityIds(authorities_));
    for (const std::string& id : AuthorityIds(loaded)) former_authorities_.erase(id);
    EndRevokedConnections();
  }
  authorities_ = std::move(loaded);
  return absl::OkStatus();
}

absl::Status TlsContext::Files::ReadCrl(base::FileSystem& fs) {
  if (crl_.path.empty()) return absl::OkStatus();
  ETCDD_ASSIGN_OR_RETURN(RevokedSerials serials, LoadRevokedSerials(fs, crl_.path));
  revoked_ = std::make_shared<const RevokedSerials>(std::move(serials));
  EndRevokedConnections();
  return absl::OkStatus();
}

void TlsContext::Files::EndRevokedConnections() {
  if (revoked_ != nullptr && former_authorities_.empty()) {  // spares the copy of a long list
    return connections_->Revoke(revoked_, crl_.path);
  }
  auto all = std::make_shared<RevokedSerials>(former_authorities_);
  if (revoked_ != nullptr) all->insert(revoked_->begin(), revoked_->end());
  connections_->Revoke(all, crl_.path);
}

absl::Status TlsContext::Files::Build(base::FileSystem& fs) {
  const bool server = role_ == Role::kServer;
  const SSL_METHOD* const method = server ? TLS_server_method() : TLS_client_method();
  SslContextPtr context(crypto::LoadHostConfiguration() ? SSL_CTX_new(method) : nullptr);
  if (context == nullptr) {
    return absl::InvalidArgumentError(absl::StrCat(
        OpensslFailure("cannot make a context").message(),
        ". Correct the host's openssl.cnf, or set OPENSSL_CONF=/dev/null to ignore it"));
  }
  SSL_CTX* const raw = context.get();
  // The host may choose other groups. The settings further down override the host's.
  if (SSL_CTX_set1_groups_list(raw, kGroups) != 1 || !crypto::ApplyHostConfiguration(raw, server)) {
    return OpensslFailure("cannot set the key exchange groups");
  }
  // What counts is said here and in certificate_chain.h: certificates signed with SHA-1 may be
  // shown, as in Go, and the other side decides.
  SSL_CTX_set_security_level(raw, 0);
  if (SSL_CTX_set1_sigalgs_list(raw, kSignatureSchemes) != 1) {
    return OpensslFailure("cannot set the signature schemes");
  }
  ETCDD_RETURN_IF_ERROR(UseVersions(raw));
  SSL_CTX_set_options(raw, SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET |
                               SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
  // tls_verify.cc reads only plain Certificate messages.
  SSL_CTX_set_options(raw,
                      SSL_OP_NO_TX_CERTIFICATE_COMPRESSION | SSL_OP_NO_RX_CERTIFICATE_COMPRESSION);
  // A client may half-close without close_notify. HTTP itself detects a truncated request.
  if (role_ == Role::kServer) SSL_CTX_set_options(raw, SSL_OP_IGNORE_UNEXPECTED_EOF);
  SSL_CTX_set_session_cache_mode(raw, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_num_tickets(raw, 0);
  // Idle connections keep no buffers; busy ones read several records with one system call.
  SSL_CTX_set_mode(raw, SSL_MODE_RELEASE_BUFFERS);
  SSL_CTX_set_read_ahead(raw, 1);
  ETCDD_RETURN_IF_ERROR(UseKey(raw));
  const bool verifies = server ? config_.RequiresClientCert() : !config_.skip_server_verification;
  if (verifies) ETCDD_RETURN_IF_ERROR(UseCa(fs, raw));
  SSL_CTX_set_cert_verify_callback(raw, VerifyCertificate, nullptr);
  if (server) {
    const int require = SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
    SSL_CTX_set_verify(raw, verifies ? require : SSL_VERIFY_NONE, nullptr);
    if (!alpn_.empty()) {
      SSL_CTX_set_alpn_select_cb(raw, ChooseProtocol, &alpn_);
    }
  } else {
    SSL_CTX_set_verify(raw, verifies ? SSL_VERIFY_PEER : SSL_VERIFY_NONE, nullptr);
    if (!alpn_.empty() &&
        SSL_CTX_set_alpn_protos(raw, reinterpret_cast<const unsigned char*>(alpn_.data()),
                                static_cast<unsigned>(alpn_.size())) != 0) {
      return OpensslFailure("cannot offer protocols");
    }
  }
  auto state = std::make_shared<TlsState>();
  state->context = std::move(context);
  state->revoked = revoked_;
  state->connections = connections_;
  std::vector<Validity> validities = Validities();
  const absl::MutexLock lock(&state_mu_);
  validities_ = std::move(validities);
  state_ = std::move(state);
  return absl::OkStatus();
}

absl::Status TlsContext::Files::UseVersions(SSL_CTX* context) const {
  int min = static_cast<int>(config_.min_version);
  if (min == 0) min = TLS1_2_VERSION;
  // All chosen suites are TLS 1.3's: nothing is left for 1.2.
  if (ciphers_.empty()) min = TLS1_3_VERSION;
  if (SSL_CTX_set_min_proto_version(context, min) != 1 ||
      SSL_CTX_set_max_proto_version(context, static_cast<int>(config_.max_version)) != 1) {
    return OpensslFailure("cannot set the versions");
  }
  if (SSL_CTX_set_ciphersuites(context, kTls13Suites) != 1 ||
      (!ciphers_.empty() && SSL_CTX_set_cipher_list(context, ciphers_.c_str()) != 1)) {
    return OpensslFailure("cannot set the cipher suites");
  }
  return absl::OkStatus();
}

absl::Status TlsContext::Files::UseKey(SSL_CTX* context) const {
  if (own_.leaf == nullptr) return absl::OkStatus();
  if (SSL_CTX_use_certificate(context, own_.leaf.get()) != 1 ||
      SSL_CTX_use_PrivateKey(context, own_.key.get()) != 1) {
    return OpensslFailure("cannot use the certificate");
  }
  for (const X509Ptr& each : own_.intermediates) {
    if (SSL_CTX_add1_chain_cert(context, each.get()) != 1) {
      return OpensslFailure("cannot use the intermediate certificates");
    }
  }
  return absl::OkStatus();
}

absl::Status TlsContext::Files::UseCa(base::FileSystem& fs, SSL_CTX* context) {
  X509_STORE* const store = SSL_CTX_get_cert_store(context);
  if (ca_.path.empty() && config_.secrets.empty()) {
    // The system's CAs are read once, as in Go. Files that cannot be read are skipped, so a
    // reload could end up with none.
    if (const auto before = state()) {
      SSL_CTX_set1_cert_store(context, SSL_CTX_get_cert_store(before->context.get()));
      return absl::OkStatus();
    }
    LoadSystemAuthorities(fs, store);
    return absl::OkStatus();
  }
  for (const X509Ptr& each : authorities_) {
    if (X509_STORE_add_cert(store, each.get()) != 1) return OpensslFailure("cannot use the CA");
    if (role_ == Role::kServer && SSL_CTX_add_client_CA(context, each.get()) != 1) {
      return OpensslFailure("cannot name the CA");
    }
  }
  return absl::OkStatus();
}

TlsContext::TlsContext(TlsConfig config, Role role)
    : config_(std::move(config)),
      files_(std::make_shared<Files>(config_, role)),
      reading_([files = files_] { files->Refresh(); }) {}

TlsContext::~TlsContext() { destroyed_->Notify(); }

absl::Status TlsContext::Open(base::FileSystem& fs) {
  ETCDD_RETURN_IF_ERROR(files_->Open(fs));
  if (config_.crl_file.empty() && !files_->follows_cas()) return absl::OkStatus();
  return os::RunDetached([weak = std::weak_ptr<Files>(files_), destroyed = destroyed_] {
    while (!destroyed->WaitForNotificationWithTimeout(kCrlPollInterval)) {
      const std::shared_ptr<Files> files = weak.lock();
      if (files != nullptr && files->AreRevocationsStale()) files->Refresh();
    }
  });
}

std::shared_ptr<const TlsState> TlsContext::Current() {
  files_->Refresh();
  return files_->state();
}

std::shared_ptr<void> TlsContext::AwaitCurrent(base::Strand* loop, StateDone done) {
  return reading_.Await(loop, [this, done = std::move(done)]() mutable { done(files_->state()); });
}

void TlsContext::Report(absl::Time now, base::Conditions* out) {
  const size_t before = out->size();
  files_->Report(now, out);
  if (out->size() > before) reading_.Start();  // the file may have been replaced
}

uint64_t TlsContext::TimesToLog(std::string_view caller_and_reason, absl::Duration now) {
  const absl::MutexLock lock(&refusals_mu_);
  return refusals_.Note(caller_and_reason, now);
}

absl::StatusOr<std::unique_ptr<TlsServerContext>> TlsServerContext::Create(base::FileSystem* fs,
                                                                           TlsConfig config) {
  std::unique_ptr<TlsServerContext> context(new TlsServerContext(std::move(config), Role::kServer));
  ETCDD_RETURN_IF_ERROR(context->Open(*fs));
  return context;
}

absl::StatusOr<std::unique_ptr<TlsClientContext>> TlsClientContext::Create(base::FileSystem* fs,
                                                                           TlsConfig config) {
  std::unique_ptr<TlsClientContext> context(new TlsClientContext(std::move(config), Role::kClient));
  ETCDD_RETURN_IF_ERROR(context->Open(*fs));
  return context;
}

}  // namespace etcdd::net
