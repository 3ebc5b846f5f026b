#include "tests/sim/progress_checker.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/types/span.h"

namespace etcdd::sim {
namespace {

// A member works on a request for at most so many election timeouts after its client has gone.
constexpr int kTimeoutsOfALostRequest = 7;
// The leader raises a lease's time to at most so many.
constexpr int kTimeoutsOfTheShortestLease = 2;

// The probe for a request that must be answered in time; null for those that may wait.
const char* ProbeFor(const Operation& operation) {
  switch (operation.kind) {
    case OperationKind::kKv:
      return operation.read_only ? "progress judged of a read" : "progress judged of a write";
    case OperationKind::kLeaseTimeToLive:
    case OperationKind::kLeaseList:
      return "progress judged of a read";
    case OperationKind::kCompact:
    case OperationKind::kLeaseGrant:
    case OperationKind::kLeaseRevoke:
      return "progress judged of a write";
    case OperationKind::kLeaseRenew:
      return "progress judged of a renewal";
    default:
      return nullptr;
  }
}

// A refusal for the request's own sake is an answer. One for the cluster's sake is not.
bool IsServed(const Operation& operation) {
  if (absl::StrContains(operation.error, "too many operations")) return true;
  if (operation.result == Result::kPending || operation.result == Result::kUnknown) return false;
  if (operation.error == "context canceled") return false;
  for (const char* word : {"leader", "timed out", "deadline", "dropped", "stopped", "too many"}) {
    if (absl::StrContains(operation.error, word)) return false;
  }
  return true;
}

class StretchJudge {
 public:
  StretchJudge(const History& history, const Stretch& stretch, std::vector<std::string>* texts,
               ProgressFacts* facts)
      : history_(history),
        samples_(stretch),
        timeout_(stretch.front().election_timeout),
        texts_(texts),
        facts_(facts) {}

  void Run() {
    if (!SkipToSteadyLeader()) return;
    CheckRequests();
    CheckExpiries();
    for (const auto& [index, member] : samples_.front().members) CheckSnapshots(index);
  }

 private:
  absl::Duration begin() const { return samples_.front().time; }
  absl::Duration end() const { return samples_.back().time; }

  void Fail(const std::string& text) {
    texts_->push_back(absl::StrCat("no progress with a healthy majority from ",
                                   absl::FormatDuration(begin()), " to ",
                                   absl::FormatDuration(end()), " (election timeout ",
                                   absl::FormatDuration(timeout_), "): ", text));
  }

  // False: the stretch ends before there is one. No later change of leader excuses anything.
  bool SkipToSteadyLeader() {
    const HealthSample* first = &samples_.front();  // of the present term
    for (size_t i = 0; i < samples_.size(); ++i) {
      const HealthSample& sample = samples_[i];
      if (sample.term == 0 || sample.term != first->term) first = &sample;
      if (first->time > begin() + kTimeoutsToElect * timeout_) {
        Fail("no leader stays");
        return false;
      }
      if (sample.time >= first->time + kTimeoutsToCatchUp * timeout_) {
        samples_.remove_prefix(i);
        return true;
      }
    }
    return false;
  }

  void CheckRequests() {
    const absl::Duration limit = kTimeoutsToAnswer * timeout_;
    for (const Operation& operation : history_.operations) {
      const char* const probe = ProbeFor(operation);
      if (probe == nullptr || operation.call < begin() || operation.call + limit > end() ||
          operation.patience < limit || !samples_.front().members.contains(operation.member)) {
        continue;
      }
      ++(*facts_)[probe];
      if (IsServed(operation) && operation.end <= operation.call + limit) continue;
      return Fail("not served in time: " + operation.Describe());
    }
  }

  // When the lease must be gone, unless it is renewed after `now`. nullopt: no client granted it.
  std::optional<absl::Duration> Deadline(int64_t lease, absl::Duration now) const {
    std::optional<absl::Duration> ttl;
    absl::Duration refreshed = begin();
    for (const Operation& operation : history_.operations) {
      const bool grants = operation.kind == OperationKind::kLeaseGrant;
      if (operation.lease != lease || operation.call > now ||
          (!grants && operation.kind != OperationKind::kLeaseRenew)) {
        continue;
      }
      if (grants) ttl = absl::Seconds(operation.ttl_seconds);
      const bool known = operation.result == Result::kOk || operation.result == Result::kRefused;
      refreshed = std::max(
          refreshed, known ? operation.end : operation.call + kTimeoutsOfALostRequest * timeout_);
    }
    if (!ttl.has_value()) return std::nullopt;
    return refreshed + std::max(*ttl, kTimeoutsOfTheShortestLease * timeout_) +
           kTimeoutsToExpire * timeout_;
  }

  void CheckExpiries() {
    std::map<int64_t, absl::Duration> last_seen;
    for (const HealthSample& sample : samples_) {
      for (const auto& [index, member] : sample.members) {
        for (const int64_t lease : member.leases) last_seen[lease] = sample.time;
      }
    }
    for (const auto& [lease, seen] : last_seen) {
      const std::optional<absl::Duration> deadline = Deadline(lease, seen);
      if (!deadline.has_value()) continue;
      if (*deadline < end()) ++(*facts_)["progress judged of a lease's end"];
      if (seen <= *deadline) continue;
      return Fail(absl::StrCat("lease ", lease, " is there at ", absl::FormatDuration(seen),
                               " and had to end by ", absl::FormatDuration(*deadline)));
    }
  }

  // A member looks whether a snapshot is due when it applies an entry. So the time runs from the
  // first entry after one was seen to be due.
  void CheckSnapshots(int index) {
    uint64_t snapshot = samples_.front().members.at(index).snapshot;
    const HealthSample::Member* due = nullptr;
    absl::Duration deadline = absl::InfiniteDuration();
    for (const HealthSample& sample : samples_) {
      const HealthSample::Member& member = sample.members.at(index);
      if (due != nullptr && member.snapshot > due->snapshot) {
        due = nullptr;
        deadline = absl::InfiniteDuration();
      }
      if (std::exchange(snapshot, member.snapshot) < member.snapshot) {
        ++(*facts_)["progress judged of a snapshot"];
      }
      if (due == nullptr) {
        if (member.applied > member.snapshot + member.snapshot_count) due = &member;
      } else if (deadline == absl::InfiniteDuration()) {
        if (member.applied > due->applied) deadline = sample.time + kTimeoutsToSnapshot * timeout_;
      } else if (sample.time > deadline) {
        return Fail(absl::StrCat("m", index, " takes no snapshot: it has applied ", member.applied,
                                 " and the last one is at ", member.snapshot));
      }
    }
  }

  const History& history_;
  absl::Span<const HealthSample> samples_;
  const absl::Duration timeout_;
  std::vector<std::string>* const texts_;
  ProgressFacts* const facts_;
};

}  // namespace

std::vector<std::string> CheckProgress(const History& history,
                                       const std::vector<Stretch>& stretches,
                                       ProgressFacts* facts) {
  std::vector<std::string> texts;
  ProgressFacts unwanted;
  for (const Stretch& stretch : stretches) {
    StretchJudge(history, stretch, &texts, facts != nullptr ? facts : &unwanted).Run();
  }
  return texts;
}

}  // namespace etcdd::sim
