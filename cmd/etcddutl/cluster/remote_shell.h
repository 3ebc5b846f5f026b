#pragma once

// A shell of root on another machine, through the system's ssh, that runs the functions of
// remote.sh. All requests and files go through its input, so none is an argument of ssh or sudo.
// session.sh is the other end.
//
// After Unavailable or DeadlineExceeded, every later call fails in the same way.
//
// Thread-compatible. All calls block.

#include <sys/types.h>

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/mutex.h"
#include "absl/synchronization/notification.h"
#include "absl/time/time.h"
#include "server/base/clock.h"
#include "server/base/disk/descriptor.h"

namespace etcdd::utl::cluster {

class RemoteShell {
 public:
  // `destination` is [USER@]HOST. A login, and each piece of a file, may take `timeout`. If the
  // login fails, so does the first call.
  // `forwarding` is empty, or the argument of ssh's -L.
  RemoteShell(std::string destination, absl::Duration timeout, std::string forwarding = "");
  // The machine completes a call that is under way, and then releases its lock.
  ~RemoteShell();
  RemoteShell(const RemoteShell&) = delete;
  RemoteShell& operator=(const RemoteShell&) = delete;

  // Returns what the function has printed. If it fails, that is the message of FailedPrecondition.
  absl::StatusOr<std::string> Call(std::vector<std::string> words, absl::Duration timeout);
  // Like Call, for a function that changes nothing. If it hangs, it does not keep the lock.
  absl::StatusOr<std::string> Look(std::vector<std::string> words, absl::Duration timeout);
  // Keeps other runs off the machine. FailedPrecondition: one has held it for all of `wait`.
  // A thread then sends heartbeats. If none arrives for `timeout`, or for a minute, the machine
  // ends the shell and the lock, so every later call fails.
  absl::Status Lock(absl::Duration wait);
  // These two require the lock. The machine deletes the files when the shell ends.
  absl::Status PutIntoFolder(const std::string& name, std::string_view content);
  absl::Status Upload(const std::string& name, const std::string& path);

  const absl::Status& status() const { return status_; }

 private:
  absl::Status LogIn();
  void EndSsh(absl::Duration grace);
  void SendHeartbeats(absl::Duration interval);
  absl::StatusOr<std::string> Request(const std::vector<std::string>& words,
                                      absl::Duration timeout);
  // Sends `bytes`, and then reads until `is_done`.
  absl::Status Exchange(std::string_view bytes, absl::Duration timeout,
                        absl::FunctionRef<bool()> is_done);
  absl::StatusOr<std::string> AwaitReply(std::string_view bytes, absl::Duration timeout);

  const std::string destination_;
  const absl::Duration timeout_;
  const std::string forwarding_;
  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  std::optional<base::Descriptor> socket_;  // the input and both outputs of ssh
  pid_t ssh_ = 0;                           // 0: it does not run
  std::string mark_;
  std::string received_;
  absl::Status status_;
  // Held while a request or a file is being sent: a heartbeat would become a part of it.
  absl::Mutex sending_;
  absl::Notification closing_;
  std::atomic<bool> has_failed_ = false;  // it ends the heartbeats
  std::thread heartbeats_;
};

// A program's output from its "Error: " on, or else its last few lines, as one line for a message.
std::string LastLines(std::string_view output);

// Gives `take` the file's content in pieces.
absl::Status ReadInPieces(const std::string& path,
                          absl::FunctionRef<absl::Status(std::string_view)> take);

// The error of a function that has printed `output`, and has failed with this code.
absl::Status RemoteFailure(int exit_code, const std::string& output);
// 0: `status` is no RemoteFailure.
int ExitCodeIn(const absl::Status& status);

}  // namespace etcdd::utl::cluster
