#include "server/member/admission/read_admission.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/api_error.h"

namespace etcdd::server {
namespace {

// The longest read of each short lane: so many bytes, and at most this part of the share.
struct LaneLength {
  uint64_t bytes;
  uint64_t part;
};
constexpr std::array<LaneLength, 4> kLaneLengths = {
    {{4 << 10, 1024}, {kSmallReadBytes, 64}, {512 << 10, 8}, {2 << 20, 4}}};
// Parts of the share: what a short lane may hold beyond the next longer one, and what its running
// reads may take.
constexpr uint64_t kReservePart = 4;
constexpr uint64_t kRunningPart = 2;
// Watches get more of the past until clients have left so many shares unread; then those who take
// nothing are let go (net/limits.h).
constexpr uint64_t kUnreadEventShares = 3;
// One slow client does not hold up the next backup. One thread reads for all, so more gain nothing.
constexpr uint64_t kBackupsMin = 2;
constexpr uint64_t kBackupsMax = 8;
// Stands for no limit, and can be added to.
constexpr uint64_t kPlentyBytes = uint64_t{1} << 60;

uint64_t Less(uint64_t bytes, uint64_t taken) { return bytes - std::min(bytes, taken); }

}  // namespace

absl::Status ReadAdmission::TooLong(uint64_t bytes) const {
  const uint64_t most = limits_.reply_bytes_max;
  return base::RequestError(absl::StatusCode::kResourceExhausted,
                            absl::StrCat("grpc: trying to send message larger than max (",
                                         std::max(bytes, most + 1), " vs. ", most, ")"));
}

void ReadAdmission::TakeAway(uint64_t bytes) {
  const uint64_t most = full_.reply_bytes_max;
  limits_.reply_bytes_max = std::max(Less(most, bytes), std::min(most, kReplyBytesMin));
}

uint64_t ReadAdmission::Share() const { return std::min(limits_.bytes_max, kPlentyBytes); }

uint64_t ReadAdmission::Longest() const {
  return std::clamp(limits_.reply_bytes_max, Share(), kPlentyBytes);
}

// Other values give way to the records of a reply of `longest` bytes, and to those of several as
// well. So these are free, as far as such a reply exceeds the share.
uint64_t ReadAdmission::Unread(uint64_t longest) const {
  const auto records = static_cast<uint64_t>(clients_->unread_records.bytes());
  return Less(static_cast<uint64_t>(clients_->unread()), std::min(records, Less(longest, Share())));
}

uint64_t ReadAdmission::running_bytes() const {
  uint64_t bytes = 0;
  for (const base::MemoryQueue& lane : lanes_) bytes += lane.bytes();
  return bytes;
}

bool ReadAdmission::has_waiting() const {
  return std::any_of(lanes_.begin(), lanes_.end(),
                     [](const base::MemoryQueue& lane) { return !lane.waiting().empty(); });
}

uint64_t ReadAdmission::LaneBytesMax(size_t lane) const {
  return std::min(kLaneLengths[lane].bytes, Share() / kLaneLengths[lane].part);
}

size_t ReadAdmission::LaneOf(uint64_t bytes) const {
  size_t lane = kTiny;
  while (lane < kLong && bytes > LaneBytesMax(lane)) ++lane;
  return lane;
}

// Short reads that run do not count here: on a busy member there are always some.
uint64_t ReadAdmission::LongRoom() const {
  const uint64_t running = lanes_[kLong].bytes();
  const uint64_t held = running + Unread(Longest());
  if (running > 0 || held > Share()) return Less(Share(), held);
  // One at a time has its turn all the same: clients that do not read must not hold up all others,
  // and a reply longer than all may be together has to be made at some time.
  return Less(Longest(), Less(Unread(0), Share()));
}

bool ReadAdmission::HasMemory(size_t lane, uint64_t bytes) const {
  if (lane == kTiny) return true;
  if (lane == kLong) return std::min(bytes, Longest()) <= LongRoom();
  if (lane > kSmall && Pauses()) return false;
  const uint64_t reserve = (kLong - lane) * (Share() / kReservePart);
  return running_bytes() + Unread(0) + bytes <= Share() + Longest() + reserve;
}

uint64_t ReadAdmission::Room() const {
  // The whole length of a lane must fit, or this would take the room of those who wait in it.
  size_t lane = kLong - 1;
  while (!HasMemory(lane, LaneBytesMax(lane))) --lane;
  const uint64_t long_room = LongOneWaits() ? 0 : LongRoom();
  return std::min(std::max(LaneBytesMax(lane), long_room), limits_.reply_bytes_max);
}

void ReadAdmission::Passed(uint64_t bytes) {
  if (LongOneWaits() && bytes > LaneBytesMax(kSmall)) overtaken_bytes_ += bytes;
}

uint64_t ReadAdmission::Spare() const {
  if (has_waiting()) return 0;
  const uint64_t unused = Less(Share() / kRunningPart, running_bytes());
  return std::min({unused / 4, LaneBytesMax(kLong - 1), Room()});
}

uint64_t ReadAdmission::RoomForEvents() const {
  const uint64_t most = std::min(full_.reply_bytes_max, kUnreadEventShares * Share());
  return Less(most, Unread(full_.reply_bytes_max));
}

uint64_t ReadAdmission::backups_bytes_max() const {
  return std::clamp(Share() / 2 / kBackupBytes, kBackupsMin, kBackupsMax) * kBackupBytes;
}

void ReadAdmission::LetInBackups() {
  backups_.LetIn([this](uint64_t) { return backups_.bytes() < backups_bytes_max(); });
}

void ReadAdmission::Ask(uint64_t bytes, base::MemoryQueue::OnPermit on_permit, Length length) {
  if (!stopped_.ok()) return on_permit(stopped_);
  if (bytes > limits_.reply_bytes_max) return on_permit(TooLong(bytes));
  Enqueue({bytes, std::move(on_permit), length == Length::kGuessed});
  LetIn();
}

void ReadAdmission::Enqueue(base::MemoryQueue::Waiter read) {
  while (read.is_guess && lacks_memory_[LaneOf(read.bytes)]) {
    read.bytes = LaneBytesMax(LaneOf(read.bytes) > kSmall ? kSmall : kTiny);
  }
  base::MemoryQueue& lane = lanes_[LaneOf(read.bytes)];
  lane.Add(std::move(read));
}

void ReadAdmission::LetIn() {
  // Downwards, as the guesses move.
  for (size_t lane = lanes_.size(); lane-- > 0;) {
    const bool lacked = lacks_memory_[lane];
    Serve(lane);
    if (lacked || !lacks_memory_[lane]) continue;
    for (auto& guess : lanes_[lane].TakeGuesses()) Enqueue(std::move(guess));
    Serve(lane);
  }
  clients_->reads_wait = lacks_memory_.any();
  if (!has_waiting() || std::exchange(look_posted_, true)) return;
  strand_->PostAfter(kReadAdmissionInterval, lifetime_.Guard([this] {
    look_posted_ = false;
    WatchPause();
    LetIn();
  }));
}

void ReadAdmission::Serve(size_t lane) {
  base::MemoryQueue& own = lanes_[lane];
  own.LetIn([&](uint64_t bytes) {
    if (!HasMemory(lane, bytes)) return false;
    if (lane == kLong) {
      overtaken_bytes_ = 0;
      return true;
    }
    if (own.bytes() > 0 && own.bytes() + bytes > Share() / kRunningPart) return false;
    Passed(bytes);
    return true;
  });
  lacks_memory_[lane] = !own.waiting().empty() && !HasMemory(lane, own.waiting().front().bytes);
}

// A pause helps only while clients take their replies.
void ReadAdmission::WatchPause() {
  const uint64_t unread = Unread(0);
  if (Pauses() && unread < least_unread_) {
    least_unread_ = unread;
    idle_looks_ = 0;
  } else if (!Pauses() || ++idle_looks_ >= kIdleLooksMax) {
    if (Pauses()) overtaken_bytes_ = 0;
    least_unread_ = UINT64_MAX;
  }
}

void ReadAdmission::Stop(const absl::Status& status) {
  stopped_ = status;
  clients_->reads_wait = false;
  for (base::MemoryQueue& lane : lanes_) lane.RefuseAll(status);
  backups_.RefuseAll(status);
}

}  // namespace etcdd::server
