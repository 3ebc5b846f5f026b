#pragma once

// Decides what gets a line in the audit log, so that everything gets exactly one.
//
// The answer to a write does not say whether it happened: the client may have gone, and a write
// that timed out may be applied later. So a call that proposes an entry gets its line when the
// entry is applied. Any other call gets it with its answer. An entry of this member that belongs
// to no call gets a line of its own: an expiry, or a write from before a crash.
//
// A write that waits before its proposal, to be measured or for a second look at its quotas, does
// not tell its id. Its entry is known by its user and content.
//
// Confined to the loop.

#include <compare>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/lifetime.h"
#include "server/member/state/apply_loop.h"
#include "server/rpc/audit/event.h"
#include "server/rpc/audit/queue.h"
#include "server/rpc/auditor.h"
#include "server/rpc/dispatch.h"
#include "server/rpc/request_keys.h"

namespace etcdd::audit {

// A call that was answered before its entry came waits for it so many sweeps, a second apart. Then
// its outcome is unknown. Such calls hold so many bytes at most.
inline constexpr uint64_t kDoubtSweeps = 3;
inline constexpr size_t kDoubtBytesMax = 8 << 20;

class Recorder final : private rpc::Auditor, private server::ApplyLoop::Observer {
 public:
  struct Options {
    std::vector<std::string> read_prefixes;
    // The log has this member's changes up to this revision; nothing: that is not known.
    std::optional<int64_t> logged_revision;
  };
  // Before the server starts. The three outlive the recorder.
  Recorder(server::LocalMember* server, rpc::ServiceDispatcher* dispatcher, Queue* queue,
           Options options);
  // The calls that still wait for their entries get their lines.
  ~Recorder() override;
  Recorder(const Recorder&) = delete;
  Recorder& operator=(const Recorder&) = delete;

 private:
  // An entry that is not applied yet.
  struct Proposal {
    server::ProposalId id = 0;
    std::shared_ptr<rpc::Call> call;  // null: settled
    uint64_t last_sweep = 0;          // that it outlasts
    absl::Status answer;              // not OK: the call was answered so, and has no line
  };
  // What a call without an id has in common with its entry.
  struct MatchKey {
    std::string user;
    size_t content_hash = 0;
    bool is_answered = false;  // so nobody awaits the entry
    auto operator<=>(const MatchKey&) const = default;
  };
  // Equal ones are in the order of their arrival.
  using LateProposals = std::multimap<MatchKey, Proposal>;

  // rpc::Auditor
  bool HasRoom() const override { return queue_->HasRoom(); }
  bool Records(const rpc::CallContext& call, std::string_view request) const override;
  void OnProposed(std::shared_ptr<rpc::Call> call, server::ProposalId id) override;
  void OnAnswer(rpc::Call& call, const absl::Status& status, const base::Reply& reply) override;
  void OnVerdict(rpc::CallContext& stream, std::string_view message,
                 const absl::Status& verdict) override;
  // ApplyLoop::Observer
  void BeforeApply(const apply::InternalRequest& request) override;
  void OnApplied(const Applied& applied) override;

  Proposal* Find(server::ProposalId id);
  // The proposal that this entry is, without a call if there is none.
  Proposal Take(const Applied& applied);
  Proposal Settle(Proposal& proposal);
  void GiveUp(Proposal& proposal);
  void Doubt(Proposal& proposal, const absl::Status& answer);
  void SweepLater();

  void AddLate(std::shared_ptr<rpc::Call> call);
  Proposal RemoveLate(LateProposals::iterator late);
  Proposal TakeLate(const Applied& applied);
  // Whether the line of the answer waits for an entry that may still come.
  bool AnswerLate(const rpc::Call& call, const absl::Status& status);

  bool IsAuditedRead(const rpc::KeyUse& use) const;
  void Begin(const rpc::CallContext& call);
  void RecordRequest(const rpc::CallContext& call, std::string_view request,
                     const absl::Status& status, Outcome outcome, int64_t revision);
  void RecordOwnEntry(const Applied& applied);
  void FinishEntry(const Applied& applied);

  server::LocalMember* const server_;
  rpc::Authorizer* const authorizer_;
  Queue* const queue_;
  const Options options_;

  std::deque<Proposal> proposals_;  // by id
  LateProposals late_;
  std::unordered_map<const rpc::Call*, LateProposals::iterator> late_by_call_;
  size_t doubt_bytes_ = 0;
  uint64_t sweeps_ = 0;
  bool has_timer_ = false;

  // Of the lease that the present entry revokes.
  std::vector<std::string> lease_keys_;
  uint64_t lease_key_count_ = 0;
  Event event_;  // its memory serves the next one
  base::Lifetime lifetime_;
};

}  // namespace etcdd::audit
