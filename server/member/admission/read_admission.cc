#include "server/member/admission/read_admission.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/member/admission/client_reading.h"

namespace etcdd::server {
namespace {

using Turn = base::MemoryQueue::Turn;

// The reads of each size are up to eight times as long as those of the size before.
constexpr size_t kSizes = 5;
// Short reads keep the readers busy with so many bytes, and long ones with busy_reads_.
constexpr uint64_t kBusyBytes = 16 << 20;
// So many replies, with kBusyBytes in all, keep a connection busy while the next ones are built.
constexpr int kBusyReplies = 2;
// A read does not wait for replies that are more than so many times as long.
constexpr uint64_t kAwaitedLengthRatio = 4;
// One slow client does not hold up the next backup. One thread reads for all, so more gain nothing.
constexpr uint64_t kBackupsMin = 2;
constexpr uint64_t kBackupsMax = 8;

}  // namespace

ReadAdmission::ReadAdmission(base::Strand* strand, const base::Clock* clock,
                             base::ClientMemory* clients, const MemoryBudget* budget,
                             absl::Duration timeout, int processors)
    : strand_(strand),
      clock_(clock),
      clients_(clients),
      budget_(budget),
      timeout_(std::max(timeout, kReadWaitMin)),
      busy_reads_(Positive(processors + 2)) {
  while (lanes_.size() < 2 * kSizes) lanes_.emplace_back(&running_, clients, clock, timeout_);
}

// Three quarters, so that it also fits while other clients go on working.
uint64_t ReadAdmission::reply_bytes_max() const {
  const int64_t when_idle =
      clients_->TransientRoom(nullptr) + clients_->transient.bytes() - clients_->arriving.bytes();
  return std::min(budget_->reply_bytes_max, std::max(Positive(when_idle) / 4 * 3, kSmallReadBytes));
}

absl::Status ReadAdmission::TooLong(uint64_t bytes) const {
  const uint64_t most = reply_bytes_max();
  return base::RequestError(absl::StatusCode::kResourceExhausted,
                            absl::StrCat("grpc: trying to send message larger than max (",
                                         std::max(bytes, most + 1), " vs. ", most, ")"));
}

bool ReadAdmission::has_waiting() const {
  return std::ranges::any_of(lanes_, [](const auto& lane) { return lane.waiting() > 0; });
}

// Each read leaves a quarter of its size, so that many equal reads leave room for shorter ones.
uint64_t ReadAdmission::RoomInPool(const base::MemoryOwner* owner) const {
  const int64_t weight = base::MemoryOwner::Weight(owner, base::kTransient);
  const int64_t left_for_claim = std::min(static_cast<int64_t>(claimed_), 16 * weight);
  const uint64_t room = Positive(clients_->TransientRoom(owner) - left_for_claim) / 5 * 4;
  // Whatever requests hold. It falls steeply, so that unread replies cannot pile up in it.
  const uint64_t longest = reply_bytes_max();
  const uint64_t replies = running_bytes() + backups_.bytes() + Positive(clients_->unread());
  const uint64_t assured = Less(longest, 4 * Less(replies, longest / 16));
  return std::max({room, assured, kTinyReadBytes});
}

// The pool lends what caches hold, and what the allocator has not returned yet. Only the reserve is
// always there, so beyond it the kernel's figure decides.
uint64_t ReadAdmission::RoomBesideCaches() const {
  return std::max({Positive(clients_->resident_bytes_max - clients_->held()),
                   Positive(clients_->reserve_bytes - clients_->transient.bytes()),
                   kSmallReadBytes});
}

uint64_t ReadAdmission::Room(const base::MemoryOwner* owner) const {
  return std::min({RoomInPool(owner), RoomBesideCaches(), reply_bytes_max()});
}

uint64_t ReadAdmission::Spare() const {
  if (has_waiting()) return 0;
  return Less(std::min(running_bytes_max(), kBusyBytes) / 2, running_bytes()) / 4;
}

uint64_t ReadAdmission::backups_bytes_max() const {
  return std::clamp(running_bytes_max() / 2 / kBackupBytes, kBackupsMin, kBackupsMax) *
         kBackupBytes;
}

void ReadAdmission::Ask(base::MemoryOwner* owner, uint64_t bytes,
                        base::MemoryQueue::OnPermit on_permit, Length length) {
  if (!stopped_.ok()) return on_permit(stopped_);
  if (bytes > reply_bytes_max()) return on_permit(TooLong(bytes));
  size_t size = 0;
  while (size + 1 < kSizes && bytes > kSmallReadBytes << (3 * size)) ++size;
  lanes_[2 * size + (length == Length::kGuessed ? 1 : 0)].Add(owner, bytes, std::move(on_permit));
  LetIn();
}

// A read does not wait for a stalled reply: its client may want to read a later one first. Each
// such reply lets one more be built, so a read passes many stalled ones in a few seconds.
bool ReadAdmission::IsConnectionBusy(const base::MemoryQueue::Waiter& read) const {
  if (read.owner == nullptr || read.bytes <= kSmallReadBytes) return false;
  const absl::Duration now = clock_->Monotonic();
  int replies = 0;
  uint64_t bytes = 0;
  for (const auto& [stream, reply] : read.owner->long_replies) {
    if (now - reply.changed_at >= kStalledReplyTime) {
      --replies;
    } else if (reply.unsent_bytes <= kAwaitedLengthRatio * read.bytes) {
      ++replies;
      bytes += reply.unsent_bytes;
    }
  }
  return replies >= kBusyReplies && bytes >= kBusyBytes;
}

bool ReadAdmission::IsReading(const base::MemoryOwner* owner) const {
  return IsReadingReplies(owner, clock_->Monotonic());
}

AdmissionQueue::Decision ReadAdmission::Decide(size_t lane, uint64_t room,
                                               base::MemoryQueue::Waiter& read) {
  read.bytes = std::min(read.bytes, reply_bytes_max());
  // The readers serve first come, first served. So only a few reads of a lane wait there.
  const uint64_t running = lanes_[lane].bytes();
  const auto most = std::min(running_bytes_max(), std::max(kBusyBytes, busy_reads_ * read.bytes));
  if (running > 0 && running + read.bytes > most) return {Turn::kAllWait};
  if (lane % 2 == 1) {
    // Long guesses that do not fit would take all the room for nothing.
    if (read.bytes > Room(read.owner.get()) || IsConnectionBusy(read)) {
      read.bytes = std::min(room, kSmallReadBytes);
    }
    return {Turn::kGrant};
  }
  if (IsConnectionBusy(read)) return {Turn::kSkipOwner};
  if (read.bytes > room) {
    const int64_t own = read.owner != nullptr ? read.owner->bytes[base::kTransient] : 0;
    clients_->reads_wait |= Positive(own) < read.bytes / 4;
    const int64_t weight = base::MemoryOwner::Weight(read.owner.get(), base::kTransient);
    // A client that reads its earlier replies waits only for its own link.
    if (Positive(weight) >= read.bytes / 4) return {Turn::kSkipOwner, !IsReading(read.owner.get())};
    claimed_ = std::max(claimed_, read.bytes);
    return {Turn::kAllWait, /*lacks_memory=*/true};
  }
  if (read.bytes <= RoomBesideCaches()) return {Turn::kGrant};
  wanted_ = std::max(wanted_, read.bytes);
  return {Turn::kAllWait, /*lacks_memory=*/true};
}

// What an ended backup has sent stays until its client reads it, so the next one needs room.
void ReadAdmission::LetInBackups() {
  backups_.LetIn([this](const base::MemoryQueue::Waiter& next) {
    if (backups_.bytes() >= backups_bytes_max()) return Turn::kAllWait;
    return RoomInPool(next.owner.get()) >= kBackupBytes ? Turn::kGrant : Turn::kSkipOwner;
  });
  // A backup waits for a running one however long that takes.
  if (backups_.waiting() == 0 || backups_.bytes() > 0) {
    backups_stalled_since_ = absl::InfiniteDuration();
    return;
  }
  const absl::Duration now = clock_->Monotonic();
  backups_stalled_since_ = std::min(backups_stalled_since_, now);
  if (now - backups_stalled_since_ < timeout_) return;
  backups_stalled_since_ = absl::InfiniteDuration();
  backups_.RefuseAll(MemoryTimeoutError());
}

void ReadAdmission::LetIn() {
  // A read that asks from a callback is served by the next check.
  if (!std::exchange(letting_in_, true)) {
    claimed_ = wanted_ = 0;
    clients_->reads_wait = false;
    for (size_t lane = lanes_.size(); lane-- > 0;) {
      lanes_[lane].LetIn([&](base::MemoryQueue::Waiter& read) {
        const uint64_t asked = read.bytes;
        const uint64_t room = RoomInPool(read.owner.get());
        const AdmissionQueue::Decision decision = Decide(lane, room, read);
        if (decision.turn != Turn::kGrant) return decision;
        // A permit is never more than was asked for, or than the pool has for its owner.
        ETCDD_CHECK(read.bytes <= std::max(asked, kSmallReadBytes));
        ETCDD_CHECK(read.bytes <= room);
        return decision;
      });
    }
    LetInBackups();
    letting_in_ = false;
  }
  const bool is_idle =
      !has_waiting() && backups_.waiting() == 0 && !clients_->reads_wait && wanted_ == 0;
  if (is_idle || std::exchange(look_posted_, true)) return;
  strand_->PostAfter(kAdmissionInterval, lifetime_.Guard([this] {
    look_posted_ = false;
    LetIn();
  }));
}

void ReadAdmission::Stop(const absl::Status& status) {
  stopped_ = status;
  clients_->reads_wait = false;
  for (AdmissionQueue& lane : lanes_) lane.RefuseAll(status);
  backups_.RefuseAll(status);
}

}  // namespace etcdd::server
