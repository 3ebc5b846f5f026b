#include "server/rpc/authorizer.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "proto/parse_request.h"
#include "proto/rpc.pb.h"
#include "server/apply/wire.h"
#include "server/base/api_error.h"
#include "server/base/log.h"
#include "server/base/retry_elsewhere.h"
#include "server/base/status_macros.h"
#include "server/concurrency/store_calls.h"
#include "server/rpc/caller.h"
#include "server/rpc/permissions.h"
#include "server/rpc/request.h"

namespace etcdd::rpc {
namespace {

constexpr std::string_view kBearer = "Bearer ";

// `etcdctl endpoint health` and the gRPC proxies read these keys, and take a denial as success.
bool IsHealthProbe(const Call& call, const absl::Status& status) {
  if (call.admission().route->method->keys != Keys::kRange || !absl::IsPermissionDenied(status)) {
    return false;
  }
  const auto range = apply::ParseRange(call.request());
  return range && range->range_end.empty() && (range->key == "health" || range->key == "a");
}

// The certificate of a gateway's request is not its caller's word on who he is.
bool TakesCertificate(const server::LocalMember& server, const CallContext& call) {
  return server.options().client_cert_auth && !call.metadata("grpcgateway-accept").has_value();
}

// AUTH-049. Patroni lists the members in this way before it logs in.
bool IsCertificateEnough(const server::LocalMember& server, const CallContext& call,
                         const Method& method) {
  return call.is_tls() && TakesCertificate(server, call) && TokenOf(call).empty() &&
         (method.name() == "MemberList" || method.name() == "Status");
}

bool IsUser(const auth::AuthStore& store, const auth::AuthInfo& who) {
  return store.PasswordStamp(who.username) != 0;
}

std::string NoteOnExemptMethods(const membership::ReplacedEtcd& replaced) {
  const bool is_assumed = replaced.source == membership::ReplacedEtcd::Source::kAssumed;
  return absl::StrCat(
      membership::MethodList(membership::MethodsWithoutLogin(replaced.release)),
      " need no login, as with ", is_assumed ? "old patches of " : "", "the replaced etcd ",
      membership::ShortText(replaced.release.level), ". ",
      "Patroni needs that at each of its starts. If no client does, end it with "
      "--allow-replaced-etcd-clients=false (docs/security.md, \"Requests without a login\").",
      is_assumed ? " The patch of that etcd is not known: state it with --replaced-etcd-release."
                 : "");
}

}  // namespace

std::string_view TokenOf(const CallContext& context) {
  auto token = context.metadata("token");
  if (!token.has_value()) token = context.metadata("authorization");
  if (!token.has_value()) return {};
  if (token->starts_with(kBearer)) token->remove_prefix(kBearer.size());
  return *token;
}

Authorizer::Authorizer(server::LocalMember* server) : server_(server), auth_(&server->auth()) {
  server->apply_loop().OnAuthChanged(lifetime_.Guard([this] {
    TellOpen(&OpenRequest::OnAuthChanged);
    RunAwaitingChange();
  }));
  server->serving().OnOutage(lifetime_.Guard([this] { TellOpen(&OpenRequest::OnOutage); }));
}

void Authorizer::TellOpen(void (OpenRequest::*event)()) {
  // A copy: a request that ends may start another.
  for (const auto& each : std::vector(open_)) {
    if (const auto request = each.lock()) ((*request).*event)();
  }
}

absl::StatusOr<auth::AuthInfo> Authorizer::Identify(CallContext& call) const {
  if (!auth_->enabled()) return auth::AuthInfo();
  const std::string_view token = TokenOf(call);
  if (!token.empty()) return auth_->Identify(token, &call.admission().login);
  const std::string_view name =
      TakesCertificate(*server_, call) ? call.certificate_common_name() : "";
  if (name.empty()) return auth::AuthInfo();
  return auth::AuthInfo{std::string(name), auth_->revision()};
}

absl::Status Authorizer::Record(CallContext& call, absl::StatusOr<auth::AuthInfo> who) const {
  if (!who.ok()) return who.status();
  Admission& admission = call.admission();
  admission.who = *std::move(who);
  server_->client_memory()->SetUser(call.memory_owner(), admission.who.username);
  if (admission.repeats == kRepeatsMax && admission.who.revision == auth_->revision() &&
      (IsRead(admission.effect) || TokenOf(call).empty())) {
    admission.who.revision = auth::kAnyRevision;
  }
  return absl::OkStatus();
}

absl::Status Authorizer::Check(CallContext& call, const Method& method,
                               std::string_view request) const {
  absl::StatusOr<auth::AuthInfo> who = Identify(call);
  absl::Status may;
  if (auth_->enabled()) may = CheckPermission(*server_, method, who, request);
  Record(call, std::move(who)).IgnoreError();  // `may` has it where it matters
  if (may.ok() || IsCertificateEnough(*server_, call, method)) return absl::OkStatus();
  if (!IsExempt(method)) return may;
  // A client whose login this member has yet to apply does not rely on the exemption.
  if (ReasonOfRefusal(may).has_value() && !IsTokenAhead(call)) {
    refusals_.OnExemption(FactsOf(call), method, server_->clock().Monotonic());
  }
  return absl::OkStatus();
}

const std::optional<membership::ReplacedEtcd>& Authorizer::LenientEtcd() const {
  const membership::Cluster& cluster = server_->cluster();
  if (read_record_ == cluster.replaced_etcd()) return lenient_etcd_;
  read_record_ = cluster.replaced_etcd();
  lenient_etcd_ = membership::KnownReplacedEtcd(cluster, server_->options().replaced_etcd);
  if (lenient_etcd_ && !membership::IsLenient(lenient_etcd_->release)) lenient_etcd_.reset();
  return lenient_etcd_;
}

bool Authorizer::HasEndedExemption() const {
  return !server_->options().allow_replaced_etcd_clients && LenientEtcd().has_value();
}

bool Authorizer::IsExempt(const Method& method) const {
  const auto has_it = [&method](absl::Span<const std::string_view> names) {
    return std::ranges::find(names, method.name()) != names.end();
  };
  if (server_->options().allow_etcd34_clients && has_it(membership::MethodsOfEtcd34Clients())) {
    return true;
  }
  const std::optional<membership::ReplacedEtcd>& replaced = LenientEtcd();
  return replaced.has_value() && server_->options().allow_replaced_etcd_clients &&
         has_it(membership::MethodsWithoutLogin(replaced->release));
}

void Authorizer::CountLogin(const CallContext& call) const {
  if (!IsUser(*auth_, call.admission().who)) return;
  refusals_.OnLogin(FactsOf(call), {TokenOf(call), call.admission().who.revision},
                    server_->clock().Monotonic());
}

void Authorizer::CountRefusal(const CallContext& call, const absl::Status& status) const {
  const std::optional<RefusalReason> reason = ReasonOfRefusal(status);
  if (!reason.has_value()) return;
  CallerFacts caller = FactsOf(call);
  // A certificate may have any name, and the gateway and a token overrule it.
  const Admission& admission = call.admission();
  if (!admission.login && !IsUser(*auth_, admission.who)) caller.user = "";
  refusals_.OnRefusal(caller, {TokenOf(call), auth_->revision()}, *admission.route->method, *reason,
                      server_->clock().Monotonic());
}

void Authorizer::CountAnswer(const Call& call, const absl::Status& status) const {
  if (call.method() != kLoginPath) {
    if (!IsHealthProbe(call, status)) CountRefusal(call, status);
    return;
  }
  etcdserverpb::AuthenticateRequest login;
  if (!proto::ParseRequest(call.request(), &login)) return;
  CallerFacts caller = FactsOf(call);
  caller.user = login.name();
  const absl::Duration now = server_->clock().Monotonic();
  const ClientRefusals::Credentials credentials = {"", auth_->revision()};
  if (status.ok()) return refusals_.OnLogin(caller, credentials, now);
  if (ReasonOfRefusal(status) == RefusalReason::kWrongPassword) {
    refusals_.OnRefusal(caller, credentials, *call.admission().route->method,
                        RefusalReason::kWrongPassword, now);
  }
}

void Authorizer::Report(base::Conditions* out) const {
  refusals_.Report(server_->clock().Monotonic(), HasEndedExemption(), out);
}

std::vector<std::string> Authorizer::Notes() const {
  if (!auth_->enabled()) return {};
  const absl::Duration now = server_->clock().Monotonic();
  std::vector<std::string> notes = {refusals_.NoteOnStrangers(now, HasEndedExemption()),
                                    refusals_.NoteOnExemptions(now)};
  if (LenientEtcd().has_value() && !HasEndedExemption()) {
    notes.push_back(NoteOnExemptMethods(*LenientEtcd()));
  }
  std::erase(notes, "");
  return notes;
}

absl::Status Authorizer::CheckToken(CallContext& call) const {
  ETCDD_RETURN_IF_ERROR(Record(call, Identify(call)));
  const uint64_t revision = call.admission().who.revision;
  const bool is_old = revision != 0 && revision < auth_->revision();  // a token of etcd
  return is_old ? base::ApiError(base::ErrorId::kAuthOldRevision) : absl::OkStatus();
}

absl::Status Authorizer::Refusal(const CallContext& call, const Method& method,
                                 absl::Status status) {
  if (base::IsApiError(status, base::ErrorId::kInvalidAuthToken)) {
    ETCDD_LOG(kWarn, "invalid auth token",
              {{"token-fingerprint", auth::TokenFingerprint(TokenOf(call))}});
  }
  // A unary call may run again, and is counted at its answer.
  const Route& route = *call.admission().route;
  if (route.is_stream) route.authorizer->CountRefusal(call, status);
  if (!method.is_recipe() || base::IsRetryElsewhere(status)) return status;
  return concurrency::AsUnknown(status);
}

bool Authorizer::IsTokenAhead(const CallContext& call) const {
  return auth_->tokens().IndexToWaitFor(TokenOf(call)) > server_->applied_index();
}

bool Authorizer::IsSignedLater(const CallContext& call) const {
  const std::string_view token = TokenOf(call);
  if (token.empty()) return false;
  const auto login = auth_->tokens().Check(token, auth_->revision());
  return login.has_value() && login->revision > auth_->revision();
}

void Authorizer::AwaitToken(const CallContext& call, absl::AnyInvocable<void()> then) {
  if (tokens_awaited_ >= kTokensAwaitedMax) return then();
  ++tokens_awaited_;
  auto applied = [this, then = std::move(then)](const absl::Status&) mutable {
    --tokens_awaited_;
    then();
  };
  server_->WhenApplied(auth_->tokens().IndexToWaitFor(TokenOf(call)),
                       lifetime_.Guard(std::move(applied)));
}

// A member that applies its log again may be alone only in the past.
bool Authorizer::MayLag() const {
  const server::MemberCore& member = *server_;
  return server_->cluster().members().size() > 1 || !member.is_leader() ||
         server_->applied_term() != member.raft_term();
}

void Authorizer::CatchUp(absl::AnyInvocable<void(absl::Status)> done) {
  server_->LinearizableRead(std::move(done));
}

void Authorizer::AwaitChange(absl::AnyInvocable<void()> then) {
  awaiting_change_.push_back(std::move(then));
  server_->strand().PostAfter(server_->options().tick_interval,
                              lifetime_.Guard([this] { RunAwaitingChange(); }));
}

void Authorizer::RunAwaitingChange() {
  for (auto& then : std::exchange(awaiting_change_, {})) then();
}

void Authorizer::Add(std::weak_ptr<OpenRequest> request) {
  if (open_.size() >= purge_at_) {
    std::erase_if(open_, [](const auto& each) { return each.expired(); });
    purge_at_ = 2 * open_.size() + 1;
  }
  open_.push_back(std::move(request));
}

}  // namespace etcdd::rpc
