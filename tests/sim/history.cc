#include "tests/sim/history.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace etcdd::sim {
namespace {

const char* KindText(OperationKind kind) {
  switch (kind) {
    case OperationKind::kKv: return "kv";
    case OperationKind::kCompact: return "compact";
    case OperationKind::kLeaseGrant: return "lease-grant";
    case OperationKind::kLeaseRevoke: return "lease-revoke";
    case OperationKind::kLeaseRenew: return "lease-renew";
    case OperationKind::kLeaseTimeToLive: return "lease-ttl";
    case OperationKind::kLeaseList: return "lease-list";
    case OperationKind::kAuthChange: return "auth";
    case OperationKind::kLogin: return "login";
    case OperationKind::kUserGet: return "user-get";
    case OperationKind::kLock: return "lock";
    case OperationKind::kUnlock: return "unlock";
    case OperationKind::kCampaign: return "campaign";
    case OperationKind::kProclaim: return "proclaim";
    case OperationKind::kResign: return "resign";
    case OperationKind::kLeader: return "leader";
    case OperationKind::kObserve: return "observe";
  }
  return "?";
}

const char* ResultText(Result result) {
  switch (result) {
    case Result::kPending: return "pending";
    case Result::kOk: return "ok";
    case Result::kRefused: return "refused";
    case Result::kUnknown: return "unknown";
  }
  return "?";
}

bool TellsOfChange(const etcdserverpb::TxnResponse& response) {
  return std::any_of(response.responses().begin(), response.responses().end(), [](const auto& op) {
    return op.has_response_put() || op.response_delete_range().deleted() > 0 ||
           (op.has_response_txn() && TellsOfChange(op.response_txn()));
  });
}

}  // namespace

bool IsAccessError(const std::string& error) {
  return IsTokenError(error) || absl::StrContains(error, "permission denied") ||
         absl::StrContains(error, "user name is empty");
}

bool IsTokenError(const std::string& error) {
  return absl::StrContains(error, "invalid auth token") ||
         absl::StrContains(error, "revision of auth store is old");
}

bool IsWrongPassword(const std::string& error) {
  return absl::StrContains(error, "invalid user ID or password");
}

std::string Caller::token() const { return login == nullptr ? "" : login->token; }

std::string Caller::Describe() const {
  if (user.empty()) return "anonymous";
  return login == nullptr ? absl::StrCat(user, " by certificate")
                          : absl::StrCat(user, " by #", login->id);
}

bool Operation::Changed() const { return TellsOfChange(response); }

bool Operation::IsLinearizable() const {
  switch (kind) {
    case OperationKind::kKv: return !serializable;
    case OperationKind::kLeaseRenew:
    case OperationKind::kLeaseTimeToLive:
    case OperationKind::kLeaseList:
    case OperationKind::kObserve: return false;
    default: return true;
  }
}

std::string Operation::QueueKey() const { return absl::StrCat(name, "/", absl::Hex(lease)); }

std::string Operation::Describe() const {
  std::string text = absl::StrCat("#", id, " client ", client, " member ", member, "/",
                                  member_life, " ", KindText(kind), " [",
                                  absl::FormatDuration(call), ", ", absl::FormatDuration(end), "] ",
                                  ResultText(result));
  if (!error.empty()) absl::StrAppend(&text, " '", error, "'");
  if (call_id != id) absl::StrAppend(&text, " repeats #", call_id);
  if (from_go_client || from_jetcd) absl::StrAppend(&text, from_jetcd ? " jetcd" : " go");
  if (revision != 0) absl::StrAppend(&text, " rev ", revision);
  absl::StrAppend(&text, " as ", caller.Describe(), " steps ", arrival.auth_step, "..",
                  answer.auth_step, streamed ? " streamed" : "");
  if (kind == OperationKind::kKv) {
    absl::StrAppend(&text, serializable ? " serializable {" : " {", request.ShortDebugString(),
                    "} -> {", response.ShortDebugString(), "}");
  } else if (kind == OperationKind::kCompact) {
    absl::StrAppend(&text, " at ", compact_revision);
  } else if (kind == OperationKind::kAuthChange) {
    absl::StrAppend(&text, " ", change.Describe());
  } else if (kind == OperationKind::kLogin || kind == OperationKind::kUserGet) {
    absl::StrAppend(&text, " ", name, " '", value, "'");
  } else if (IsOfQueue()) {
    absl::StrAppend(&text, " ", QueueKey(), " '", value, "' {", pair.ShortDebugString(), "}");
  } else if (kind == OperationKind::kLeaseList) {
    absl::StrAppend(&text, " ", absl::StrJoin(leases, ","));
  } else {
    absl::StrAppend(&text, " lease ", lease, " ttl ", ttl_seconds);
  }
  if (!names.empty()) absl::StrAppend(&text, " -> ", absl::StrJoin(names, ","));
  return text;
}

std::optional<std::string> EventLog::Append(const Events& events, absl::Duration seen) {
  if (auto error = model_.Append(events)) return error;
  fingerprints_.push_back(Fingerprint(events));
  first_seen_.push_back(seen);
  return std::nullopt;
}

std::optional<std::string> EventLog::Add(int64_t revision, const Events& events,
                                         absl::Duration now) {
  if (revision <= Model::kFirstRevision) {
    return absl::StrCat("events at revision ", revision, ": ", Describe(events));
  }
  if (revision <= model_.revision()) {
    const size_t at = static_cast<size_t>(revision - Model::kFirstRevision - 1);
    if (fingerprints_[at] == Fingerprint(events)) {
      first_seen_[at] = std::min(first_seen_[at], now);
      return std::nullopt;
    }
    return absl::StrCat("members differ at revision ", revision, ": ",
                        Describe(model_.events(revision)), " and ", Describe(events));
  }
  if (revision > model_.revision() + 1) {
    const auto [found, added] = early_.emplace(revision, Early{events, now});
    if (!added && Fingerprint(found->second.events) != Fingerprint(events)) {
      return absl::StrCat("members differ at revision ", revision, ": ",
                          Describe(found->second.events), " and ", Describe(events));
    }
    return std::nullopt;
  }
  if (auto error = Append(events, now)) return error;
  while (!early_.empty() && early_.begin()->first <= model_.revision() + 1) {
    const auto [at, early] = *early_.begin();
    early_.erase(early_.begin());
    if (at <= model_.revision()) {
      if (auto error = Add(at, early.events, early.seen)) return error;
    } else if (auto error = Append(early.events, early.seen)) {
      return error;
    }
  }
  return std::nullopt;
}

}  // namespace etcdd::sim
