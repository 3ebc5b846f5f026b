#include "server/member/bcrypt_queue.h"

#include <utility>

#include "server/base/api_error.h"
#include "server/base/check.h"

namespace etcdd::server {

void BcryptQueue::Add(const std::string& user, Job job) {
  auto found = waiting_.find(user);
  const size_t ahead = found == waiting_.end() ? 0 : found->second.size();
  if (waiting_count_ >= kHashesWaitingMax || ahead >= kHashesWaitingPerUserMax) {
    return job.done(base::ApiError(base::ErrorId::kTooManyRequests));
  }
  if (ahead == 0) turns_.push_back(user);
  waiting_[user].push_back(std::move(job));
  ++waiting_count_;
  RunNext();
}

BcryptQueue::Job BcryptQueue::TakeNext() {
  ETCDD_CHECK(turns_.size() == waiting_.size());
  auto found = waiting_.find(turns_.front());
  ETCDD_CHECK(found != waiting_.end() && !found->second.empty());
  Job job = std::move(found->second.front());
  found->second.pop_front();
  --waiting_count_;
  if (found->second.empty()) {
    waiting_.erase(found);
  } else {
    turns_.push_back(turns_.front());
  }
  turns_.pop_front();
  return job;
}

void BcryptQueue::RunNext() {
  while (!running_ && !turns_.empty()) {
    Job job = TakeNext();
    if (!job.wanted()) continue;
    running_ = true;
    // The job travels there and back: what it holds belongs to the strand's thread.
    thread_->Post(
        [this, alive = lifetime_.token(), job = std::move(job), strand = strand_]() mutable {
          job.work();
          strand->Post([this, alive = std::move(alive), job = std::move(job)]() mutable {
            if (!alive) return;
            running_ = false;
            job.done(absl::OkStatus());
            RunNext();
          });
        });
  }
}

void BcryptQueue::Stop(const absl::Status& status) {
  turns_.clear();
  waiting_count_ = 0;
  for (auto& [user, jobs] : std::exchange(waiting_, {})) {
    for (Job& job : jobs) job.done(status);
  }
}

}  // namespace etcdd::server
