#include "cmd/etcddutl/archive/work.h"

#include <unistd.h>

#include <atomic>

#include "cmd/etcddutl/source.h"
#include "server/backup/progress.h"
#include "server/backup/replay/cancellable_backend.h"
#include "server/base/status_macros.h"
#include "server/os/memory/memory_budget.h"
#include "server/os/memory/memory_limit.h"

namespace etcdd::utl {
namespace {

std::atomic<bool> is_interrupted{false};

void NoteInterruption(int /*signal*/) { is_interrupted.store(true); }

}  // namespace

Work::Work(objects::ObjectStore* store, const std::string& label)
    : bar_(label, ProgressBar::Unit::kBytes) {
  const backup::Offline machine = ThisMachine();
  place_.store = store;
  place_.fs = machine.fs;
  place_.clock = machine.clock;
  const uint64_t limit = server::FindMemoryLimit(*machine.fs).bytes;
  place_.memory_bytes = limit > 0 ? server::UsableBytes(limit) : UINT64_MAX;
  place_.cancelled = &is_interrupted;
  place_.progress = [this, log = backup::LogProgress(*machine.clock, label, {}),
                     is_terminal = isatty(STDERR_FILENO) != 0](uint64_t done, uint64_t total) {
    ETCDD_RETURN_IF_ERROR(replay::CheckCancelled(&is_interrupted));
    bar_.Show(done, total);
    return is_terminal ? absl::OkStatus() : log(done, total);
  };
  struct sigaction action {};
  action.sa_handler = NoteInterruption;
  action.sa_flags = static_cast<int>(SA_RESETHAND | SA_RESTART);
  sigaction(SIGINT, &action, &former_interrupt_);
  sigaction(SIGTERM, &action, &former_terminate_);
  canceller_ = std::thread([this, store] {
    while (!ended_.WaitForNotificationWithTimeout(absl::Milliseconds(100))) {
      if (is_interrupted && store != nullptr) store->Cancel();
    }
  });
}

Work::~Work() {
  ended_.Notify();
  canceller_.join();
  sigaction(SIGINT, &former_interrupt_, nullptr);
  sigaction(SIGTERM, &former_terminate_, nullptr);
}

}  // namespace etcdd::utl
