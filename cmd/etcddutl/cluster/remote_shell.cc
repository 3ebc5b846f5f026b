#include "cmd/etcddutl/cluster/remote_shell.h"

#include <poll.h>
#include <spawn.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <utility>

#include "absl/strings/cord.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "cmd/etcddutl/init/certificates.h"
#include "cmd/etcddutl/init/scripts.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/file_system.h"
#include "server/base/status_macros.h"
#include "server/base/text/shell_word.h"

namespace etcdd::utl::cluster {
namespace {

// The login shell may be any shell.
constexpr char kRootShell[] = "sh -c '[ \"$(id -u)\" = 0 ] && exec sh; exec sudo -n sh'";
constexpr char kExitCodePayload[] = "etcdd/exit-code";
constexpr size_t kPieceBytes = 1 << 20;
constexpr size_t kReplyBytesMax = 64 << 20;
constexpr int kPollMilliseconds = 100;
constexpr absl::Duration kGoodbyeMax = absl::Seconds(5);
// The next run may have a much shorter --timeout than the one that has vanished.
constexpr absl::Duration kSilenceMax = absl::Minutes(1);
// The machine counts whole seconds.
constexpr absl::Duration kSilenceMin = absl::Seconds(2);
constexpr int kHeartbeatsPerSilence = 8;
constexpr std::string_view kHeartbeat = "beat\n";

// With the braces, a request that is cut off is a syntax error.
std::string RequestLine(const std::vector<std::string>& words) {
  std::string line = "{";
  for (const std::string& word : words) absl::StrAppend(&line, " ", base::ShellWord(word));
  return line + "; }\n";
}

}  // namespace

RemoteShell::RemoteShell(std::string destination, absl::Duration timeout, std::string forwarding)
    : destination_(std::move(destination)), timeout_(timeout), forwarding_(std::move(forwarding)) {
  status_ = LogIn();
  // It may still ask a question, and would take the answer that is meant for the next machine.
  if (!status_.ok()) EndSsh(/*grace=*/absl::Seconds(1));
}

RemoteShell::~RemoteShell() {
  closing_.Notify();
  if (heartbeats_.joinable()) heartbeats_.join();
  // The wait lets the next command find the machine cleaned up and unlocked.
  if (status_.ok()) Exchange("exit\n", kGoodbyeMax, [] { return false; }).IgnoreError();
  EndSsh(/*grace=*/absl::ZeroDuration());
}

// On SIGTERM, an ssh that asks for a password gives the terminal its echo back.
void RemoteShell::EndSsh(absl::Duration grace) {
  const pid_t ssh = std::exchange(ssh_, 0);
  if (ssh == 0) return;
  kill(ssh, SIGTERM);
  for (const absl::Duration end = clock_->Monotonic() + grace; clock_->Monotonic() < end;) {
    if (waitpid(ssh, nullptr, WNOHANG) != 0) return;
    poll(nullptr, 0, kPollMilliseconds);
  }
  kill(ssh, SIGKILL);
  waitpid(ssh, nullptr, 0);
}

absl::Status RemoteShell::LogIn() {
  ETCDD_ASSIGN_OR_RETURN(mark_, init::RandomHex(16));
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
    return absl::UnavailableError(absl::StrCat("cannot run ssh: ", std::strerror(errno)));
  }
  socket_.emplace(ends[0]);
  {
    const base::Descriptor theirs(ends[1]);
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    for (const int fd : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
      posix_spawn_file_actions_adddup2(&actions, theirs.get(), fd);
    }
    std::vector<const char*> words = {"ssh", destination_.c_str(), kRootShell, nullptr};
    if (!forwarding_.empty()) {
      words.insert(words.begin() + 1, {"-oExitOnForwardFailure=yes", "-L", forwarding_.c_str()});
    }
    const int error =
        posix_spawnp(&ssh_, "ssh", &actions, nullptr, const_cast<char**>(words.data()), environ);
    posix_spawn_file_actions_destroy(&actions);
    if (error != 0) {
      ssh_ = 0;
      return absl::UnavailableError(absl::StrCat("cannot run ssh: ", std::strerror(error)));
    }
  }
  // A terminal would echo the secrets, and make commands of the bytes of a package.
  const std::string script =
      absl::StrCat(init::RemoteScript(), "mark=", mark_, "\n[ ! -t 0 ]; reply $?\n");
  absl::Status answered = AwaitReply(script, timeout_).status();
  if (!absl::IsFailedPrecondition(answered)) return answered;
  return absl::UnavailableError(
      absl::StrCat("ssh ", destination_,
                   " opens a terminal. Set `RequestTTY no` for it in ssh's configuration"));
}

absl::Status RemoteShell::Exchange(std::string_view bytes, absl::Duration timeout,
                                   absl::FunctionRef<bool()> is_done) {
  const absl::Duration end = clock_->Monotonic() + timeout;
  while (status_.ok() && !(bytes.empty() && is_done())) {
    // A master connection of ssh may keep the socket open, so its end is not always seen.
    if (ssh_ != 0 && waitpid(ssh_, nullptr, WNOHANG) != 0) ssh_ = 0;
    pollfd ready{socket_->get(), static_cast<short>(POLLIN | (bytes.empty() ? 0 : POLLOUT)), 0};
    poll(&ready, 1, kPollMilliseconds);
    if ((ready.revents & POLLOUT) != 0) {
      const ssize_t sent = send(ready.fd, bytes.data(), bytes.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
      if (sent > 0) bytes.remove_prefix(static_cast<size_t>(sent));
    }
    char buffer[1 << 14];
    const ssize_t count = recv(ready.fd, buffer, sizeof buffer, MSG_DONTWAIT);
    if (count > 0) received_.append(buffer, static_cast<size_t>(count));
    if (count == 0 || (count < 0 && ssh_ == 0) || received_.size() > kReplyBytesMax) {
      status_ = absl::UnavailableError(
          absl::StrCat("ssh ", destination_, " has ended: ", LastLines(received_)));
    } else if (clock_->Monotonic() > end) {
      status_ = absl::DeadlineExceededError(
          absl::StrCat(destination_, " has not answered within ", absl::FormatDuration(timeout)));
    }
  }
  has_failed_ = !status_.ok();
  return status_;
}

absl::StatusOr<std::string> RemoteShell::AwaitReply(std::string_view bytes,
                                                    absl::Duration timeout) {
  const std::string mark = "\n" + mark_ + " ";
  size_t at = 0;
  size_t end = 0;
  ETCDD_RETURN_IF_ERROR(Exchange(bytes, timeout, [&] {
    at = received_.find(mark);
    end = at == std::string::npos ? at : received_.find('\n', at + 1);
    return end != std::string::npos;
  }));
  std::string output = received_.substr(0, at);
  const std::string code = received_.substr(at + mark.size(), end - at - mark.size());
  received_.erase(0, end + 1);
  if (code.starts_with('0')) return output;
  int exit_code = 0;
  return RemoteFailure(absl::SimpleAtoi(code, &exit_code) ? exit_code : 1, output);
}

absl::StatusOr<std::string> RemoteShell::Request(const std::vector<std::string>& words,
                                                 absl::Duration timeout) {
  {
    const absl::MutexLock lock(&sending_);
    ETCDD_RETURN_IF_ERROR(Exchange(RequestLine(words), timeout, [] { return true; }));
  }
  return AwaitReply("", timeout);
}

absl::StatusOr<std::string> RemoteShell::Call(std::vector<std::string> words,
                                              absl::Duration timeout) {
  words.insert(words.begin(), "call");
  return Request(words, timeout);
}

absl::StatusOr<std::string> RemoteShell::Look(std::vector<std::string> words,
                                              absl::Duration timeout) {
  words.insert(words.begin(), "look");
  return Request(words, timeout);
}

absl::Status RemoteShell::Lock(absl::Duration wait) {
  const absl::Duration silence = std::clamp(timeout_, kSilenceMin, kSilenceMax);
  const auto seconds = [](absl::Duration time) { return absl::StrCat(absl::ToInt64Seconds(time)); };
  ETCDD_RETURN_IF_ERROR(
      Request({"lock", seconds(wait), seconds(silence)}, wait + timeout_).status());
  heartbeats_ = std::thread([this, silence] { SendHeartbeats(silence / kHeartbeatsPerSilence); });
  // A power cut may have left the files of an earlier run.
  return Call({"clean_up"}, timeout_).status();
}

void RemoteShell::SendHeartbeats(absl::Duration interval) {
  while (!closing_.WaitForNotificationWithTimeout(interval) && !has_failed_) {
    const absl::MutexLock lock(&sending_);
    // So few bytes are sent whole or not at all. The next call notices a failure.
    send(socket_->get(), kHeartbeat.data(), kHeartbeat.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
  }
}

absl::Status RemoteShell::PutIntoFolder(const std::string& name, std::string_view content) {
  const absl::MutexLock lock(&sending_);
  ETCDD_RETURN_IF_ERROR(
      AwaitReply(RequestLine({"receive", "folder", name, absl::StrCat(content.size())}), timeout_)
          .status());
  return AwaitReply(content, timeout_).status();
}

absl::Status RemoteShell::Upload(const std::string& name, const std::string& path) {
  const auto disk = base::NewPosixFileSystem();
  ETCDD_ASSIGN_OR_RETURN(const auto file, disk->Open(path, base::OpenMode::kRead));
  ETCDD_ASSIGN_OR_RETURN(uint64_t left, file->Size());
  const absl::MutexLock lock(&sending_);
  ETCDD_RETURN_IF_ERROR(
      AwaitReply(RequestLine({"receive", "uploads", name, absl::StrCat(left)}), timeout_).status());
  status_.Update(ReadInPieces(path, [&](std::string_view piece) {
    // The shell would run the bytes after the announced ones.
    if (piece.size() > left) return absl::AbortedError(path + " has changed during the upload");
    left -= piece.size();
    return Exchange(piece, timeout_, [] { return true; });
  }));
  return AwaitReply("", timeout_).status();
}

absl::Status RemoteFailure(int exit_code, const std::string& output) {
  absl::Status failure = absl::FailedPreconditionError(output);
  failure.SetPayload(kExitCodePayload, absl::Cord(absl::StrCat(exit_code)));
  return failure;
}

int ExitCodeIn(const absl::Status& status) {
  const std::string code(status.GetPayload(kExitCodePayload).value_or(absl::Cord()));
  int exit_code = 0;
  return absl::SimpleAtoi(code, &exit_code) ? exit_code : 0;
}

std::string LastLines(std::string_view output) {
  constexpr size_t kLinesMax = 3;
  static constexpr char kError[] = "Error: ";
  const std::vector<std::string> lines =
      absl::StrSplit(std::string(output), absl::ByAnyChar("\r\n"), absl::SkipWhitespace());
  const auto error =
      std::ranges::find_if(lines, [](const std::string& line) { return line.starts_with(kError); });
  const auto count = static_cast<ptrdiff_t>(std::min(lines.size(), kLinesMax));
  std::vector<std::string> shown;
  for (auto line = error != lines.end() ? error : lines.end() - count; line != lines.end();
       ++line) {
    shown.push_back(ForTerminal(line->substr(line == error ? std::strlen(kError) : 0)));
  }
  return absl::StrJoin(shown, "; ");
}

absl::Status ReadInPieces(const std::string& path,
                          absl::FunctionRef<absl::Status(std::string_view)> take) {
  const auto disk = base::NewPosixFileSystem();
  ETCDD_ASSIGN_OR_RETURN(const auto file, disk->Open(path, base::OpenMode::kRead));
  for (uint64_t offset = 0;; offset += kPieceBytes) {
    std::string piece;
    ETCDD_RETURN_IF_ERROR(file->ReadAt(offset, kPieceBytes, &piece));
    ETCDD_RETURN_IF_ERROR(take(piece));
    if (piece.size() < kPieceBytes) return absl::OkStatus();
  }
}

}  // namespace etcdd::utl::cluster
