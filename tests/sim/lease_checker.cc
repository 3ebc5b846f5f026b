#include "tests/sim/lease_checker.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>

#include "absl/strings/str_cat.h"
#include "tests/sim/scheduler.h"

namespace etcdd::sim {
namespace {

struct LeaseHistory {
  std::vector<const Operation*> refreshes;  // acknowledged grants and renewals
  std::vector<const Operation*> revokes;    // not refused
  // A proof that the lease was gone, by when, and of what kind.
  struct Gone {
    absl::Duration time;
    std::string proof;
  };
  std::vector<Gone> gone;
};

// The shortest true time in which a clock that runs as fast as allowed shows the TTL.
absl::Duration ShortestLife(const Operation& refresh) {
  return absl::Seconds(refresh.ttl_seconds) * 1'000'000 / (1'000'000 + kClockDriftPpmMax);
}

using Leases = std::map<int64_t, LeaseHistory>;

Leases Collect(const History& history) {
  Leases leases;
  for (const Operation& operation : history.operations) {
    LeaseHistory& lease = leases[operation.lease];
    const bool ok = operation.result == Result::kOk;
    switch (operation.kind) {
      case OperationKind::kLeaseGrant:
        if (ok) lease.refreshes.push_back(&operation);
        break;
      case OperationKind::kLeaseRenew:
        if (!ok) break;
        if (operation.ttl_seconds > 0) {
          lease.refreshes.push_back(&operation);
        } else {
          lease.gone.push_back({operation.end, operation.Describe()});
        }
        break;
      case OperationKind::kLeaseTimeToLive:
        if (ok && operation.ttl_seconds < 0) {
          lease.gone.push_back({operation.end, operation.Describe()});
        }
        break;
      case OperationKind::kLeaseRevoke:
        if (operation.result != Result::kRefused) lease.revokes.push_back(&operation);
        break;
      default: break;
    }
  }
  leases.erase(0);
  return leases;
}

// Keys that carried a lease and were deleted at a revision no client was acknowledged for.
void CollectDeletions(const History& history, const EventLog& log, Leases* leases) {
  std::set<int64_t> acknowledged;
  for (const Operation& operation : history.operations) {
    if (operation.kind != OperationKind::kKv || operation.read_only) continue;
    if (operation.result == Result::kOk && operation.Changed()) {
      acknowledged.insert(operation.revision);
    }
  }
  const auto may_be_asked_for = [&](int64_t revision) {
    return std::any_of(
        history.operations.begin(), history.operations.end(), [&](const Operation& operation) {
          return operation.kind == OperationKind::kKv && !operation.read_only &&
                 operation.result != Result::kOk && operation.result != Result::kRefused &&
                 operation.call < log.first_seen(revision) &&
                 log.model().Explains(operation.request, revision);
        });
  };
  for (int64_t rev = Model::kFirstRevision + 1; rev <= log.revision(); ++rev) {
    const mvccpb::Event& first = log.model().events(rev)[0];
    if (acknowledged.contains(rev) || first.type() != mvccpb::Event::DELETE) continue;
    if (IsQueueKey(first.kv().key())) continue;
    const mvccpb::KeyValue* before = log.model().Get(first.kv().key(), rev - 1);
    if (before == nullptr || before->lease() == 0 || may_be_asked_for(rev)) continue;
    (*leases)[before->lease()].gone.push_back(
        {log.first_seen(rev), absl::StrCat("revision ", rev, " at ",
                                           absl::FormatDuration(log.first_seen(rev)), " is ",
                                           Describe(log.model().events(rev)))});
  }
}

bool MayBeRevoked(const LeaseHistory& lease, absl::Duration by) {
  return std::any_of(lease.revokes.begin(), lease.revokes.end(),
                     [by](const Operation* revoke) { return revoke->call < by; });
}

// Later than this after its time, a lease must have been prolonged by a change of leader.
constexpr absl::Duration kPromptEnd = absl::Seconds(2);

void Count(const LeaseHistory& lease, LeaseFacts* facts) {
  if (lease.gone.empty() || lease.refreshes.empty() ||
      MayBeRevoked(lease, lease.gone.front().time)) {
    return;
  }
  ++facts->ended_by_time;
  absl::Duration due;
  for (const Operation* refresh : lease.refreshes) {
    due = std::max(due, refresh->end + absl::Seconds(refresh->ttl_seconds));
  }
  if (lease.gone.front().time > due + kPromptEnd) ++facts->prolonged;
}

// A lease with keys at both ends of the request was there throughout.
void CheckList(const Operation& list, const Model& model, std::vector<std::string>* texts) {
  for (const std::string& key : model.LeaseKeys(0, list.arrival.revision)) {
    const int64_t lease = model.Get(key, list.arrival.revision)->lease();
    if (std::count(list.leases.begin(), list.leases.end(), lease) > 0) continue;
    if (model.LeaseKeys(lease, list.answer.revision).empty()) continue;
    texts->push_back(absl::StrCat("half done: lease ", lease, " is gone and its key ", key,
                                  " is there: ", list.Describe()));
  }
}

// The leader has answered, at some revision up to the newest one of any member.
void CheckLeadersAnswer(const Operation& told, const Model& model,
                        std::vector<std::string>* texts) {
  const bool renews = told.kind == OperationKind::kLeaseRenew;
  if (told.ttl_seconds < (renews ? 1 : 0)) {
    if (model.LeaseKeys(told.lease, told.newest_revision).empty()) return;
    texts->push_back("half done: a lease is gone and its keys are there: " + told.Describe());
  } else if (told.with_keys) {
    std::vector<std::string> keys = told.names;
    std::sort(keys.begin(), keys.end());
    for (int64_t rev = told.newest_revision; rev >= Model::kFirstRevision; --rev) {
      if (model.LeaseKeys(told.lease, rev) == keys) return;
    }
    texts->push_back("half done: keys that the lease never had together: " + told.Describe());
  }
}

void CheckWholeChanges(const History& history, const Model& model,
                       std::vector<std::string>* texts) {
  for (const Operation& operation : history.operations) {
    if (operation.result != Result::kOk || texts->size() > 5) continue;
    if (operation.kind == OperationKind::kLeaseList) CheckList(operation, model, texts);
    if (operation.kind == OperationKind::kLeaseRenew ||
        operation.kind == OperationKind::kLeaseTimeToLive) {
      CheckLeadersAnswer(operation, model, texts);
    }
  }
}

}  // namespace

bool LeaseMayHaveEnded(const History& history, int64_t lease, absl::Duration by) {
  bool lives = false;
  for (const Operation& operation : history.operations) {
    if (operation.lease != lease || operation.call >= by) continue;
    if (operation.kind == OperationKind::kLeaseRevoke && operation.result != Result::kRefused) {
      return true;
    }
    const bool refreshes = operation.kind == OperationKind::kLeaseGrant ||
                           operation.kind == OperationKind::kLeaseRenew;
    lives |= refreshes && operation.result == Result::kOk &&
             by < operation.call + ShortestLife(operation);
  }
  return !lives;
}

std::vector<std::string> CheckLeases(const History& history, const EventLog& log,
                                     LeaseFacts* facts) {
  Leases leases = Collect(history);
  CollectDeletions(history, log, &leases);
  std::vector<std::string> texts;
  CheckWholeChanges(history, log.model(), &texts);
  for (const auto& [id, lease] : leases) {
    if (facts != nullptr) Count(lease, facts);
    std::optional<absl::Duration> first_gone;
    for (const auto& gone : lease.gone) {
      if (!first_gone || gone.time < *first_gone) first_gone = gone.time;
      if (MayBeRevoked(lease, gone.time)) continue;
      for (const Operation* refresh : lease.refreshes) {
        if (refresh->call >= gone.time || gone.time >= refresh->call + ShortestLife(*refresh)) {
          continue;
        }
        texts.push_back(absl::StrCat("lease ", id, " ended early: ", gone.proof, " though ",
                                     refresh->Describe()));
      }
    }
    for (const Operation* refresh : lease.refreshes) {
      if (refresh->kind == OperationKind::kLeaseRenew && first_gone &&
          refresh->call > *first_gone) {
        texts.push_back(absl::StrCat("lease ", id, " came back: ", refresh->Describe()));
      }
    }
    if (texts.size() > 5) break;
  }
  return texts;
}

}  // namespace etcdd::sim
