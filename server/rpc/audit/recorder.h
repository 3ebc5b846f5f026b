#pragma once

// Decides what gets a line in the audit log.
//
// Every member writes a line for each change that it applies, so the change is recorded even if its
// client or the proposing member fails. Only the proposing member knows the call. Its line adds the
// method and the client's address, and only its line sets the field `changed`.
//
// Other audited calls, such as reads and refusals, are logged when they are answered. A write that
// failed before its entry was applied is logged later, since that entry may still be applied.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "server/base/lifetime.h"
#include "server/member/state/apply_loop.h"
#include "server/rpc/audit/event.h"
#include "server/rpc/audit/queue.h"
#include "server/rpc/auditor.h"
#include "server/rpc/dispatch.h"
#include "server/rpc/request_keys.h"

namespace etcdd::audit {

// A call that was answered before its entry was applied waits kDoubtSweeps sweeps, a second apart,
// for it. Then its outcome is logged as unknown. Such calls hold at most kDoubtBytesMax.
inline constexpr uint64_t kDoubtSweeps = 3;
inline constexpr size_t kDoubtBytesMax = 8 << 20;

class Recorder final : private rpc::Auditor, private server::ApplyLoop::Observer {
 public:
  // Before the server starts. The three outlive the recorder. `logged_index`: LogEnd::index.
  Recorder(server::LocalMember* server, rpc::ServiceDispatcher* dispatcher, Queue* queue,
           std::vector<std::string> read_prefixes, std::optional<uint64_t> logged_index);
  // The calls that still wait for their entries get their lines.
  ~Recorder() override;
  Recorder(const Recorder&) = delete;
  Recorder& operator=(const Recorder&) = delete;

  // The index and the revision up to which the entries are recorded.
  Event::Facts Position() const;

 private:
  // An entry that is not applied yet.
  struct Proposal {
    std::shared_ptr<rpc::Call> call;
    uint64_t last_sweep = 0;  // it is given up when `sweeps_` exceeds this
    absl::Status answer;      // not OK: the client got this error, which is not logged yet
  };

  // rpc::Auditor
  bool HasRoom() const override { return queue_->HasRoom(); }
  bool Records(const rpc::CallContext& call, std::string_view request) const override;
  void OnAnswer(rpc::Call& call, const absl::Status& status, const base::Reply& reply) override;
  void OnVerdict(rpc::CallContext& stream, std::string_view message,
                 const absl::Status& verdict) override;
  // ApplyLoop::Observer
  void BeforeApply(const apply::InternalRequest& request) override;
  void OnApplied(const Applied& applied) override;
  void OnMembersChanged(uint64_t index, const raft::ConfChange& change) override;
  void OnSwitched(uint64_t first) override { RecordGap(first, "snapshot"); }
  bool CanFollow() const override { return queue_->CanFollow(); }

  void OnProposed(const auth::AuthInfo& who, server::ProposalId id);
  // Removes and returns the proposal with this id. Its `call` is null if there is none.
  Proposal Take(server::ProposalId id);
  void GiveUp(server::ProposalId id);
  void SweepLater();

  bool IsAuditedRead(const rpc::KeyUse& use) const;
  void Begin(const rpc::CallContext& call);
  void RecordRequest(const rpc::CallContext& call, std::string_view request,
                     const absl::Status& status, Outcome outcome, int64_t revision);
  bool IsAnonymous(std::string_view user) const;

  // Advances `logged_` to `index`. Returns false if the entry is already recorded.
  bool MoveTo(uint64_t index);
  bool IsSurelyOwn(server::ProposalId id) const;
  void RecordWithoutCall(const Applied& applied);
  void FinishEntry(const Applied& applied);
  // For the entries from `first` to the last applied one.
  void RecordGap(uint64_t first, std::string_view cause);
  void PushEntry(uint64_t index, int64_t revision);

  server::LocalMember* const server_;
  rpc::Authorizer* const authorizer_;
  Queue* const queue_;
  const std::vector<std::string> read_prefixes_;
  // The last entry that was recorded. nullopt: an earlier run may have recorded the next one.
  std::optional<uint64_t> logged_;

  absl::flat_hash_map<server::ProposalId, Proposal> proposals_;
  size_t doubt_bytes_ = 0;
  uint64_t sweeps_ = 0;
  bool has_timer_ = false;

  // Of the lease that the present entry revokes.
  std::vector<std::string> lease_keys_;
  uint64_t lease_key_count_ = 0;
  std::string method_;  // of the event, if it has no call
  Event event_;         // its memory serves the next one
  base::Lifetime lifetime_;
};

}  // namespace etcdd::audit
