#include "server/upkeep/corruption_checker.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/json.h"
#include "server/base/log.h"
#include "server/membership/peer_hash.h"

namespace etcdd::server {
namespace {

// A member hashes beside its other work: it may take this many times as long as this one did.
constexpr int kSlowerHashFactor = 4;

// The answer to GET /members/hashkv; nullopt when it has no hash for the revision.
std::optional<mvcc::HashKvResult> ParseAnswer(const PeerReply& reply) {
  const auto object = base::ParseJson(reply.body);
  if (reply.status != 200 || !object.is_object()) return std::nullopt;
  const auto number = [](const nlohmann::json& in, const char* key) {
    const auto found = in.find(key);
    return found != in.end() && found->is_number_integer() ? found->get<int64_t>() : 0;
  };
  mvcc::HashKvResult result;
  result.hash = static_cast<uint32_t>(number(object, "hash"));
  result.compact_revision = number(object, "compact_revision");
  result.hash_revision = number(object, "hash_revision");
  const auto header = object.find("header");
  if (header != object.end() && header->is_object()) result.revision = number(*header, "revision");
  return result;
}

bool IsAnswerOfStandby(const PeerReply& reply) {
  return base::ParseJson(reply.body)
      .contains(membership::kHashStandbyKey);
}

std::vector<std::string> IdTexts(const std::vector<uint64_t>& ids) {
  std::vector<std::string> texts;
  for (const uint64_t id : ids) texts.push_back(base::LogId(id));
  return texts;
}

}  // namespace

// One periodic check.
struct CorruptionChecker::Round {
  mvcc::HashKvResult own;
  Answers answers;
};

CorruptionChecker::CorruptionChecker(Parts parts, CorruptionCheckOptions options)
    : parts_(std::move(parts)), options_(options) {}

void CorruptionChecker::Start() {
  if (options_.interval > absl::ZeroDuration()) {
    Wait(options_.interval, &CorruptionChecker::CheckPeriodically,
         &CorruptionChecker::CheckStandby);
  }
  if (options_.compact_hashes) {
    Wait(options_.compact_hash_interval, &CorruptionChecker::CheckCompactHashes,
         &CorruptionChecker::CheckStandbyCompactHash);
  }
  // No alarm records that a standby is corrupt, so it must find out again after a restart.
  const bool has_checks =
      options_.initial || options_.compact_hashes || options_.interval > absl::ZeroDuration();
  if (has_checks && parts_.is_standby()) CheckStandby();
}

void CorruptionChecker::Stop() { stopped_ = true; }

void CorruptionChecker::Wait(absl::Duration interval, Check as_leader, Check as_standby) {
  parts_.strand->PostAfter(interval, lifetime_.Guard([this, interval, as_leader, as_standby] {
    if (stopped_) return;
    if (parts_.is_leader()) (this->*as_leader)();
    if (parts_.is_standby()) (this->*as_standby)();
    Wait(interval, as_leader, as_standby);
  }));
}

std::vector<membership::Member> CorruptionChecker::OtherVoters() const {
  std::vector<membership::Member> voters = parts_.others();
  std::erase_if(voters, [](const membership::Member& member) { return member.is_learner; });
  return voters;
}

void CorruptionChecker::DropStandbys(const mvcc::HashKvResult& own, Answers* answers) {
  for (const Answer& answer : *answers) {
    if (answer.is_standby && answer.hash.compact_revision == own.compact_revision &&
        answer.hash.hash != own.hash) {
      ETCDD_LOG(kError, "a standby holds other data than the leader; start it with an empty disk",
                {{"member-id", base::LogId(answer.member_id)}});
    }
  }
  std::erase_if(*answers, [](const Answer& answer) { return answer.is_standby; });
}

void CorruptionChecker::Ask(const std::vector<membership::Member>& others, int64_t revision,
                            absl::Duration took, absl::AnyInvocable<void(Answers)> done) {
  struct Asked {
    Answers answers;
    size_t waiting = 0;
    absl::AnyInvocable<void(Answers)> done;
  };
  if (others.empty()) return done({});
  auto asked = std::make_shared<Asked>();
  asked->waiting = others.size();
  asked->done = std::move(done);
  PeerRequest request;
  request.path = "/members/hashkv";
  request.content_type = "application/json";
  request.headers = {{"X-Etcd-Cluster-ID", base::LogId(parts_.cluster_id)}};
  for (const membership::Member& member : others) {
    nlohmann::json body;
    body["revision"] = revision;
    if (member.is_learner) body[membership::kHashStandbyKey] = true;
    request.body = body.dump();
    parts_.peers->AskMember(
        member, request, options_.answer_timeout + kSlowerHashFactor * took,
        lifetime_.Guard([this, asked, id = member.id,
                         is_learner = member.is_learner](absl::StatusOr<PeerReply> reply) {
          auto hash = reply.ok() ? ParseAnswer(*reply) : std::nullopt;
          if (hash.has_value()) {
            asked->answers.push_back({id, *hash, is_learner, IsAnswerOfStandby(*reply)});
          } else {
            ETCDD_LOG(
                kWarn, "failed hash kv request",
                {{"remote-peer-id", base::LogId(id)},
                 {"error", reply.ok() ? reply->body : std::string(reply.status().message())}});
          }
          if (--asked->waiting == 0) asked->done(std::move(asked->answers));
        }));
  }
}

// --- At start (BOOT-060) -------------------------------------------------------------------------

void CorruptionChecker::CheckAtStart(absl::AnyInvocable<void(absl::Status)> done) {
  const std::string self = base::LogId(parts_.member_id);
  ETCDD_LOG(kInfo, "starting initial corruption check",
            {{"local-member-id", self}, {"timeout", base::LogDuration(options_.answer_timeout)}});
  const absl::Duration began = parts_.clock->Monotonic();
  parts_.hash_kv(0, lifetime_.Guard([this, self, began, done = std::move(done)](
                                        absl::StatusOr<mvcc::HashKvResult> own) mutable {
    if (!own.ok()) return done(own.status());
    Ask(OtherVoters(), own->hash_revision, parts_.clock->Monotonic() - began,
        [self, own = *own, done = std::move(done)](Answers answers) mutable {
          bool same = true;
          for (const Answer& answer : answers) {
            if (answer.hash.compact_revision != own.compact_revision ||
                answer.hash.hash == own.hash) {
              continue;
            }
            same = false;
            ETCDD_LOG(kWarn, "found different hash values from remote peer",
                      {{"local-member-id", self},
                       {"local-member-revision", own.hash_revision},
                       {"local-member-compact-revision", own.compact_revision},
                       {"local-member-hash", own.hash},
                       {"remote-peer-id", base::LogId(answer.member_id)},
                       {"remote-peer-revision", answer.hash.revision},
                       {"remote-peer-compact-revision", answer.hash.compact_revision},
                       {"remote-peer-hash", answer.hash.hash}});
          }
          if (same) {
            ETCDD_LOG(
                kInfo, "initial corruption checking passed; no corruption",
                {{"local-member-id", self}, {"number-of-peers-checked", answers.size()}});
            return done(absl::OkStatus());
          }
          const absl::Status status =
              absl::DataLossError(absl::StrCat(self, " found data inconsistency with peers"));
          ETCDD_LOG(kError, "checkInitialHashKV failed", {base::LogField(status)});
          done(status);
        });
  }));
}

// --- Periodic (BOOT-061) -------------------------------------------------------------------------

void CorruptionChecker::CheckPeriodically() {
  if (std::exchange(checking_, true)) return;  // a large store, or a short interval
  const absl::Duration began = parts_.clock->Monotonic();
  parts_.hash_kv(0, lifetime_.Guard([this, began](absl::StatusOr<mvcc::HashKvResult> own) {
    if (stopped_) return;
    if (!own.ok()) {  // overtaken by a compaction
      checking_ = false;
      return;
    }
    Ask(parts_.others(), own->hash_revision, parts_.clock->Monotonic() - began,
        [this, own = *own](Answers answers) {
          DropStandbys(own, &answers);
          HashAgain(std::make_shared<Round>(Round{own, std::move(answers)}));
        });
  }));
}

// After a linearizable read this member has applied whatever the others had when they answered.
void CorruptionChecker::HashAgain(std::shared_ptr<Round> round) {
  parts_.linearizable_read([this, alive = lifetime_.token(), round](absl::Status status) {
    if (!alive || stopped_) return;
    if (!status.ok()) {
      ETCDD_LOG(kWarn, "failed linearizable read of a corruption check", {base::LogField(status)});
      checking_ = false;
      return;
    }
    parts_.hash_kv(0, [this, alive, round](absl::StatusOr<mvcc::HashKvResult> again) {
      if (!alive || stopped_) return;
      checking_ = false;
      if (again.ok() && parts_.is_leader()) Compare(*round, *again);
    });
  });
}

// One alarm at most: it already stops all writes, and a damaged leader would accuse everybody.
void CorruptionChecker::Compare(const Round& round, const mvcc::HashKvResult& again) {
  const mvcc::HashKvResult& own = round.own;
  std::optional<uint64_t> damaged;
  if (again.hash_revision == own.hash_revision && again.compact_revision == own.compact_revision &&
      again.hash != own.hash) {
    damaged = parts_.member_id;
    ETCDD_LOG(kWarn, "found hash mismatch",
              {{"revision-1", own.hash_revision},
               {"compact-revision-1", own.compact_revision},
               {"hash-1", own.hash},
               {"revision-2", again.hash_revision},
               {"compact-revision-2", again.compact_revision},
               {"hash-2", again.hash}});
  }
  const int64_t compact_revision = parts_.compact_revision();
  for (const Answer& answer : round.answers) {
    const mvcc::HashKvResult& theirs = answer.hash;
    const char* found = nullptr;
    if (theirs.revision > again.revision) {
      found = "revision from follower must be less than or equal to leader's";
    } else if (theirs.compact_revision > compact_revision) {
      found = "compact revision from follower must be less than or equal to leader's";
    } else if (theirs.compact_revision == own.compact_revision && theirs.hash != own.hash) {
      found = "same compact revision then hashes must match";
    }
    if (found == nullptr) continue;
    if (!damaged.has_value()) damaged = answer.member_id;
    ETCDD_LOG(kWarn, found,
              {{"leader-revision", again.revision},
               {"leader-compact-revision", own.compact_revision},
               {"leader-hash", own.hash},
               {"follower-revision", theirs.revision},
               {"follower-compact-revision", theirs.compact_revision},
               {"follower-hash", theirs.hash},
               {"follower-peer-id", base::LogId(answer.member_id)}});
  }
  ETCDD_LOG(kInfo, "finished peer corruption check",
            {{"number-of-peers-checked", round.answers.size()}});
  if (damaged.has_value()) parts_.raise_alarm(*damaged);
}

// --- Compaction hashes (BOOT-062) ----------------------------------------------------------------

void CorruptionChecker::CheckCompactHashes() {
  if (std::exchange(checking_compact_, true)) return;
  ETCDD_LOG(kInfo, "starting compact hash check",
            {{"local-member-id", base::LogId(parts_.member_id)},
             {"timeout", base::LogDuration(options_.answer_timeout)}});
  CheckNextCompactHash(parts_.compaction_hashes(), 0);
}

void CorruptionChecker::CheckNextCompactHash(std::vector<mvcc::HashKvResult> hashes, int checked) {
  if (hashes.empty() || hashes.back().hash_revision <= compact_checked_) {
    return FinishCompactHashes(checked);
  }
  const mvcc::HashKvResult own = hashes.back();
  hashes.pop_back();
  const size_t voters = OtherVoters().size();
  // The others have it stored as well: nobody hashes anything.
  Ask(parts_.others(), own.hash_revision, absl::ZeroDuration(),
      [this, own, voters, hashes = std::move(hashes), checked](Answers answers) mutable {
        if (stopped_) return;
        std::erase_if(answers, [&own](const Answer& answer) {
          return answer.hash.compact_revision != own.compact_revision;
        });
        DropStandbys(own, &answers);
        // A learner that has not answered may be a standby, so nothing waits for it.
        const size_t others =
            voters + static_cast<size_t>(std::ranges::count(answers, true, &Answer::is_learner));
        const bool same = std::all_of(
            answers.begin(), answers.end(),
            [&own](const Answer& answer) { return answer.hash.hash == own.hash; });
        if (!same) {
          AlarmMinority(own, answers, others + 1);
          return FinishCompactHashes(checked + 1);
        }
        if (answers.size() < others)
          return CheckNextCompactHash(std::move(hashes), checked + 1);
        // Equal here: equal at all compactions before.
        compact_checked_ = own.hash_revision;
        ETCDD_LOG(kInfo, "successfully checked hash on whole cluster",
                  {{"number-of-peers-checked", answers.size()},
                   {"revision", own.hash_revision},
                   {"compactRevision", own.compact_revision}});
        FinishCompactHashes(checked + 1);
      });
}

void CorruptionChecker::FinishCompactHashes(int checked) {
  checking_compact_ = false;
  ETCDD_LOG(kInfo, "finished compaction hash check", {{"number-of-hashes-checked", checked}});
}

void CorruptionChecker::AlarmMinority(const mvcc::HashKvResult& own, const Answers& comparable,
                                      size_t members) {
  std::map<uint32_t, std::vector<uint64_t>> ids_by_hash;
  ids_by_hash[own.hash].push_back(parts_.member_id);
  for (const Answer& answer : comparable) ids_by_hash[answer.hash.hash].push_back(answer.member_id);
  const size_t quorum = members / 2 + 1;
  const bool has_majority =
      std::any_of(ids_by_hash.begin(), ids_by_hash.end(),
                  [&](const auto& each) { return each.second.size() >= quorum; });
  // Somebody who is still compacting may decide it next time.
  const bool all_asked = comparable.size() + 1 == members;
  if (!has_majority && !all_asked &&
      std::exchange(undecided_, own.hash_revision) != own.hash_revision) {
    return;
  }
  if (!has_majority) {
    ETCDD_LOG(kError,
              "Detected compaction hash mismatch but cannot identify the corrupted members, so "
              "intentionally set the memberID as 0",
              {{"leader-id", base::LogId(parts_.member_id)},
               {"leader-revision", own.hash_revision},
               {"leader-compact-revision", own.compact_revision},
               {"leader-hash", own.hash}});
    return parts_.raise_alarm(0);
  }
  for (const auto& [hash, ids] : ids_by_hash) {
    if (ids.size() >= quorum) continue;
    ETCDD_LOG(kError, "Detected compaction hash mismatch",
              {{"leader-id", base::LogId(parts_.member_id)},
               {"leader-revision", own.hash_revision},
               {"leader-compact-revision", own.compact_revision},
               {"leader-hash", own.hash},
               {"peer-hash", hash},
               {"peer-ids", IdTexts(ids)},
               {"quorum-exist", true}});
    for (const uint64_t id : ids) parts_.raise_alarm(id);
  }
}

// --- A standby's own checks ----------------------------------------------------------------------

void CorruptionChecker::CheckStandby() {
  if (std::exchange(checking_, true)) return;
  const absl::Duration began = parts_.clock->Monotonic();
  parts_.hash_kv(0, lifetime_.Guard([this, began](absl::StatusOr<mvcc::HashKvResult> own) {
    const auto finish = [this] { checking_ = false; };
    if (stopped_ || !own.ok()) return finish();
    CompareWithVoters(*own, parts_.clock->Monotonic() - began, finish);
  }));
}

void CorruptionChecker::CheckStandbyCompactHash() {
  const std::vector<mvcc::HashKvResult> hashes = parts_.compaction_hashes();
  if (hashes.empty() || std::exchange(checking_compact_, true)) return;
  CompareWithVoters(hashes.back(), absl::ZeroDuration(), [this] { checking_compact_ = false; });
}

// A single voter that differs may be the corrupt one, so only a majority decides.
void CorruptionChecker::CompareWithVoters(const mvcc::HashKvResult& own, absl::Duration took,
                                          base::Task done) {
  const std::vector<membership::Member> voters = OtherVoters();
  Ask(voters, own.hash_revision, took,
      [this, own, quorum = voters.size() / 2 + 1, done = std::move(done)](Answers answers) mutable {
        std::map<uint32_t, size_t> voters_by_hash;
        for (const Answer& answer : answers) {
          if (stopped_ || answer.hash.compact_revision != own.compact_revision) continue;
          if (++voters_by_hash[answer.hash.hash] != quorum) continue;
          parts_.on_standby_compared(own.hash_revision, answer.hash.hash != own.hash);
        }
        done();
      });
}

}  // namespace etcdd::server
