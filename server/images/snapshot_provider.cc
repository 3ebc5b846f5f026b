#include "server/images/snapshot_provider.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/backend.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/membership/peer_version.h"

namespace etcdd::server {
namespace {

using base::ApiError;
using base::ErrorId;

constexpr int kSnapshotPauseGrowth = 4;
// The pause stops growing once failed transfers cost no more than this on average.
constexpr uint64_t kFailedSnapshotBytesPerSecond = 512 << 10;

std::string HolderFor(raft::NodeId id) { return absl::StrCat("image for ", absl::Hex(id)); }

}  // namespace

// What is sent is not what raft has in mind but the present state: it is newer, and its image can
// be read now. Its form depends on whether the member is one of etcd.
void SnapshotProvider::Send(raft::Message message) {
  ETCDD_CHECK(message.snapshot != nullptr);
  const raft::NodeId to = message.to;
  const auto backoff = backoffs_.find(to);
  if (backoff != backoffs_.end() && parts_.clock->Monotonic() < backoff->second.retry_at) {
    return Refuse(to);
  }
  // Raft will go on behind the snapshot it has in mind until the member says what it has.
  const uint64_t next = message.snapshot->index + 1;
  auto send = [this, to, next, message = std::move(message)](ImageForm form) mutable {
    const absl::StatusOr<SnapshotPoint> state = parts_.state();
    if (!state.ok() || !SendState(*state, std::move(message), next, form).ok()) Refuse(to);
  };
  if (peers_ == nullptr) return send(ImageForm::kRecords);
  const membership::Member* member = parts_.cluster->member(to);
  if (member == nullptr) return Refuse(to);
  peers_->AskMember(
      *member, membership::VersionQuestion(), timeouts_.Question(),
      lifetime_.Guard(
          [this, to, send = std::move(send)](const absl::StatusOr<PeerReply>& reply) mutable {
            if (stopped_) return;
            const auto version = reply.ok() ? membership::ParsePeerVersion(*reply) : std::nullopt;
            if (!version.has_value()) return Refuse(to);
            send(version->is_etcdd ? ImageForm::kRecords : ImageForm::kEtcdDatabase);
          }));
}

absl::Status SnapshotProvider::SendTo(uint64_t id, uint64_t index_min, bool as_leader) {
  if (parts_.cluster->IsRemoved(id)) return ApiError(ErrorId::kMemberNotFound);
  const raft::NodeStatus raft = parts_.raft->Status();
  const bool leads = raft.soft_state.state == raft::StateType::kLeader;
  if (as_leader && !leads) return ApiError(ErrorId::kNotLeader);
  ETCDD_ASSIGN_OR_RETURN(const SnapshotPoint state, parts_.state());
  if (state.index < index_min) {
    return absl::UnavailableError(absl::StrCat("this member has applied ", state.index,
                                               " entries only, ", index_min, " are asked for"));
  }
  raft::Message message;
  message.type = raft::MessageType::kSnap;
  message.from = parts_.cluster->local_member_id();
  message.to = id;
  // Others than the leader must not be taken for it, should the member run again by then: a message
  // of the first term is out of date for everybody.
  message.term = leads ? raft.hard_state.term : 1;
  return SendState(state, std::move(message), state.index + 1, ImageForm::kRecords);
}

absl::Status SnapshotProvider::SendState(const SnapshotPoint& state, raft::Message message,
                                         uint64_t hold_entries_from, ImageForm form) {
  if (stopped_ || transport_ == nullptr || in_flight_.size() >= kSnapshotsInFlightMax) {
    return absl::UnavailableError("this member cannot send an image now");
  }
  absl::StatusOr<BackendImage> image = ImageOf(state.backend, form);
  if (!image.ok()) {
    ETCDD_LOG(kError, "failed to read the database for another member",
              {base::LogField(image.status())});
    return image.status();
  }
  // They fit together because both change on this strand only.
  ETCDD_CHECK(image->index == state.index);
  parts_.raft->HoldEntries(HolderFor(message.to), hold_entries_from);
  auto snapshot = std::make_shared<raft::Snapshot>();
  snapshot->index = state.index;
  snapshot->term = state.term;
  snapshot->conf_state = state.conf_state;
  snapshot->data = base::Bytes::Copy(state.membership_document);
  message.snapshot = std::move(snapshot);
  in_flight_.insert(message.to);
  const uint64_t bytes = state.backend->SizeInUseBytes();
  backoffs_[message.to].snapshot_bytes = bytes;
  ETCDD_LOG(kInfo, "sending merged snapshot",
            {{"from", base::LogId(parts_.cluster->local_member_id())},
             {"to", base::LogId(message.to)},
             {"snapshot-index", state.index},
             {"bytes", bytes}});
  transport_->SendSnapshot(std::move(message), std::move(image->source));
  return absl::OkStatus();
}

// Raft asks again.
void SnapshotProvider::Refuse(raft::NodeId to) {
  parts_.strand->Post(lifetime_.Guard([this, to] {
    if (!stopped_) parts_.raft->ReportSnapshot(to, false);
  }));
}

void SnapshotProvider::OnSent(raft::NodeId id, bool ok) {
  ETCDD_CHECK(in_flight_.contains(id));
  if (stopped_) return;
  parts_.raft->ReportSnapshot(id, ok);
  if (!ok) {
    BackOff(id);
    return ReleaseEntries(id);
  }
  backoffs_.erase(id);
  HoldEntriesFor(id, parts_.clock->Monotonic() + kEntriesHeldAfterSnapshot);
}

void SnapshotProvider::BackOff(raft::NodeId id) {
  std::erase_if(backoffs_,
                [this](const auto& one) { return parts_.cluster->member(one.first) == nullptr; });
  const membership::Member* const member = parts_.cluster->member(id);
  if (member == nullptr) return;
  Backoff& backoff = backoffs_[id];
  const absl::Duration grown =
      std::min({std::max(kSnapshotPauseGrowth * backoff.pause, timeouts_.election),
                absl::Seconds(backoff.snapshot_bytes / kFailedSnapshotBytesPerSecond),
                member->is_learner ? kLearnerSnapshotPauseMax : kVoterSnapshotPauseMax});
  backoff.pause = std::max(grown, timeouts_.election / 2);
  backoff.retry_at = parts_.clock->Monotonic() + backoff.pause;
  ETCDD_LOG(kWarn, "delaying the next snapshot for a member; check its disk and its network",
            {{"remote-peer-id", base::LogId(id)}, {"pause", base::LogDuration(backoff.pause)}});
}

// The member takes the image in before it can ask for the entries behind it, and then it has to
// catch up with a cluster that writes on. Without them it would need another image, and another.
void SnapshotProvider::HoldEntriesFor(raft::NodeId id, absl::Duration until) {
  parts_.strand->PostAfter(kHeldEntriesCheckInterval, lifetime_.Guard([this, id, until] {
    if (stopped_) return;
    const absl::Duration now = parts_.clock->Monotonic();
    const bool connected = transport_->ActiveSince(id).has_value();
    if (!NeedsHeldEntries(id) || (!connected && now >= until)) return ReleaseEntries(id);
    HoldEntriesFor(id, connected ? now + kEntriesHeldAfterSnapshot : until);
  }));
}

bool SnapshotProvider::NeedsHeldEntries(raft::NodeId id) const {
  const raft::NodeStatus status = parts_.raft->Status();
  for (const raft::PeerStatus& peer : status.peers) {  // empty when this member does not lead
    if (peer.id == id) return peer.match + catch_up_entries_ < status.last_index;
  }
  return false;
}

void SnapshotProvider::ReleaseEntries(raft::NodeId id) {
  ETCDD_CHECK(in_flight_.contains(id));
  in_flight_.erase(in_flight_.find(id));
  if (!in_flight_.contains(id)) parts_.raft->ReleaseEntries(HolderFor(id));
}

}  // namespace etcdd::server
