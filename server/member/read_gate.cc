#include "server/member/read_gate.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "server/base/api_error.h"

namespace etcdd::server {

ReadGate::~ReadGate() {
  *alive_ = false;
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

bool ReadGate::HasRoom(uint64_t bytes) const {
  const int64_t unread = clients_ == nullptr ? 0 : clients_->unread_bytes;
  const uint64_t records = clients_ == nullptr ? 0 : clients_->unread_records.bytes();
  const uint64_t most = bytes_max_;
  const uint64_t longest = std::max<uint64_t>(reply_bytes_max_, most);
  const uint64_t own = running_->bytes + static_cast<uint64_t>(std::max<int64_t>(unread, 0));
  // Other values give way to the records of a reply, and to those of several as well.
  const uint64_t held = own + records - std::min(records, longest - most);
  if (bytes <= most && held <= most - bytes) return true;
  // One at a time has its turn all the same: clients that do not read must not hold up all others,
  // and a reply longer than all may be together has to be made at some time.
  const uint64_t over = own + records - std::min(own + records, most);
  return running_->reads == 0 && held <= most && over <= longest - std::min(longest, bytes);
}

void ReadGate::SetReadsWait(bool wait) {
  if (clients_ != nullptr) clients_->reads_wait = wait;
}

void ReadGate::Ask(uint64_t bytes_expected, Run run) {
  if (!stopped_.ok()) return run(stopped_);
  absl::Status allowed = CheckReply(bytes_expected);
  if (!allowed.ok()) return run(std::move(allowed));
  waiting_.push_back({bytes_expected, std::move(run)});
  if (waiting_.size() == 1) LetIn();
}

void ReadGate::LetIn() {
  while (!waiting_.empty() && HasRoom(waiting_.front().bytes)) {
    Waiting next = std::move(waiting_.front());
    waiting_.pop_front();
    next.run(Pass(running_, next.bytes));
  }
  SetReadsWait(!waiting_.empty());
  if (!waiting_.empty()) LookLater();
}

void ReadGate::LookLater() {
  if (timer_ != 0) return;
  timer_ = strand_->PostAfter(kReadGateInterval, [this, alive = alive_] {
    if (!*alive) return;
    timer_ = 0;
    LetIn();
  });
}

void ReadGate::Stop(const absl::Status& status) {
  stopped_ = status;
  SetReadsWait(false);
  for (Waiting& each : std::exchange(waiting_, {})) each.run(status);
}

}  // namespace etcdd::server
