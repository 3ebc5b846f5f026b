#include "mvcc/store/page_counts.h"

namespace etcdd::mvcc {

void PageCounts::Note(const Page& page, int64_t count) {
  if (page.key.size() + page.end.size() > kKeyBytesMax) return;
  const absl::MutexLock lock(&mu_);
  Noted& note = notes_[next_++ % kNotesMax];
  note.content = page.content;
  note.revision = page.revision;
  note.key = page.key;
  note.end = page.end;
  note.count = count;
}

int64_t PageCounts::Find(const Page& page) const {
  const absl::MutexLock lock(&mu_);
  for (const Noted& note : notes_) {
    if (note.revision == page.revision && note.content == page.content && note.key == page.key &&
        note.end == page.end) {
      return note.count;
    }
  }
  return -1;
}

}  // namespace etcdd::mvcc
