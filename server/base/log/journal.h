#pragma once

// Lines for systemd's journal, each with its priority, so that `journalctl -p warning` finds what
// it should: over stderr or stdout, or over the journal's own protocol.
//
// Thread-safe.

#include <memory>
#include <string>
#include <string_view>

#include "server/base/disk/descriptor.h"

namespace etcdd::base {

// Whether systemd has connected this descriptor to the journal: JOURNAL_STREAM names it.
bool IsJournalStream(int fd);
// Each line of `text` behind "<priority>", which the journal takes off such a stream.
std::string WithPriority(int priority, std::string_view text);
// Writes whole lines to stderr that say why the program ends, and are no lines of the log.
void PrintError(std::string_view lines);

class Journal {
 public:
  static constexpr char kSocket[] = "/run/systemd/journal/socket";

  // Null when nobody listens there.
  static std::unique_ptr<Journal> Connect(const std::string& socket = kSocket);

  // `priority` is syslog's: 2 critical, 3 error, 4 warning, 6 info, 7 debug. `line` has no new
  // line. False when it was not taken.
  bool Send(int priority, std::string_view line);

 private:
  explicit Journal(int fd) : fd_(fd) {}

  const Descriptor fd_;
};

}  // namespace etcdd::base
