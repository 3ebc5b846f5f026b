#pragma once

// Which keys of queues are in use by requests of this member. Two requests with the same name and
// lease share a key, and one often repeats the other: a client that gave up waiting asks again. The
// first one, on its way out, must not delete what the second one now counts on.
//
// Confined to the loop.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <unordered_map>

namespace etcdd::concurrency {

class Claims {
 private:
  friend class Claim;
  struct Use {
    int claims = 0;  // objects
    int live = 0;    // those still entering or waiting
    // Create revisions of the key. A request may be granted it before its creator has its answer.
    int64_t created = 0;  // the last by one of these requests
    int64_t granted = 0;  // the last that a client was told to hold
  };
  std::unordered_map<std::string, Use> uses_;
};

class Claim {
 public:
  // Shared: a request that is on its way out may outlive the service it came through.
  Claim(std::shared_ptr<Claims> claims, std::string key);
  ~Claim();
  Claim(const Claim&) = delete;
  Claim& operator=(const Claim&) = delete;

  const std::string& key() const { return key_; }
  // The request has created the key at this revision.
  void Created(int64_t revision) { use_->created = std::max(use_->created, revision); }
  // Whether a request of this member created the key at `revision`, and none was granted it.
  bool IsUnused(int64_t revision) const {
    return use_->created == revision && use_->granted < revision;
  }
  // The request was told that it holds the key of `revision`, which from now on is the client's.
  void Grant(int64_t revision);
  // The request no longer wants the key.
  void Leave();
  // After Leave: true while no other request wants the key.
  bool MayDelete() const { return use_->live == 0; }

 private:
  const std::shared_ptr<Claims> claims_;
  const std::string key_;
  Claims::Use* const use_;
  bool live_ = true;
};

}  // namespace etcdd::concurrency
