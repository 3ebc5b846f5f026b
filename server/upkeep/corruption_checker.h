#pragma once

// Do all members hold the same data? Nothing in raft asks: an entry applied differently, or a disk
// that changes a byte, stays unseen until somebody compares hashes (behaviour BOOT-060..062).
//
//   CorruptionChecker checker(parts, options);
//   checker.CheckAtStart([](absl::Status status) { ...not OK: do not serve... });
//   checker.Start();                                   // from then on, while this member leads
//
// Three checks, all over HashKV (MAINT-026..029):
//   at start        this member's hash against those of the others at the same revision
//   periodic        the leader's hash against those of the others
//   compact hashes  what compactions left behind: it can be compared at any later time, so that
//                   followers which lag are checked too
// What differs raises the CORRUPT alarm, and the cluster takes no more writes.
//
// A standby is the exception: it causes no alarm, and counts towards no majority. It runs the
// checks itself, against the voters, because it often lacks the revision that the leader asks for.
//
// Confined to `strand`.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "mvcc/store/hash_kv.h"
#include "server/base/clock.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/membership/member.h"
#include "server/membership/peer_client.h"

namespace etcdd::server {

struct CorruptionCheckOptions {
  absl::Duration interval;      // --corrupt-check-time; 0: off
  bool compact_hashes = false;  // the gate CompactHashCheck
  absl::Duration compact_hash_interval = absl::Minutes(1);
  // How long the others have to answer, besides the time that their hashing takes.
  absl::Duration answer_timeout = absl::Seconds(7);
  bool initial = false;  // the gate InitialCorruptCheck
};

class CorruptionChecker {
 public:
  using HashDone = absl::AnyInvocable<void(absl::StatusOr<mvcc::HashKvResult>)>;
  struct Parts {
    base::Strand* strand = nullptr;
    const base::Clock* clock = nullptr;
    PeerClient* peers = nullptr;
    uint64_t cluster_id = 0;
    uint64_t member_id = 0;
    std::function<bool()> is_leader;
    std::function<std::vector<membership::Member>()> others;  // all members but this one
    // Of this member's store, as Store::HashKv, compaction_hashes and compact_revision.
    std::function<void(int64_t revision, HashDone done)> hash_kv;
    std::function<std::vector<mvcc::HashKvResult>()> compaction_hashes;
    std::function<int64_t()> compact_revision;
    // OK once everything that was committed at the call is applied here.
    std::function<void(absl::AnyInvocable<void(absl::Status)> done)> linearizable_read;
    // Raises CORRUPT for a member; 0: it is not known which.
    std::function<void(uint64_t member_id)> raise_alarm;
    // Whether this member is a standby.
    std::function<bool()> is_standby;
    // Most voters have answered this standby with its own hash, or most with another one.
    std::function<void(int64_t revision, bool differs)> on_standby_compared;
  };
  // Parts outlive the checker.
  CorruptionChecker(Parts parts, CorruptionCheckOptions options);

  // An error when a voter holds other data at this member's revision. Voters that do not
  // answer, are behind or have compacted further are skipped.
  void CheckAtStart(absl::AnyInvocable<void(absl::Status)> done);

  // Begins the checks that the options ask for. Called once.
  void Start();
  void Stop();

 private:
  struct Answer {
    uint64_t member_id;
    mvcc::HashKvResult hash;  // with the revision of the member's store
    bool is_learner;
    bool is_standby;
  };
  using Answers = std::vector<Answer>;
  struct Round;
  using Check = void (CorruptionChecker::*)();

  void Wait(absl::Duration interval, Check as_leader, Check as_standby);
  std::vector<membership::Member> OtherVoters() const;
  // Runs `done` with what those said who could answer; `took` is how long this member's own hash
  // took, and theirs will.
  void Ask(const std::vector<membership::Member>& others, int64_t revision, absl::Duration took,
           absl::AnyInvocable<void(Answers)> done);
  // Removes the answers of standbys, and logs those that differ from `own`.
  static void DropStandbys(const mvcc::HashKvResult& own, Answers* answers);

  void CheckPeriodically();
  void HashAgain(std::shared_ptr<Round> round);
  void Compare(const Round& round, const mvcc::HashKvResult& again);

  void CheckCompactHashes();
  // Compares the newest of `hashes` that all others have; those are taken from the back.
  void CheckNextCompactHash(std::vector<mvcc::HashKvResult> hashes, int checked);
  void FinishCompactHashes(int checked);
  void AlarmMinority(const mvcc::HashKvResult& own, const Answers& comparable, size_t members);

  void CheckStandby();
  void CheckStandbyCompactHash();
  void CompareWithVoters(const mvcc::HashKvResult& own, absl::Duration took, base::Task done);

  const Parts parts_;
  const CorruptionCheckOptions options_;

  bool checking_ = false;          // periodically
  bool checking_compact_ = false;  // compaction hashes
  int64_t compact_checked_ = 0;    // revision up to which all members were found equal; only grows
  int64_t undecided_ = 0;          // revision at which members differ, but not all could be asked
  bool stopped_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
