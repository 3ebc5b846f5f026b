#pragma once

// The events of responses, encoded once for all watchers that want the same. Long records are
// referred to where they lie; all else is copied into pieces of bounded size.
//
// Confined to its owner's thread.

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "absl/types/span.h"
#include "mvcc/watch/event_matcher.h"
#include "server/base/bytes.h"
#include "server/base/reply.h"

namespace etcdd::mvcc {

class EventBodies {
 public:
  static constexpr size_t kWhole = SIZE_MAX;

  struct Form {
    EventFilter filter;
    // Events up to this revision go without their previous pairs (WATCH-029).
    int64_t compact_revision = 0;
    // A body ends before the event that would bring it to this length (WATCH-040).
    size_t split_bytes = kWhole;
    friend bool operator==(const Form&, const Form&) = default;
  };

  EventBodies();
  EventBodies(const EventBodies&) = delete;
  EventBodies& operator=(const EventBodies&) = delete;

  // The wanted events as elements of WatchResponse.events; at least one body. Valid until the next
  // call. To ask for the same again costs nothing.
  absl::Span<const base::Reply> Encode(absl::Span<const EventRun> runs, const Form& form);
  // Lets go of all bodies. Must be called before a revision that was encoded is destroyed.
  void Forget();

 private:
  struct Made {
    void Clear();

    std::vector<EventRun> runs;
    Form form;
    bool valid = false;
    std::vector<base::Reply> bodies = std::vector<base::Reply>(1);
  };

  void Make(Made* made);
  void AppendRecord(const base::Bytes& record, base::Reply* body);
  std::string_view TakeShort();
  void EndPiece(base::Reply* body);
  void EndBody(base::Reply* body);

  // The last of each kind: with previous pairs or not, split or not.
  std::array<Made, 4> made_;
  // What follows the body that is being made: the bytes of `short_` up to `end_`.
  std::vector<char> short_;
  char* end_;
};

}  // namespace etcdd::mvcc
