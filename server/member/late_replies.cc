#include "server/member/late_replies.h"

#include "server/base/api_error.h"
#include "server/member/gated_read.h"

namespace etcdd::server {

void LateReplies::Read(ProposalId id, Reader read, Done done) {
  auto cancelled = std::make_shared<std::atomic<bool>>(false);
  waiting_[id] = {std::move(done), cancelled};
  GatedRead gated;
  gated.gate = parts_.gate;
  gated.strand = parts_.strand;
  gated.readers = parts_.readers;
  gated.running = &parts_.metrics->long_reads;
  // The store keeps the pairs within the pass. A reply that it has made cannot be made again.
  gated.checks_length = false;
  gated.read = [read = std::move(read), cancelled](const ReadAttempt& attempt) mutable {
    return read({.bytes_max = attempt.bytes_max, .cancelled = cancelled.get()});
  };
  gated.done = lifetime_.Guard(
      [this, id](absl::StatusOr<base::Reply> reply) { Finish(id, std::move(reply)); });
  // Its length is known only when it has been read.
  StartRead(std::move(gated), parts_.gate->limits().bytes_max / 4, ReadGate::Length::kGuessed);
}

void LateReplies::Cancel(ProposalId id) {
  const auto found = waiting_.find(id);
  if (found != waiting_.end()) *found->second.cancelled = true;
}

void LateReplies::Stop(const absl::Status& status) {
  lifetime_.End();
  for (auto& [id, waiting] : std::exchange(waiting_, {})) waiting.done(status, {});
}

void LateReplies::Finish(ProposalId id, absl::StatusOr<base::Reply> reply) {
  Done done = std::move(waiting_.extract(id).mapped().done);
  if (!reply.ok() && parts_.gate->stopped()) return done(reply.status(), {});
  parts_.on_read();
  if (reply.ok()) return done(absl::OkStatus(), *std::move(reply));
  absl::Status status = reply.status();
  if (absl::IsResourceExhausted(status)) {
    status = ReadGate::TooLongAfterChange();
  } else if (base::IsApiError(status, base::ErrorId::kCompacted)) {
    // An image has replaced the store. A timeout tells the client to check what happened.
    status = base::ApiError(base::ErrorId::kTimeout);
  } else if (!absl::IsCancelled(status) && !base::IsRequestError(status)) {
    parts_.on_failure(status);
  }
  done(std::move(status), {});
}

}  // namespace etcdd::server
