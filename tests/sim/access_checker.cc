#include "tests/sim/access_checker.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "tests/sim/lock_checker.h"
#include "tests/sim/logins.h"
#include "tests/sim/needs.h"

namespace etcdd::sim {
namespace {

constexpr size_t kAccessTextsMax = 10;
// A JWT tells its end in whole seconds, and the members' clocks drift.
constexpr absl::Duration kExpirySlack = absl::Seconds(2);

struct Steps {
  uint64_t from = 0;
  uint64_t to = 0;
};

class AccessChecker {
 public:
  AccessChecker(const AccessRecords& records, AccessFacts* facts)
      : records_(records),
        model_(records.log.model()),
        auth_(records.auth),
        logins_(records.history, records.auth, records.jwt),
        facts_(*facts) {
    for (int64_t rev = Model::kFirstRevision + 1; rev <= model_.revision(); ++rev) {
      for (const mvccpb::Event& event : model_.events(rev)) {
        if (event.kv().lease() == 0) continue;
        ever_attached_[event.kv().lease()].insert(event.kv().key());
        ever_attached_[0].insert(event.kv().key());
      }
    }
  }

  std::vector<std::string> Run() {
    CheckSteps();
    CheckChanges();
    for (const Operation& operation : records_.history.operations) {
      if (operation.kind == OperationKind::kLogin) {
        CheckLogin(operation);
      } else if (operation.result == Result::kOk) {
        CheckAnswer(operation);
      } else {
        CheckFailure(operation);
      }
    }
    for (const WatchRun& run : records_.watches) CheckWatchRun(run);
    return std::move(texts_);
  }

 private:
  void Fail(const std::string& what, const std::string& request, Steps steps) {
    if (texts_.size() >= kAccessTextsMax) return;
    std::string text = absl::StrCat(what, ": ", request);
    Any(steps, [&text](uint64_t step, const AuthState& state) {
      absl::StrAppend(&text, "\n  step ", step, ": ", state.Describe());
      return false;
    });
    texts_.push_back(std::move(text));
  }
  void Count(const char* probe, bool happened = true) {
    if (happened) ++facts_[probe];
  }

  // Whether `holds(step, state)` for one of the known states.
  template <typename Predicate>
  bool Any(Steps steps, const Predicate& holds) const {
    for (auto entry = auth_.entries().lower_bound(steps.from);
         entry != auth_.entries().end() && entry->first <= steps.to; ++entry) {
      if (holds(entry->first, entry->second.state)) return true;
    }
    return false;
  }
  bool IsEverOn(Steps steps) const {
    return Any(steps, [](uint64_t, const AuthState& state) { return state.enabled; });
  }

  Needs NeedsAt(const Operation& operation, int64_t revision) const {
    return NeedsOf(operation, [this, revision](int64_t lease) {
      return model_.LeaseKeys(lease, std::min(revision, model_.revision()));
    });
  }

  // --- What was granted ---

  bool HasSurelyExpired(const Operation& operation) const {
    if (operation.caller.login == nullptr) return false;
    const Operation& login = *operation.caller.login;
    return records_.jwt && !login.answer.calendar_jumped && !operation.answer.calendar_jumped &&
           operation.answer.index > 0 &&
           operation.call > login.end + records_.token_ttl + kExpirySlack;
  }

  // Whether the caller may have been right to get it, at one of the steps.
  bool MayGet(const Operation& operation, const Needs& needs, Steps steps) const {
    const Caller& caller = operation.caller;
    const auto admits = [&](uint64_t step, const AuthState& state) {
      if (!state.enabled) return true;
      if (logins_.HasSurelyEnded(operation, step) || HasSurelyExpired(operation)) return false;
      return needs.AreMet(state, caller.user);
    };
    return Any(steps, admits) || auth_.HasGap(steps.from, steps.to);
  }

  // Names the cause where it is the token.
  void FailAccess(const std::string& what, const Operation& operation, const std::string& request,
                  Steps steps) {
    const Operation* const login = operation.caller.login;
    if (!logins_.HasSurelyEnded(operation, steps.from)) {
      return Fail(what, request, steps);
    }
    Fail("a token outlives its password", absl::StrCat(request, "; of ", login->Describe()),
         {login->arrival.auth_step, steps.to});
  }

  void CheckChange(int64_t revision, const std::vector<const Operation*>& askers) {
    const Steps steps{auth_.FirstStepOf(revision), auth_.LastStepOf(revision)};
    for (const Operation* asker : askers) {
      if (asker == nullptr || MayGet(*asker, NeedsAt(*asker, revision - 1), steps)) return;
    }
    FailAccess(absl::StrCat("a write that its caller might not make, at revision ", revision),
               *askers.front(), askers.front()->Describe(), steps);
  }

  void CheckChanges() {
    for (const auto& [revision, askers] : records_.askers) CheckChange(revision, askers);
  }

  // The steps at which a request that was answered may have taken effect.
  Steps StepsOf(const Operation& operation) const {
    Steps steps{operation.arrival.auth_step, operation.answer.auth_step};
    const auto not_before = [&steps](uint64_t step) { steps.from = std::max(steps.from, step); };
    switch (operation.kind) {
      case OperationKind::kLock:
      case OperationKind::kCampaign:
        not_before(auth_.FirstStepOf(WonAt(operation, model_)));
        break;
      case OperationKind::kKv:
      case OperationKind::kLeader:
        not_before(auth_.FirstStepOf(operation.revision));
        break;
      case OperationKind::kLeaseRenew:  // the leader authorizes it, and may be ahead
        steps.to = std::max(steps.to, operation.newest_auth_step);
        break;
      case OperationKind::kObserve:
        not_before(auth_.FirstStepOf(operation.pair.mod_revision()));
        break;
      default:
        break;
    }
    if (operation.IsLinearizable()) not_before(logins_.FirstStepOf(operation));
    return steps;
  }

  // Whether the keys of leases, as they were at some time of the request, let it pass.
  bool MayGetWithLeases(const Operation& operation, Steps steps) const {
    const bool by_leader = operation.kind == OperationKind::kLeaseRenew;
    const int64_t last = by_leader ? operation.newest_revision : operation.answer.revision;
    for (int64_t rev = operation.arrival.revision; rev <= last; ++rev) {
      if (MayGet(operation, NeedsAt(operation, rev), steps)) return true;
    }
    return false;
  }

  bool MayGetAnswer(const Operation& operation, Steps steps) const {
    Needs needs;
    switch (operation.kind) {
      case OperationKind::kLeaseTimeToLive:
        for (const std::string& key : operation.names) needs.reads.emplace_back(key, "");
        return MayGet(operation, needs, steps);
      case OperationKind::kLock:  // to enter the queue was a change
      case OperationKind::kCampaign:
        needs.reads.push_back(QueueSpan(operation.name));
        return MayGet(operation, needs, steps);
      default:
        return MayGetWithLeases(operation, steps);
    }
  }

  void CheckAnswer(const Operation& operation) {
    if (operation.kind == OperationKind::kKv && operation.Changed()) {
      return CountAnswer(operation);  // CheckChanges has judged it
    }
    const Steps steps = StepsOf(operation);
    if (!MayGetAnswer(operation, steps)) {
      return FailAccess("an answer that its caller might not get", operation, operation.Describe(),
                        steps);
    }
    if (operation.kind == OperationKind::kLeaseRevoke) CheckRevocation(operation);
    if (operation.kind == OperationKind::kUserGet) CheckUserGet(operation, steps);
    if (operation.kind == OperationKind::kAuthChange) CheckHasStep(operation);
    CountAnswer(operation);
  }

  void CountAnswer(const Operation& operation) {
    const Steps steps{operation.arrival.auth_step, operation.answer.auth_step};
    if (!IsEverOn(steps)) return;
    Count("request answered across a change of users", steps.from < steps.to);
    const Operation* const login = operation.caller.login;
    if (login == nullptr) return;
    Count(records_.jwt ? "JWT accepted" : "simple token accepted");
    Count("JWT accepted after a change for others",
          records_.jwt && login->answer.auth_step < steps.from);
    Count("token accepted by a member that was behind its login",
          operation.arrival.index < login->answer.index);
  }

  // If the lease's keys went at the revision of the answer, and no other request did that.
  void CheckRevocation(const Operation& revoke) {
    const int64_t revision = revoke.revision;
    if (revision > model_.revision() || records_.askers.contains(revision)) return;
    if (model_.LeaseKeys(revoke.lease, revision - 1).empty()) return;
    Operation by_name = revoke;  // its token was judged before its entry
    by_name.caller.login = nullptr;
    CheckChange(revision, {&by_name});
  }

  void CheckUserGet(const Operation& get, Steps steps) {
    const std::set<std::string> roles(get.names.begin(), get.names.end());
    const auto has_them = [&](uint64_t, const AuthState& state) {
      const AuthState::User* const user = state.Find(get.name);
      return user != nullptr && user->roles == roles;
    };
    if (Any(steps, has_them) || auth_.HasGap(steps.from, steps.to)) return;
    Fail("roles that the user did not have", get.Describe(), steps);
  }

  // --- What was refused ---

  // `judged_by`: when the token's time was looked at last.
  bool MayHaveLostToken(const Operation& operation, absl::Duration judged_by) const {
    const Operation& login = *operation.caller.login;
    const bool may_be_lost = records_.jwt
                                 ? login.answer.calendar_jumped || operation.answer.calendar_jumped
                                 : operation.arrival.index < login.answer.index ||
                                       operation.answer.loaded_index > login.arrival.index;
    return may_be_lost || judged_by + kExpirySlack >= login.call + records_.token_ttl;
  }

  bool MayBeRefused(const Operation& operation, const Needs& needs, Steps steps,
                    absl::Duration judged_by) const {
    if (auth_.HasGap(steps.from, steps.to)) return true;
    if (!IsEverOn(steps)) return false;
    const Caller& caller = operation.caller;
    if (needs.has_empty_range) return true;
    if (caller.login != nullptr && MayHaveLostToken(operation, judged_by)) return true;
    return Any(steps, [&](uint64_t step, const AuthState& state) {
      if (logins_.MayHaveEnded(operation, step)) return true;
      return !state.enabled || state.Find(caller.user) == nullptr ||
             !needs.AreMet(state, caller.user);
    });
  }

  void CheckFailure(const Operation& operation) {
    Steps steps{operation.arrival.auth_step, operation.answer.auth_step};
    // The first chunks of a RangeStream.
    if (operation.streamed && operation.response.responses_size() > 0) {
      Count("RangeStream ended after its first chunk");
      if (!MayGetWithLeases(operation, steps)) {
        FailAccess("a chunk that its caller might not get", operation, operation.Describe(), steps);
      }
    }
    if (!IsAccessError(operation.error)) return;
    if (operation.read_only && operation.IsLinearizable() && operation.caller.login == nullptr) {
      // Only the state that it would have read counts.
      steps.from = std::min(std::max(steps.from, logins_.FirstStepOf(operation)), steps.to);
    }
    const Needs needs = NeedsOf(operation, [this](int64_t lease) {
      const std::set<std::string>& keys = ever_attached_[lease];
      return std::vector<std::string>(keys.begin(), keys.end());
    });
    if (!MayBeRefused(operation, needs, steps, std::min(operation.end, operation.established))) {
      return Fail("a caller is refused whom nothing concerned", operation.Describe(), steps);
    }
    CountRefusal(operation, steps);
  }

  void CountRefusal(const Operation& operation, Steps steps) {
    Count("anonymous caller refused", operation.caller.user.empty());
    Count("token refused after its password changed", logins_.HasSurelyEnded(operation, steps.to));
    Count("JWT refused after its time", HasSurelyExpired(operation));
    if (operation.arrival.auth_step == steps.to) return;
    const bool waits =
        operation.kind == OperationKind::kLock || operation.kind == OperationKind::kCampaign;
    Count("lock refused by a change during its wait", waits);
    Count("Observe ended by a change", operation.kind == OperationKind::kObserve);
    if (operation.kind != OperationKind::kKv) return;
    Count(operation.read_only ? "read refused by a change during its wait"
                              : "write refused by a change during its wait");
  }

  // --- Logins ---

  void CheckLogin(const Operation& login) {
    const Steps steps{logins_.FirstStepOf(login), login.answer.auth_step};
    if (login.result == Result::kOk) {
      if (logins_.StepsThatMayAdmit(login).empty() && !auth_.HasGap(steps.from, steps.to)) {
        Fail("a login with a wrong or replaced password", login.Describe(), steps);
      }
      Count("login across a change of users", login.arrival.auth_step < steps.to);
      Count("login with a password that was set by its hash",
            absl::StartsWith(login.value, kHashedPasswordPrefix));
    } else if (IsWrongPassword(login.error)) {
      if (logins_.IsSurelyRight(login)) {
        Fail("the right password is refused", login.Describe(), steps);
      }
      Count("wrong password refused");
    }
  }

  // --- Changes of users and roles ---

  // Whether the change leads from the entry before to this one.
  static bool Leads(const AuthChange& change, AuthLog::Entries::const_iterator entry) {
    const AuthState& state = entry->second.state;
    const AuthState::User* const user = state.Find(change.user);
    return std::prev(entry)->second.state.After(change, user == nullptr ? "" : user->hash) == state;
  }

  void CheckSteps() {
    std::vector<const Operation*> changes;
    std::vector<const Operation*> repeated;
    for (const Operation& operation : records_.history.operations) {
      if (operation.kind != OperationKind::kAuthChange) continue;
      if (operation.result != Result::kRefused) changes.push_back(&operation);
      if (operation.retry != Retry::kNone) repeated.push_back(&operation);
    }
    const auto& entries = auth_.entries();
    for (auto entry = std::next(entries.begin()); entry != entries.end(); ++entry) {
      if (entry->second.after_gap) continue;
      const uint64_t before = std::prev(entry)->first;
      const auto explains = [&](const Operation* change) {
        if (change->call >= entry->second.first_seen) return false;
        if (change->result == Result::kOk && change->answer.auth_step < entry->first) return false;
        return Leads(change->change, entry) &&
               MayGet(*change, NeedsAt(*change, model_.revision()),
                      {std::min(change->arrival.auth_step, before), before});
      };
      if (std::any_of(changes.begin(), changes.end(), explains)) continue;
      if (const auto cause = std::ranges::find_if(repeated, explains); cause != repeated.end()) {
        Fail("a change of users that its client repeats takes effect", (*cause)->Describe(),
             {before, entry->first});
      } else {
        Fail("a change of users that nobody might ask for", "", {before, entry->first});
      }
    }
  }

  void CheckHasStep(const Operation& operation) {
    const AuthChange& change = operation.change;
    const Steps steps{operation.arrival.auth_step, operation.answer.auth_step};
    const auto shows_it = [&](uint64_t step, const AuthState& state) {
      if (!change.SetsPassword() && state.After(change, "") == state) return true;  // it was so
      return step > steps.from && Leads(change, auth_.entries().find(step));
    };
    if (!Any(steps, shows_it) && !auth_.HasGap(steps.from, steps.to)) {
      Fail("an acknowledged change of users is missing", operation.Describe(), steps);
    }
    Count("auth disabled", change.kind == AuthChange::Kind::kDisable);
    Count("user deleted", change.kind == AuthChange::Kind::kUserDelete);
    Count("password changed by neither", change.SetsPassword() && !change.password);
  }

  // --- Watches ---

  void CheckWatchRun(const WatchRun& run) {
    Operation watch;  // as far as the rules above look at it
    watch.caller = run.caller;
    watch.call = run.created_at;
    watch.arrival = run.arrival;
    Needs needs;
    needs.reads.emplace_back(run.request.key(), run.request.range_end());
    bool open = false;
    for (const auto& [time, response, position] : run.responses) {
      watch.answer = position;
      Steps steps{run.arrival.auth_step, position.auth_step};
      if (response.canceled()) {
        open = false;
        if (!IsAccessError(response.cancel_reason())) continue;
        if (!MayBeRefused(watch, needs, steps, std::min(time, watch.established))) {
          Fail("a watch ends whose caller nothing concerned", run.Describe(), steps);
        }
        Count(run.caller.user.empty() ? "anonymous watch ended by AuthEnable"
                                      : "watch ended by a change",
              !response.created());
        continue;
      }
      open = true;
      watch.established = std::min(watch.established, time);
      if (!response.created() && response.events().empty()) continue;
      if (!response.created()) {
        const int64_t last = response.events().rbegin()->kv().mod_revision();
        steps.from = std::max(steps.from, auth_.FirstStepOf(last));
        Count("event after a change for others",
              run.arrival.auth_step < steps.from && IsEverOn(steps));
      }
      if (!MayGet(watch, needs, steps)) {
        return FailAccess("a watch response that its caller might not get", watch,
                          absl::StrCat("{", response.ShortDebugString(), "}, ", run.Describe()),
                          steps);
      }
    }
    const uint64_t last = auth_.entries().rbegin()->first;
    if (open && run.open_at_end && !MayGet(watch, needs, {last, last})) {
      FailAccess("a watch outlives its permission", watch, run.Describe(), {last, last});
    }
  }

  const AccessRecords& records_;
  const Model& model_;
  const AuthLog& auth_;
  const Logins logins_;
  AccessFacts& facts_;
  std::map<int64_t, std::set<std::string>> ever_attached_;  // by lease; 0: to any
  std::vector<std::string> texts_;
};

}  // namespace

std::vector<std::string> CheckAccess(const AccessRecords& records, AccessFacts* facts) {
  AccessFacts unused;
  return AccessChecker(records, facts == nullptr ? &unused : facts).Run();
}

}  // namespace etcdd::sim
