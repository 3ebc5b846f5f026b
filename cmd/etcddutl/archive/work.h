#pragma once

// Long work with an archive on this machine. Confined to one thread.

#include <csignal>
#include <memory>
#include <string>
#include <thread>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/synchronization/notification.h"
#include "cmd/etcddutl/scratch_dir.h"
#include "cmd/etcddutl/terminal.h"
#include "server/backup/objects/object_store.h"
#include "server/backup/replay/replay_options.h"

namespace etcdd::utl {

// Shows its progress as a bar on a terminal, else in the log. While it exists, the first SIGINT or
// SIGTERM only cancels the work, so that this can remove its files.
class Work {
 public:
  // `store` must outlive this. It may be null.
  Work(objects::ObjectStore* store, const std::string& label);
  ~Work();
  Work(const Work&) = delete;
  Work& operator=(const Work&) = delete;

  const replay::ReplayOptions& place() const { return place_; }
  // Makes room for other output.
  void WipeBar() { bar_.Wipe(); }

 private:
  ProgressBar bar_;
  replay::ReplayOptions place_;
  struct sigaction former_interrupt_ {};
  struct sigaction former_terminate_ {};
  absl::Notification ended_;
  std::thread canceller_;  // a signal handler may not call the store, which may wait for minutes
};

}  // namespace etcdd::utl
