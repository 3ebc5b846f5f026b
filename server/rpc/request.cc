#include "server/rpc/request.h"

#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/retry_elsewhere.h"
#include "server/base/write_answer.h"
#include "server/metrics/top/names.h"
#include "server/rpc/proxied_connection.h"

namespace etcdd::rpc {
namespace {

using base::ErrorId;

// By its text: locks and elections change the code.
bool Says(const absl::Status& status, ErrorId id) {
  const auto text = status.message();
  return std::string_view(text.data(), text.size()) == base::ApiErrorText(id);
}

// A request that fails so has changed nothing.
bool IsAboutCaller(const absl::Status& status) {
  return Says(status, ErrorId::kAuthOldRevision) || Says(status, ErrorId::kUserEmpty) ||
         Says(status, ErrorId::kPermissionDenied) || Says(status, ErrorId::kInvalidAuthToken);
}

bool IsCheckedByApply(Permission permission) {
  return permission == Permission::kWrittenKeys || permission == Permission::kTxnKeys ||
         permission == Permission::kReadQueueWriteOwn;
}

// The name of a certificate counts as a user also while authentication is off.
void IdentifyWriter(const Call& call, auth::AuthInfo* who) {
  std::string_view user = who->username;
  if (user.empty()) user = call.certificate_common_name();
  who->connection = std::hash<const void*>()(call.memory_owner());
  who->client = user.empty() ? who->connection : std::hash<std::string_view>()(user);
  if (const auto proxied = call.metadata(kProxiedConnectionKey)) {
    who->connection ^= std::hash<std::string_view>()(*proxied);
  }
}

}  // namespace

bool Request::Admit(Effect effect) const {
  Admission& admission = call_->admission();
  Authorizer& authorizer = this->authorizer();
  const Method& method = *route().method;
  ETCDD_CHECK(effect != Effect::kWrite || IsCheckedByApply(method.permission));
  if (effect != Effect::kLocalRead && !serving().follows_cluster()) {
    RunAgainWith(QuorumWait::Need::kCluster);
    return false;
  }
  if (authorizer.AwaitsAudit(*call_, body(), /*is_refused=*/false)) {
    RunAgainWith(QuorumWait::Need::kAuditRoom);
    return false;
  }
  // Asked only where it decides: reads and writes that pass do not pay for it.
  const auto may_lag = [&] { return !admission.has_caught_up && authorizer.MayLag(); };
  if (effect == Effect::kChange && may_lag()) {
    CatchUpAndRunAgain(effect);
    return false;
  }
  admission.auth_changes = authorizer.auth().changes();
  admission.applied_index = authorizer.server()->applied_index();
  admission.effect = effect;
  absl::Status may;
  if (authorizer.auth().enabled()) {
    may = effect == Effect::kWrite ? authorizer.CheckToken(*call_)
                                   : authorizer.Check(*call_, method, body());
  } else if (admission.who.revision != 0) {
    admission.who = {};
  }
  if (authorizer.auditor() != nullptr && !IsRead(effect)) admission.who.call = call_;
  if (!IsRead(effect)) IdentifyWriter(*call_, &admission.who);
  if (may.ok()) return true;

  admission.effect = Effect::kNone;
  const bool has_bad_token = base::IsApiError(may, ErrorId::kInvalidAuthToken);
  if (has_bad_token && authorizer.IsTokenAhead(*call_) &&
      !std::exchange(admission.has_awaited_token, true)) {
    authorizer.AwaitToken(*call_, [request = *this] { request.RunAgain(); });
  } else if (effect != Effect::kLocalRead && may_lag() &&
             (!has_bad_token || authorizer.server()->expects_leader())) {
    CatchUpAndRunAgain(effect);
  } else if (authorizer.AwaitsAudit(*call_, body(), /*is_refused=*/true)) {
    RunAgainWith(QuorumWait::Need::kAuditRoom);
  } else {
    authorizer.Answer(*call_, Authorizer::Refusal(*call_, method, std::move(may)));
  }
  return false;
}

void Request::RunAgain() const {
  const TracedHandler traced(call_->admission().trace);
  call_->admission().effect = Effect::kNone;
  if (call_->cancelled())
    return authorizer().Answer(*call_, absl::CancelledError("context canceled"));
  route().handler(*this);
}

void Request::RunAgainWith(QuorumWait::Need need) const {
  call_->admission().effect = Effect::kNone;
  authorizer().quorum_wait().Await(*call_, need, [request = *this](absl::Status status) {
    if (status.ok()) return request.RunAgain();
    Call& call = *request.call_;
    request.authorizer().Answer(
        call, Authorizer::Refusal(call, *request.route().method, std::move(status)));
  });
}

// The Go client ends its watches for good if the login before their resumption times out.
bool Request::WasInterrupted(const absl::Status& read) const {
  return Says(read, ErrorId::kTimeout) && !serving().follows_cluster() &&
         (!lacks_leader() || (IsGoClient(*call_) && call_->method().ends_with("/Authenticate")));
}

void Request::CatchUpAndRunAgain(Effect effect) const {
  authorizer().CatchUp([request = *this, effect](absl::Status status) {
    Call& call = *request.call_;
    call.admission().has_caught_up = status.ok();
    if (status.ok() || request.WasInterrupted(status)) return request.RunAgain();
    if (!IsRead(effect)) status = base::AnswerForWrite(base::WriteState::kUnsent, status);
    request.authorizer().Answer(
        call, Authorizer::Refusal(call, *request.route().method, std::move(status)));
  });
}

void Request::Finish(absl::Status status, base::Reply reply) const {
  const Admission& admission = call_->admission();
  ETCDD_CHECK(admission.effect != Effect::kNone || !status.ok());
  const bool stands = status.ok() && admission.auth_changes == authorizer().auth().changes();
  if (!stands && admission.effect != Effect::kNone && !Review(&status)) return;
  authorizer().Answer(*call_, std::move(status), std::move(reply));
}

void Request::FinishWithHeader(absl::Status status, const google::protobuf::MessageLite& rest,
                               std::optional<int64_t> revision) const {
  const server::LocalMember& server = *authorizer().server();
  std::string reply;
  server.AppendHeader(revision.value_or(server.store().revision()), &reply);
  rest.AppendToString(&reply);
  Finish(std::move(status), std::move(reply));
}

void Request::ChargeKeysOf(int64_t lease) const {
  const auto keys = authorizer().server()->lessor().KeyBounds(lease);
  if (!keys.has_value()) return;
  call_->admission().lease_keys.emplace(top::HeadOf(keys->first), top::HeadOf(keys->second));
}

bool Request::Review(absl::Status* status) const {
  Admission& admission = call_->admission();
  Authorizer& authorizer = this->authorizer();
  if (base::IsRetryElsewhere(*status)) *status = authorizer.quorum_wait().SendAway();
  if (admission.effect == Effect::kRead && WasInterrupted(*status)) {
    call_->OnCancel(nullptr);
    RunAgain();
    return false;
  }
  const bool has_changed = admission.auth_changes != authorizer.auth().changes();
  const bool is_old = Says(*status, ErrorId::kAuthOldRevision);
  // A token that keeps its own revision stays old.
  const bool was_current =
      admission.who.revision == 0 || admission.login.has_value() || TokenOf(*call_).empty();
  if (has_changed && IsRead(admission.effect)) {
    absl::Status may = authorizer.Check(*call_, *route().method, body());
    if (!may.ok()) *status = Authorizer::Refusal(*call_, *route().method, std::move(may));
  }
  if (!IsAboutCaller(*status) || !was_current) return true;
  if (admission.repeats == kRepeatsMax) {
    if (!is_old || !has_changed || IsRead(admission.effect)) return true;
    // A client makes one change after the other. Its next one may be in the log already, but not
    // the one that follows the answer to it.
    call_->OnCancel(nullptr);
    authorizer.AwaitChange([request = *this] { request.RunAgain(); });
    return false;
  }
  const bool may_lag =
      admission.effect == Effect::kWrite && !admission.has_caught_up && authorizer.MayLag();
  // No entry has told of the cluster's state: this member, or its leader, has refused beforehand.
  const bool may_be_wrong =
      is_old || (may_lag && admission.applied_index == authorizer.server()->applied_index());
  if (!has_changed && !may_be_wrong) return true;
  ++admission.repeats;
  call_->OnCancel(nullptr);  // that work is over
  // A member that lags applies changes one by one: a wait would use up a repeat at each of them.
  if (has_changed && (is_old || !may_lag)) {
    RunAgain();
  } else {
    CatchUpAndRunAgain(admission.effect);
  }
  return false;
}

// Owned by the call's callback for a cancellation, and so gone when the call ends.
class Request::Wait final : public OpenRequest {
 public:
  Wait(Request request, absl::AnyInvocable<void()> stop)
      : request_(std::move(request)), stop_(std::move(stop)) {}

  void Stop() {
    if (stop_ != nullptr) std::exchange(stop_, nullptr)();
  }

  void OnAuthChanged() override {
    Call& call = *request_.call_;
    Authorizer& authorizer = request_.authorizer();
    if (stop_ == nullptr) return;
    const Method& method = *request_.route().method;
    absl::Status may = authorizer.Check(call, method, call.request());
    if (may.ok()) return;
    Stop();
    // Not the last word: this member may be about to learn the token.
    request_.Finish(Authorizer::Refusal(call, method, std::move(may)));
  }

  void OnOutage() override {
    const QuorumWait& wait = request_.authorizer().quorum_wait();
    if (stop_ == nullptr || !wait.MustMove(*request_.call_, *request_.route().method)) return;
    Stop();
    request_.Finish(base::ApiError(ErrorId::kTimeout));  // it has written its key
  }

 private:
  const Request request_;
  absl::AnyInvocable<void()> stop_;
};

void Request::WaitForOthers(absl::AnyInvocable<void()> stop) const {
  auto wait = std::make_shared<Wait>(*this, std::move(stop));
  authorizer().Add(wait);
  call_->OnCancel([wait = std::move(wait)] { wait->Stop(); });
  call_->SetWaitsForOthers();
}

}  // namespace etcdd::rpc
