#include "server/member/late_replies.h"

#include "server/base/api_error.h"

namespace etcdd::server {

void LateReplies::Read(ProposalId id, Reader read, Done done) {
  waiting_[id] = {std::move(done), std::make_shared<std::atomic<bool>>(false)};
  // Its length is known only when it has been read.
  const uint64_t bytes_expected = parts_.gate->limits().bytes_max / 4;
  parts_.gate->Ask(bytes_expected,
                   [this, id, read = std::move(read)](absl::StatusOr<ReadGate::Pass> pass) mutable {
                     if (!pass.ok()) return waiting_.extract(id).mapped().done(pass.status(), {});
                     Post(id, std::move(read), *std::move(pass));
                   });
}

void LateReplies::Cancel(ProposalId id) {
  const auto found = waiting_.find(id);
  if (found != waiting_.end()) *found->second.cancelled = true;
}

void LateReplies::Stop(const absl::Status& status) {
  *serving_ = false;
  for (auto& [id, waiting] : std::exchange(waiting_, {})) waiting.done(status, {});
}

void LateReplies::Post(ProposalId id, Reader read, ReadGate::Pass pass) {
  parts_.metrics->long_reads.Add(1);
  parts_.readers->Post([this, serving = serving_, id, cancelled = waiting_.at(id).cancelled,
                        read = std::move(read), pass = std::move(pass)]() mutable {
    absl::StatusOr<base::Reply> reply =
        read({.bytes_max = parts_.gate->limits().reply_bytes_max, .cancelled = cancelled.get()});
    if (absl::IsResourceExhausted(reply.status())) reply = ReadGate::TooLongAfterChange();
    read = nullptr;  // compactions may go on
    parts_.metrics->long_reads.Add(-1);
    parts_.strand->Post([this, serving = std::move(serving), id, reply = std::move(reply),
                         pass = std::move(pass)]() mutable {
      if (*serving) Finish(id, std::move(reply));
    });
  });
}

void LateReplies::Finish(ProposalId id, absl::StatusOr<base::Reply> reply) {
  Done done = std::move(waiting_.extract(id).mapped().done);
  parts_.on_read();
  if (reply.ok()) return done(absl::OkStatus(), *std::move(reply));
  absl::Status status = reply.status();
  if (base::IsApiError(status, base::ErrorId::kCompacted)) {
    // An image has replaced the store. A timeout tells the client to check what happened.
    status = base::ApiError(base::ErrorId::kTimeout);
  } else if (!absl::IsCancelled(status) && !base::IsRequestError(status)) {
    parts_.on_failure(status);
  }
  done(std::move(status), {});
}

}  // namespace etcdd::server
