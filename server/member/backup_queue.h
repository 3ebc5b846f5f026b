#pragma once

// Backups for clients take turns: each holds some megabytes while it runs. A backup whose client
// takes nothing loses its turn when others wait.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/member/read_gate.h"

namespace etcdd::server {

// What a running backup holds, about: the piece that is made, its blobs, and those before them.
inline constexpr uint64_t kBackupBytes = 4 << 20;
// While others wait, a backup ends after so many seconds in which its client has taken nothing.
inline constexpr int kBackupStallSecondsMax = 10;

class BackupQueue {
 public:
  class Backup {
   public:
    virtual ~Backup() = default;
    virtual void OnTurn() = 0;
    // Whether it has waited for its client ever since the last call.
    virtual bool Stalls() = 0;
    // It must end with `status`, and call Remove.
    virtual void Abort(absl::Status status) = 0;
  };

  // `strand` and `gate` outlive the queue.
  BackupQueue(base::Strand* strand, ReadGate* gate) : strand_(strand), gate_(gate) {}
  BackupQueue(const BackupQueue&) = delete;
  BackupQueue& operator=(const BackupQueue&) = delete;

  void Add(std::shared_ptr<Backup> backup);
  // It has ended, running or waiting. Does nothing for one that is not there.
  void Remove(const Backup* backup);

  uint64_t bytes() const { return running_.size() * kBackupBytes; }
  uint64_t bytes_max() const { return RunningMax() * kBackupBytes; }

 private:
  struct Turn {
    std::shared_ptr<Backup> backup;
    int stalled_seconds = 0;
  };

  size_t RunningMax() const;
  void GiveTurns();
  void Start(const std::shared_ptr<Backup>& backup);
  void EndStalled();

  base::Strand* const strand_;
  ReadGate* const gate_;
  std::vector<Turn> running_;
  std::deque<std::shared_ptr<Backup>> waiting_;
  bool look_posted_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
