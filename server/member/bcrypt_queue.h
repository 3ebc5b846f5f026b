#pragma once

// Passwords are hashed one at a time on a thread of their own: a hash takes as long as hundreds of
// puts. Whoever waits for one waits here, in a queue with limits. Users take turns, so that guesses
// at one user's password hold up no other's login.
//
// Confined to the loop; only a job's `work` runs elsewhere.

#include <cstddef>
#include <deque>
#include <functional>
#include <map>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"

namespace etcdd::server {

// Hashes waiting at one time, of all users and of one. More are refused with `too many requests`.
inline constexpr size_t kHashesWaitingMax = 4096;
inline constexpr size_t kHashesWaitingPerUserMax = 64;

class BcryptQueue {
 public:
  struct Job {
    // Asked when its turn comes; false: nobody waits any more, and neither of the others runs.
    std::function<bool()> wanted;
    // On the thread.
    absl::AnyInvocable<void()> work;
    // OK after `work`; kTooManyRequests or the stop's status instead of it.
    absl::AnyInvocable<void(absl::Status)> done;
  };

  // `thread` may block; null: work runs on `strand`, as in the simulator.
  BcryptQueue(base::Strand* strand, base::Strand* thread)
      : strand_(strand), thread_(thread != nullptr ? thread : strand) {}

  // `user` is who is to wait when too many come for the same.
  void Add(const std::string& user, Job job);
  // Answers everybody who waits.
  void Stop(const absl::Status& status);

 private:
  void RunNext();
  Job TakeNext();

  base::Strand* const strand_;
  base::Strand* const thread_;
  std::map<std::string, std::deque<Job>> waiting_;  // no empty ones
  std::deque<std::string> turns_;                   // each user of waiting_ once
  size_t waiting_count_ = 0;
  bool running_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
