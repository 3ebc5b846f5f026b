#include "server/member/backup_queue.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"

namespace etcdd::server {
namespace {

// One slow client does not hold up the next backup. One thread reads for all, so more gain nothing.
constexpr uint64_t kRunningMin = 2;
constexpr uint64_t kRunningMax = 8;

}  // namespace

size_t BackupQueue::RunningMax() const {
  return std::clamp(gate_->limits().bytes_max / 2 / kBackupBytes, kRunningMin, kRunningMax);
}

void BackupQueue::Add(std::shared_ptr<Backup> backup) {
  waiting_.push_back(std::move(backup));
  GiveTurns();
}

void BackupQueue::Remove(const Backup* backup) {
  std::erase_if(waiting_, [backup](const auto& each) { return each.get() == backup; });
  std::erase_if(running_, [backup](const Turn& turn) { return turn.backup.get() == backup; });
  if (waiting_.empty()) return;
  // The caller may be a connection that is closing, with more backups on it.
  strand_->Post(lifetime_.Guard([this] { GiveTurns(); }));
}

void BackupQueue::GiveTurns() {
  while (!waiting_.empty() && running_.size() < RunningMax()) {
    const std::shared_ptr<Backup> next = std::move(waiting_.front());
    waiting_.pop_front();
    running_.push_back({next});
    Start(next);
  }
  if (waiting_.empty() || std::exchange(look_posted_, true)) return;
  strand_->PostAfter(absl::Seconds(1), lifetime_.Guard([this] {
    look_posted_ = false;
    EndStalled();
    GiveTurns();
  }));
}

// What an ended backup has sent stays in memory until its client reads it or is disconnected. The
// gate knows of that, so the next one asks there first.
void BackupQueue::Start(const std::shared_ptr<Backup>& backup) {
  gate_->Ask(std::min(kReplyBytesMin, gate_->limits().reply_bytes_max),
             [weak = std::weak_ptr(backup)](const absl::StatusOr<ReadGate::Pass>& pass) {
               const std::shared_ptr<Backup> wanted = weak.lock();
               if (wanted == nullptr) return;
               if (!pass.ok()) return wanted->Abort(pass.status());
               wanted->OnTurn();
             });
}

void BackupQueue::EndStalled() {
  std::vector<std::shared_ptr<Backup>> stalled;
  for (Turn& turn : running_) {
    turn.stalled_seconds = turn.backup->Stalls() ? turn.stalled_seconds + 1 : 0;
    if (turn.stalled_seconds >= kBackupStallSecondsMax) stalled.push_back(turn.backup);
  }
  stalled.resize(std::min(stalled.size(), waiting_.size()));
  for (const std::shared_ptr<Backup>& backup : stalled) {
    backup->Abort(absl::ResourceExhaustedError(
        absl::StrCat("etcdserver: the backup was ended: its client took nothing for ",
                     kBackupStallSecondsMax, " seconds while other backups waited; this member ",
                     "has memory for ", RunningMax(), " at a time")));
  }
}

}  // namespace etcdd::server
