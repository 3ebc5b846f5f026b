#include "tests/sim/lock_checker.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "tests/sim/lease_checker.h"

namespace etcdd::sim {
namespace {

constexpr size_t kLockTextsMax = 10;

bool Enters(const Operation& operation) {
  return operation.kind == OperationKind::kLock || operation.kind == OperationKind::kCampaign;
}

bool HasOlderKey(const Model& model, const std::string& name, int64_t created, int64_t revision) {
  const auto [begin, end] = QueueSpan(name);
  const auto pairs = model.Range(begin, end, revision);
  return std::any_of(pairs.begin(), pairs.end(),
                     [created](const auto& pair) { return pair.create_revision() < created; });
}

// The create revision of the key that a request was granted; 0: there was no such key. A lock's
// header is that of the read that decided (LOCK-004), a campaign's that of its entry (ELEC-001).
int64_t CreatedAt(const Operation& granted, const Model& model) {
  const mvccpb::KeyValue* const pair = model.Get(granted.QueueKey(), granted.revision);
  return pair == nullptr ? 0 : pair->create_revision();
}

class LockChecker {
 public:
  LockChecker(const History& history, const EventLog& log, LockFacts* facts)
      : history_(history), log_(log), model_(log.model()), facts_(facts) {}

  std::vector<std::string> Run() {
    for (const Operation& operation : history_.operations) {
      if (operation.IsOfQueue()) CheckOperation(operation);
    }
    for (int64_t rev = Model::kFirstRevision + 1; rev <= log_.revision(); ++rev) {
      for (const mvccpb::Event& event : model_.events(rev)) {
        if (!IsQueueKey(event.kv().key())) continue;
        if (event.type() == mvccpb::Event::PUT) {
          CheckPut(event.kv());
        } else {
          CheckDeletion(*model_.Get(event.kv().key(), rev - 1), rev);
        }
      }
    }
    return std::move(texts_);
  }

 private:
  void Fail(const std::string& what, const Operation& operation) {
    if (texts_.size() < kLockTextsMax)
      texts_.push_back(absl::StrCat(what, ": ", operation.Describe()));
  }

  void CheckOperation(const Operation& operation) {
    by_key_[operation.QueueKey()].push_back(&operation);
    if (operation.result != Result::kOk) return;
    if (Enters(operation)) return CheckGrant(operation);
    const mvccpb::KeyValue* const own = model_.Get(operation.QueueKey(), operation.revision);
    if (operation.kind == OperationKind::kProclaim) {
      if (own == nullptr || own->create_revision() != operation.pair.create_revision() ||
          own->value() != operation.value) {
        Fail("a value was not proclaimed", operation);
      }
    } else if (operation.kind == OperationKind::kUnlock) {
      if (own != nullptr) Fail("a key outlives its Unlock", operation);
    } else if (operation.kind == OperationKind::kResign) {
      if (own != nullptr && own->create_revision() == operation.pair.create_revision()) {
        Fail("a key outlives its Resign", operation);
      }
    } else {
      CheckLeader(operation);
    }
  }

  void CheckGrant(const Operation& granted) {
    const int64_t created = CreatedAt(granted, model_);
    const bool is_lock = granted.kind == OperationKind::kLock;
    if (created == 0 || granted.pair.key() != granted.QueueKey() ||
        (!is_lock && granted.pair.create_revision() != created)) {
      return Fail("a key is granted that was not there", granted);
    }
    if (HasOlderKey(model_, granted.name, created,
                    is_lock ? granted.revision : granted.answer.revision)) {
      return Fail("two holders: an older key is in the queue", granted);
    }
    const auto [first, added] = holders_.emplace(created, &granted);
    if (!added && first->second->member != granted.member) ++facts_->granted_again_elsewhere;
    if (added && HasOlderKey(model_, granted.name, created, created)) ++facts_->waited;
  }

  void CheckLeader(const Operation& told) {
    const mvccpb::KeyValue& pair = told.pair;
    const bool observed = told.kind == OperationKind::kObserve;
    const mvccpb::KeyValue* const was =
        model_.Get(pair.key(), observed ? pair.mod_revision() : told.revision);
    if (was == nullptr || was->SerializeAsString() != pair.SerializeAsString()) {
      return Fail("a leader's pair that never was", told);
    }
    if (HasOlderKey(model_, told.name, pair.create_revision(),
                    observed ? told.answer.revision : told.revision)) {
      Fail("a leader is named that did not lead", told);
    }
  }

  void CheckPut(const mvccpb::KeyValue& pair) {
    const int64_t revision = pair.mod_revision();
    const mvccpb::KeyValue* const before = model_.Get(pair.key(), revision - 1);
    const bool keeps_value = before != nullptr && before->value() == pair.value();
    std::vector<const Operation*> askers;
    for (const Operation* operation : by_key_[pair.key()]) {
      const bool may_proclaim =
          operation->kind == OperationKind::kProclaim && operation->result != Result::kRefused;
      if (!Enters(*operation) && !may_proclaim) continue;
      // A request that finds its key there may write it again as it is.
      if (operation->value != pair.value() && !(keeps_value && Enters(*operation))) continue;
      if (operation->call >= log_.first_seen(revision)) continue;
      if (operation->result == Result::kOk && operation->answer.revision < revision) continue;
      askers.push_back(operation);
    }
    if (!askers.empty()) {
      facts_->askers[revision] = std::move(askers);
    } else if (texts_.size() < kLockTextsMax) {
      texts_.push_back(absl::StrCat("nobody asked for revision ", revision, ": ",
                                    Describe(model_.events(revision))));
    }
  }

  // Whether the request may be what deleted the pair at `revision`.
  bool GivesUp(const Operation& operation, const mvccpb::KeyValue& pair, int64_t revision) const {
    const bool resigns = operation.kind == OperationKind::kResign &&
                         operation.pair.create_revision() == pair.create_revision();
    if (!resigns && operation.kind != OperationKind::kUnlock) return false;
    if (operation.result == Result::kOk) return operation.revision == revision;
    return operation.result != Result::kRefused && operation.call < log_.first_seen(revision);
  }

  void CheckDeletion(const mvccpb::KeyValue& pair, int64_t revision) {
    facts_->askers[revision] = {nullptr};
    const std::vector<const Operation*>& operations = by_key_[pair.key()];
    const auto holder = holders_.find(pair.create_revision());
    if (holder != holders_.end()) CountAskingAgain(*holder->second, revision);
    if (std::any_of(operations.begin(), operations.end(), [&](const Operation* operation) {
          return GivesUp(*operation, pair, revision);
        })) {
      return;
    }
    const bool by_lease = LeaseMayHaveEnded(history_, pair.lease(), log_.first_seen(revision));
    if (holder == holders_.end()) {
      if (!by_lease) ++facts_->withdrawn;
    } else if (by_lease) {
      ++facts_->lost_with_lease;
    } else {
      Fail(absl::StrCat("two holders: revision ", revision,
                        " deletes a key whose holder has not given it up and whose lease lives"),
           *holder->second);
    }
  }

  void CountAskingAgain(const Operation& granted, int64_t gone) {
    for (const Operation* again : by_key_[granted.QueueKey()]) {
      if (Enters(*again) && again->result == Result::kPending && again->call > granted.end &&
          again->call < log_.first_seen(gone)) {
        ++facts_->holder_asked_and_gave_up;
      }
    }
  }

  const History& history_;
  const EventLog& log_;
  const Model& model_;
  LockFacts* const facts_;
  std::map<std::string, std::vector<const Operation*>> by_key_;
  std::map<int64_t, const Operation*> holders_;  // by the key's create revision: its first grant
  std::vector<std::string> texts_;
};

}  // namespace

std::vector<std::string> CheckLocks(const History& history, const EventLog& log, LockFacts* facts) {
  LockFacts unused;
  return LockChecker(history, log, facts == nullptr ? &unused : facts).Run();
}

int64_t WonAt(const Operation& granted, const Model& model) {
  const int64_t created = CreatedAt(granted, model);
  int64_t revision = granted.revision;
  while (revision < model.revision() && HasOlderKey(model, granted.name, created, revision)) {
    ++revision;
  }
  return revision;
}

}  // namespace etcdd::sim
