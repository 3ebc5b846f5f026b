#pragma once

// Questions about what keys take of the store. The index holds the changes of a suspended entry
// before anybody may see them, and lags behind a sweep. So each look at it waits until the store is
// settled. Walks through wide levels take turns: one step of one of them in a turn of the loop.
//
// Confined to the loop.

#include <cstddef>
#include <deque>
#include <functional>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "mvcc/index/key_levels.h"
#include "mvcc/store/store.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/member/linearizable_reader.h"

namespace etcdd::server {

// So many walks may wait for their next step; more are refused.
inline constexpr size_t kLevelWalksMax = 16;

class KeyUsage {
 public:
  using Ready = LinearizableReader::Ready;
  // Borrowed, outliving this.
  struct Parts {
    base::Strand* strand = nullptr;
    const mvcc::Store* store = nullptr;
    // Tells of the next commit, or that held writes were released. Fails at a stop, and when a
    // commit takes longer than a request may.
    std::function<void(Ready)> await_commit;
  };
  explicit KeyUsage(Parts parts) : parts_(std::move(parts)) {}

  // OK once the store's newest state is the visible one, which may be at once.
  void WhenSettled(Ready ready);

  // `done` runs as `ready` of WhenSettled does, with OK when the walk has its page. Canceled:
  // `wanted` has said false. Error: kTooManyRequests. `walk` stays valid until then.
  void Walk(mvcc::LevelWalk* walk, absl::AnyInvocable<bool()> wanted, Ready done);

  void Stop(const absl::Status& status);

 private:
  struct Waiting {
    mvcc::LevelWalk* walk = nullptr;
    absl::AnyInvocable<bool()> wanted;
    Ready done;
  };

  // True: it needs more steps.
  bool Step(mvcc::LevelWalk* walk) const;
  void ScheduleTurn();
  void TakeTurn(const absl::Status& settled);

  const Parts parts_;
  std::deque<Waiting> waiting_;
  bool turn_scheduled_ = false;
  absl::Status stopped_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
