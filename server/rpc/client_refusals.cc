#include "server/rpc/client_refusals.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/base/api_error.h"
#include "server/base/text/host_port.h"
#include "server/base/text/utf8.h"
#include "server/health/report_texts.h"
#include "server/membership/replaced_etcd.h"
#include "server/metrics/top/names.h"

namespace etcdd::rpc {
namespace {

constexpr size_t kClientsShownMax = 8;

std::string ClientName(std::string_view user, const CallerFacts& caller) {
  const std::string_view host = base::SplitHostPort(caller.address, base::PortIs::kExpected).host;
  return top::CallerName(user, host, caller.user_agent);
}

// "app at 10.0.0.5 (Patroni/3.0.2)". Clients choose these bytes, and a report takes only UTF-8.
std::string ClientText(std::string_view name) {
  const v1::TopCaller caller = top::CallerOfName(name);
  std::string text = caller.address();
  if (!caller.user().empty()) text = absl::StrCat(caller.user(), " at ", text);
  if (!caller.user_agent().empty()) absl::StrAppend(&text, " (", caller.user_agent(), ")");
  return base::IsUtf8(text) ? text : absl::CHexEscape(text);
}

std::string WholeSeconds(absl::Duration duration) {
  return absl::FormatDuration(absl::Trunc(duration, absl::Seconds(1)));
}

std::string FirstOf(std::vector<std::string> clients) {
  if (clients.size() > kClientsShownMax) {
    const size_t more = clients.size() - kClientsShownMax;
    clients.resize(kClientsShownMax);
    clients.push_back(absl::StrCat("and ", more, " more"));
  }
  return absl::StrJoin(clients, "; ");
}

size_t HashOf(std::string_view token) { return std::hash<std::string_view>()(token); }

// Patroni sends these without a valid login, whatever its settings are.
bool IsSentWithoutLogin(const Method& method) {
  return std::ranges::count(membership::MethodsOfEtcd34Clients(), method.name()) > 0;
}

std::string CauseAndRemedy(const Method& method, RefusalReason reason, bool has_ended_exemption) {
  std::string or_allow;
  if (IsSentWithoutLogin(method)) {
    or_allow = absl::StrCat(". If that does not help, as with Patroni, ",
                            has_ended_exemption
                                ? "remove --allow-replaced-etcd-clients=false from all members"
                                : "give all members --allow-etcd34-clients");
  }
  switch (reason) {
    case RefusalReason::kNoLogin:
      return absl::StrCat("without a login. Give it a user and a password", or_allow);
    case RefusalReason::kDeadToken:
      return absl::StrCat("with a token that has ended. Restart it with the current password",
                          or_allow);
    case RefusalReason::kWrongPassword:
      return "with a wrong user or password. Give it the current ones";
    case RefusalReason::kNoPermission:
      break;
  }
  if (method.permission == Permission::kRoot || method.permission == Permission::kRootToChange) {
    return "without the role root. Grant it with `etcdctl user grant-role`, or stop the request";
  }
  return "without permission. Grant it with `etcdctl role grant-permission`, or stop the request";
}

}  // namespace

// By the text: locks and elections change the code.
std::optional<RefusalReason> ReasonOfRefusal(const absl::Status& status) {
  using enum base::ErrorId;
  using enum RefusalReason;
  const std::string_view text(status.message().data(), status.message().size());
  for (const auto& [error, reason] : {std::pair(kUserEmpty, kNoLogin),
                                      {kInvalidAuthToken, kDeadToken},
                                      {kAuthOldRevision, kDeadToken},
                                      {kAuthFailed, kWrongPassword},
                                      {kPermissionDenied, kNoPermission}}) {
    if (text == base::ApiErrorText(error)) return reason;
  }
  return std::nullopt;
}

void ClientRefusals::Series::Add(absl::Duration now) {
  if (now - last >= kGapMax) *this = {.first = now};
  ++count;
  last = now;
}

bool ClientRefusals::Series::Repeats(absl::Duration now) const {
  return count >= kRefusalsMin && last - first >= kSpanMin &&
         now - last < std::max(kPause, 2 * (last - first) / (count - 1));
}

ClientRefusals::Row& ClientRefusals::UseRow(Table& table, const CallerFacts& caller,
                                            const Method& method, RefusalReason reason) {
  std::string client = ClientName(caller.user, caller);
  Row& row = table.Use(absl::StrCat(static_cast<int>(reason), std::string(method.path), client));
  row.client = std::move(client);
  row.method = &method;
  row.reason = reason;
  return row;
}

void ClientRefusals::OnLogin(const CallerFacts& caller, const Credentials& credentials,
                             absl::Duration now) {
  const Login login = {now, credentials.auth_revision, HashOf(credentials.token)};
  logins_.Use(ClientName(caller.user, caller)) = login;
  logins_.Use(ClientName("", caller)) = login;
}

// Behind a proxy all callers have the same address and user agent, so more must fit.
bool ClientRefusals::IsKnown(const Login& login, const Credentials& credentials,
                             const Method& method, RefusalReason reason) {
  const bool may_have_ended = login.auth_revision != credentials.auth_revision;
  switch (reason) {
    case RefusalReason::kNoLogin:
      return IsSentWithoutLogin(method);
    case RefusalReason::kDeadToken:
      return may_have_ended || login.token_hash == HashOf(credentials.token);
    case RefusalReason::kWrongPassword:
      return may_have_ended;
    case RefusalReason::kNoPermission:
      break;
  }
  return false;
}

void ClientRefusals::OnRefusal(const CallerFacts& caller, const Credentials& credentials,
                               const Method& method, RefusalReason reason, absl::Duration now) {
  const bool is_claim = reason == RefusalReason::kWrongPassword;
  std::string login = ClientName(is_claim ? caller.user : "", caller);
  const Login* const last = logins_.Find(login);
  const bool is_known = (!is_claim && !caller.user.empty()) ||
                        (last != nullptr && IsKnown(*last, credentials, method, reason));
  // What a stranger gives as its user may be a password.
  const CallerFacts shown = {is_known ? caller.user : "", caller.address, caller.user_agent};
  Row& row = UseRow(is_known ? known_ : strangers_, shown, method, reason);
  row.login = std::move(login);
  const size_t token_hash = HashOf(credentials.token);
  if (HasRecovered(row)) {
    row.since_login = {};
    // The tokens of a client that works expire all the time.
    if (reason == RefusalReason::kDeadToken && row.token_hash != token_hash) row.all = {};
  }
  row.token_hash = token_hash;
  row.all.Add(now);
  row.since_login.Add(now);
}

void ClientRefusals::OnExemption(const CallerFacts& caller, const Method& method,
                                 absl::Duration now) {
  UseRow(exempted_, caller, method, RefusalReason::kNoLogin).all.Add(now);
}

bool ClientRefusals::HasRecovered(const Row& row) const {
  if (row.reason == RefusalReason::kNoPermission) return false;  // a login does not help
  const Login* const login = logins_.Find(row.login);
  return login != nullptr && login->time >= row.all.last;
}

bool ClientRefusals::IsLockedOut(const Row& row, absl::Duration now) const {
  return row.since_login.Repeats(now) && !HasRecovered(row);
}

std::string ClientRefusals::Describe(const Row& row, bool has_ended_exemption) {
  return absl::StrCat(ClientText(row.client), " has sent ", std::string(row.method->name()), " ",
                      row.all.count, " times in ", WholeSeconds(row.all.last - row.all.first), " ",
                      CauseAndRemedy(*row.method, row.reason, has_ended_exemption));
}

void ClientRefusals::Report(absl::Duration now, bool has_ended_exemption,
                            base::Conditions* out) const {
  std::vector<std::string> clients;
  for (const auto& [key, row] : known_.rows()) {
    if (IsLockedOut(row, now)) clients.push_back(Describe(row, has_ended_exemption));
  }
  if (clients.empty()) return;
  out->push_back({base::ConditionKind::kClientRefused, FirstOf(std::move(clients))});
}

std::string ClientRefusals::NoteOnStrangers(absl::Duration now, bool has_ended_exemption) const {
  std::vector<std::string> clients;
  for (const Table* table : {&known_, &strangers_}) {
    for (const auto& [key, row] : table->rows()) {
      // A stranger may share the address of a client that works.
      if (row.all.Repeats(now) && (table == &strangers_ || !IsLockedOut(row, now))) {
        clients.push_back(Describe(row, has_ended_exemption));
      }
    }
  }
  if (clients.empty()) return "";
  return absl::StrCat(server::kRefusedClientsWords, "that may be strangers. Check whether they ",
                      "are yours: ", FirstOf(std::move(clients)), ".");
}

std::string ClientRefusals::NoteOnExemptions(absl::Duration now) const {
  std::vector<std::string> clients;
  for (const auto& [key, row] : exempted_.rows()) {
    clients.push_back(
        absl::StrCat(ClientText(row.client), " sent ", std::string(row.method->name()), " ",
                     WholeSeconds(std::max(now - row.all.last, absl::Seconds(1))), " ago"));
  }
  if (clients.empty()) return "";
  return absl::StrCat(
      "These clients rely on requests that need no login: ", FirstOf(std::move(clients)), ".");
}

}  // namespace etcdd::rpc
