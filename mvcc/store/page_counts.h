#pragma once

// Each page of a list tells how many keys are left, and at an old revision only a walk over all of
// them finds that out. So a page notes the count of the next one here, and a list walks each key
// once. A count never changes, since the history does not. Internal to mvcc.
//
// Thread-safe.

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"

namespace etcdd::mvcc {

class PageCounts {
 public:
  // The oldest note gives way to a new one.
  static constexpr size_t kNotesMax = 256;
  // A page whose key and end are longer together gets no note.
  static constexpr size_t kKeyBytesMax = 1024;

  struct Page {
    uint64_t content = 0;  // StoreState::loads_: an image may bring another history
    int64_t revision = 0;
    std::string_view key;
    std::string_view end;
  };

  // Records that `count` keys from `page.key` to `page.end` exist at the page's revision.
  void Note(const Page& page, int64_t count);
  // -1: there is no note.
  int64_t Find(const Page& page) const;

 private:
  struct Noted {
    uint64_t content = 0;
    int64_t revision = -1;
    std::string key;
    std::string end;
    int64_t count = 0;
  };

  mutable absl::Mutex mu_;
  std::array<Noted, kNotesMax> notes_ ABSL_GUARDED_BY(mu_);
  size_t next_ ABSL_GUARDED_BY(mu_) = 0;
};

}  // namespace etcdd::mvcc
