#include "server/member/read_gate.h"

#include <algorithm>
#include <iterator>
#include <vector>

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
// Stands for no limit, and can be added to.
constexpr uint64_t kPlentyBytes = uint64_t{1} << 60;

uint64_t Less(uint64_t bytes, uint64_t taken) { return bytes - std::min(bytes, taken); }

}  // namespace

ReadGate::~ReadGate() {
  lifetime_.End();
  SetReadsWait(false);
}

absl::Status ReadGate::CheckReply(uint64_t bytes) const {
  return bytes <= reply_bytes_max_ ? absl::OkStatus() : TooLong(bytes);
}

absl::Status ReadGate::TooLong(uint64_t bytes) const {
  const uint64_t most = reply_bytes_max_;
  return base::RequestError(absl::StatusCode::kResourceExhausted,
                            absl::StrCat("grpc: trying to send message larger than max (",
                                         std::max(bytes, most + 1), " vs. ", most, ")"));
}

absl::Status ReadGate::TooLongAfterChange() {
  return base::RequestError(absl::StatusCode::kResourceExhausted,
                            "etcdserver: the request was applied, but its reply is too large for "
                            "this member's memory");
}

void ReadGate::SetLimits(const Limits& limits) {
  bytes_max_ = limits.bytes_max;
  full_reply_bytes_max_ = limits.reply_bytes_max;
  reply_bytes_max_ = limits.reply_bytes_max;
}

void ReadGate::TakeAway(uint64_t bytes) {
  const uint64_t most = full_reply_bytes_max_;
  reply_bytes_max_ = std::max(most - std::min(most, bytes), std::min(most, kReplyBytesMin));
}

uint64_t ReadGate::Share() const { return std::min<uint64_t>(bytes_max_, kPlentyBytes); }

uint64_t ReadGate::Longest() const {
  return std::clamp<uint64_t>(reply_bytes_max_, Share(), kPlentyBytes);
}

uint64_t ReadGate::Unread() const {
  return clients_ == nullptr ? 0 : static_cast<uint64_t>(std::max<int64_t>(clients_->unread(), 0));
}

ReadGate::Running ReadGate::running() const {
  Running all;
  for (const Lane& lane : lanes_) {
    all.reads += lane.running->reads;
    all.bytes += lane.running->bytes;
  }
  return all;
}

size_t ReadGate::waiting() const {
  size_t reads = 0;
  for (const Lane& lane : lanes_) reads += lane.waiting.size();
  return reads;
}

uint64_t ReadGate::LaneBytesMax(size_t lane) const {
  return std::min(kLaneLengths[lane].bytes, Share() / kLaneLengths[lane].part);
}

size_t ReadGate::LaneOf(uint64_t bytes) const {
  size_t lane = kTiny;
  while (lane < kLong && bytes > LaneBytesMax(lane)) ++lane;
  return lane;
}

// Short reads that run do not count here: on a busy member there are always some.
uint64_t ReadGate::LongRoom() const {
  const Running& running = *lanes_[kLong].running;
  const uint64_t records = clients_ == nullptr ? 0 : clients_->unread_records.bytes();
  const uint64_t most = Share();
  const uint64_t longest = Longest();
  const uint64_t all = running.bytes + Unread();
  // Other values give way to the records of a reply, and to those of several as well.
  const uint64_t held = Less(all, std::min(records, longest - most));
  if (held > most) return 0;
  if (running.reads > 0) return most - held;
  // One at a time has its turn all the same: clients that do not read must not hold up all others,
  // and a reply longer than all may be together has to be made at some time.
  return Less(longest, Less(all, most));
}

bool ReadGate::HasMemory(size_t lane, uint64_t bytes) const {
  if (lane == kTiny) return true;
  if (lane == kLong) return std::min(bytes, Longest()) <= LongRoom();
  if (lane > kSmall && Pauses()) return false;
  const uint64_t reserve = (kLong - lane) * (Share() / kReservePart);
  return running().bytes + Unread() + bytes <= Share() + Longest() + reserve;
}

bool ReadGate::Pauses() const {
  return overtaken_bytes_ >= Longest() && !lanes_[kLong].waiting.empty();
}

uint64_t ReadGate::Room() const {
  // The whole length of a lane must fit, or this would take the room of those who wait in it.
  size_t lane = kLong - 1;
  while (!HasMemory(lane, LaneBytesMax(lane))) --lane;
  const uint64_t long_room = lanes_[kLong].waiting.empty() ? LongRoom() : 0;
  return std::min<uint64_t>(std::max(LaneBytesMax(lane), long_room), reply_bytes_max_);
}

void ReadGate::Passed(uint64_t bytes) {
  if (!lanes_[kLong].waiting.empty() && bytes > LaneBytesMax(kSmall)) overtaken_bytes_ += bytes;
}

uint64_t ReadGate::Spare() const {
  if (waiting() > 0) return 0;
  const uint64_t unused = Less(Share() / kRunningPart, running().bytes);
  return std::min({unused / 4, LaneBytesMax(kLong - 1), Room()});
}

void ReadGate::SetReadsWait(bool wait) {
  if (clients_ != nullptr) clients_->reads_wait = wait;
}

void ReadGate::Ask(uint64_t bytes, Run run, Length length) {
  if (!stopped_.ok()) return run(stopped_);
  absl::Status allowed = CheckReply(bytes);
  if (!allowed.ok()) return run(std::move(allowed));
  Enqueue({bytes, std::move(run), length});
  LetIn();
}

void ReadGate::Enqueue(Waiting read) {
  Lane& lane = lanes_[LaneOf(read.bytes)];
  if (read.length == Length::kGuessed) ++lane.guesses;
  lane.waiting.push_back(std::move(read));
}

void ReadGate::LetIn() {
  look_again_ = true;
  if (std::exchange(letting_in_, true)) return;
  bool lacks_memory = false;
  while (std::exchange(look_again_, false)) {
    lacks_memory = false;
    for (size_t lane = lanes_.size(); lane-- > 0;) {
      if (Serve(lane)) continue;
      ShortenGuesses(lane);
      if (!lanes_[lane].waiting.empty()) lacks_memory = true;
    }
  }
  letting_in_ = false;
  SetReadsWait(lacks_memory);
  if (waiting() > 0) LookLater();
}

bool ReadGate::Serve(size_t lane) {
  Lane& own = lanes_[lane];
  while (!own.waiting.empty()) {
    const uint64_t bytes = own.waiting.front().bytes;
    if (!HasMemory(lane, bytes)) return false;
    if (lane != kLong && own.running->reads > 0 &&
        own.running->bytes + bytes > Share() / kRunningPart) {
      break;
    }
    Waiting next = std::move(own.waiting.front());
    own.waiting.pop_front();
    if (next.length == Length::kGuessed) --own.guesses;
    if (lane == kLong) {
      overtaken_bytes_ = 0;
    } else {
      Passed(bytes);
    }
    next.run(Pass(own.running, bytes));
  }
  return true;
}

void ReadGate::ShortenGuesses(size_t lane) {
  Lane& own = lanes_[lane];
  const size_t shorter = lane > kSmall ? kSmall : kTiny;
  // Most have just come.
  auto first = own.waiting.end();
  for (size_t found = 0; found < own.guesses;) {
    if ((--first)->length == Length::kGuessed) ++found;
  }
  if (std::exchange(own.guesses, 0) == 0) return;
  std::vector<Waiting> reads(std::make_move_iterator(first),
                             std::make_move_iterator(own.waiting.end()));
  own.waiting.erase(first, own.waiting.end());
  for (Waiting& read : reads) {
    if (read.length == Length::kKnown) {
      own.waiting.push_back(std::move(read));
      continue;
    }
    read.bytes = std::min(read.bytes, LaneBytesMax(shorter));
    Enqueue(std::move(read));
  }
  look_again_ = true;
}

// A pause helps only while clients take their replies.
void ReadGate::WatchPause() {
  const uint64_t unread = Unread();
  if (Pauses() && unread < least_unread_) {
    least_unread_ = unread;
    idle_looks_ = 0;
  } else if (!Pauses() || ++idle_looks_ >= kIdleLooksMax) {
    if (Pauses()) overtaken_bytes_ = 0;
    least_unread_ = UINT64_MAX;
  }
}

void ReadGate::LookLater() {
  if (timer_ != 0) return;
  timer_ = strand_->PostAfter(kReadGateInterval, lifetime_.Guard([this] {
    timer_ = 0;
    WatchPause();
    LetIn();
  }));
}

void ReadGate::Stop(const absl::Status& status) {
  stopped_ = status;
  SetReadsWait(false);
  for (Lane& lane : lanes_) {
    lane.guesses = 0;
    for (Waiting& each : std::exchange(lane.waiting, {})) each.run(status);
  }
}

}  // namespace etcdd::server
