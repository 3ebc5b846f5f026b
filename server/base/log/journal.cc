#include "server/base/log/journal.h"

#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <cstring>

#include "absl/strings/str_cat.h"

namespace etcdd::base {

// A child inherits the variable, also when its output goes elsewhere (systemd.exec(5)).
bool IsJournalStream(int fd) {
  const char* const named = std::getenv("JOURNAL_STREAM");
  struct stat info {};
  return named != nullptr && ::fstat(fd, &info) == 0 &&
         absl::StrCat(info.st_dev, ":", info.st_ino) == named;
}

std::string WithPriority(int priority, std::string_view text) {
  const std::string prefix = absl::StrCat("<", priority, ">");
  std::string lines;
  for (const char c : text) {
    if (lines.empty() || lines.back() == '\n') lines += prefix;
    lines += c;
  }
  return lines;
}

void PrintError(std::string_view lines) {
  constexpr int kError = 3;
  const std::string text =
      IsJournalStream(STDERR_FILENO) ? WithPriority(kError, lines) : std::string(lines);
  (void)std::fwrite(text.data(), 1, text.size(), stderr);
}

std::unique_ptr<Journal> Journal::Connect(const std::string& socket) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (socket.size() >= sizeof address.sun_path) return nullptr;
  std::memcpy(address.sun_path, socket.data(), socket.size());
  const int fd = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return nullptr;
  std::unique_ptr<Journal> journal(new Journal(fd));
  const bool listens =
      ::connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0;
  return listens ? std::move(journal) : nullptr;
}

// Fields of the form NAME=value, one a line (systemd: Native Journal Protocol).
bool Journal::Send(int priority, std::string_view line) {
  const std::string datagram = absl::StrCat(
      "PRIORITY=", priority,
      "\nSYSLOG_IDENTIFIER=etcdd\nMESSAGE=", absl::string_view(line.data(), line.size()), "\n");
  const ssize_t sent = ::send(fd_.get(), datagram.data(), datagram.size(), MSG_NOSIGNAL);
  return sent == static_cast<ssize_t>(datagram.size());
}

}  // namespace etcdd::base
