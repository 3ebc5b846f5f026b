#include "server/member/entry_proposer.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "proto/parse.h"
#include "server/apply/auth_requests.h"
#include "server/apply/disputed.h"
#include "server/apply/etcd_log.h"
#include "server/base/api_error.h"
#include "server/base/status_macros.h"
#include "server/member/etcd_server_limits.h"

namespace etcdd::server {
namespace {

using apply::RequestKind;
using base::ApiError;
using base::ErrorId;

bool AddsAuthRecord(RequestKind kind) {
  using enum apply::AuthRequestKind;
  return kind == ToRequestKind(kUserAdd) || kind == ToRequestKind(kUserGrantRole) ||
         kind == ToRequestKind(kRoleAdd) || kind == ToRequestKind(kRoleGrantPermission);
}

}  // namespace

ProposalId EntryProposer::Propose(RequestKind kind, std::string_view body, Done done,
                                  Proposer proposer, const auth::AuthInfo& who) {
  const auto refuse = [&done](absl::Status status) {
    done(std::move(status), {});
    return ProposalId{0};
  };
  if (parts_.member->stopped()) return refuse(ApiError(ErrorId::kStopped));
  if (IsOverloaded(body.size())) return refuse(ApiError(ErrorId::kTooManyRequests));
  const uint64_t bytes_max =
      std::min(parts_.options->request_bytes_max, parts_.memory->request_bytes_max);
  // BodyForLog may parse the body, which takes long if it is large.
  if (body.size() > bytes_max) return refuse(ApiError(ErrorId::kRequestTooLarge));
  const absl::StatusOr<apply::LogBody> for_log = apply::BodyForLog(kind, body);
  if (!for_log.ok()) return refuse(for_log.status());
  if (for_log->rewritten) body = *for_log->rewritten;
  absl::Status allowed = CheckOtherReleases(kind, body, who);
  if (allowed.ok() && AddsAuthRecord(kind)) allowed = parts_.index_guard->CheckAuthRecord();
  if (!allowed.ok()) return refuse(std::move(allowed));

  const uint64_t id = parts_.proposals->ids().Next();
  const bool is_expiry = proposer == Proposer::kLeaderOnly && kind == RequestKind::kLeaseRevoke;
  const apply::RequestHeader header{id, who.username,
                                    apply::RevisionForLog(kind, who, parts_.state->auth()),
                                    proposer == Proposer::kMemberItself || is_expiry};
  auto encoded = apply::EncodeForLog(parts_.versions->level(), header, kind, body);
  if (!encoded.ok()) return refuse(encoded.status());
  base::Bytes data = *std::move(encoded);
  if (data.size() > bytes_max) return refuse(ApiError(ErrorId::kRequestTooLarge));  // KV-083
  parts_.proposals->Add(id, kind, data.size(), who, std::move(done));
  if (proposer == Proposer::kLeaderOnly) {
    parts_.raft->ProposeAsLeader(id, std::move(data));
  } else if (proposer == Proposer::kAnyone && IsDataWrite(kind)) {
    parts_.raft->Propose(id, std::move(data), consensus::WriterId{who.client, who.connection});
  } else {
    parts_.raft->Propose(id, std::move(data), std::nullopt);
  }
  return id;
}

bool EntryProposer::IsOverloaded(size_t body_bytes) const {
  const RequestWaiter& waiter = parts_.proposals->waiter();
  // Memory limits the writes that wait here. If they counted, one client of this member could get
  // its other clients refused.
  const bool behind = parts_.raft->node().committed() >
                      parts_.apply->index() + kUnappliedEntriesMax + waiter.size();
  const uint64_t shares = kWaitingProposalShares + (body_bytes <= kSmallProposalBytesMax ? 1 : 0);
  return (behind && !parts_.apply->suspended()) ||
         waiter.waiting_bytes() > shares * parts_.memory->requests_bytes_max;
}

absl::Status EntryProposer::CheckOtherReleases(RequestKind kind, std::string_view body,
                                               const auth::AuthInfo& who) const {
  const Versions& versions = *parts_.versions;
  ReplicatedState& state = *parts_.state;
  // After a restart a member of etcd that is away has not told its version.
  const bool has_met_etcd = state.cluster().met_etcd() || parts_.options->joined_release;
  if (versions.beside_etcd() || (has_met_etcd && !versions.OthersSupport(1))) {
    ETCDD_RETURN_IF_ERROR(apply::CheckUndisputed(kind, body, who, state.auth()));
  }
  if (!versions.beside_other_rules()) return absl::OkStatus();
  return apply::CheckAlikeInAllReleases(kind, body, {&state.auth(), &state.lessor(), who});
}

void EntryProposer::ProposeMemberChange(raft::ConfChangeType type, uint64_t id, std::string context,
                                        Done done) {
  if (parts_.member->stopped()) return done(ApiError(ErrorId::kStopped), {});
  raft::ConfChange change;
  change.id = parts_.proposals->ids().Next();
  change.type = type;
  change.node_id = id;
  change.context = base::Bytes::Copy(context);
  parts_.proposals->AddMemberChange(change, std::move(done));
  parts_.raft->ProposeConfChange(change);
}

}  // namespace etcdd::server
