#pragma once

// A member with a log by hand, and its Archiver. Each request raises the revision.

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "server/backup/archive/shipping/archiver.h"
#include "tests/mvcc/mem_backend.h"
#include "tests/server/backup/archive/history.h"
#include "tests/support/fake_clock.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::archive {

// A thread whose tasks can be held up.
class GatedThread final : public base::Executor {
 public:
  explicit GatedThread(base::Strand* strand) : strand_(strand) {}
  void Post(base::Task task) override {
    is_held_ ? held_.push_back(std::move(task)) : strand_->Post(std::move(task));
  }
  void Hold(bool is_held) {
    is_held_ = is_held;
    for (base::Task& task : std::exchange(held_, {})) Post(std::move(task));
  }

 private:
  base::Strand* const strand_;
  bool is_held_ = false;
  std::vector<base::Task> held_;
};

class FakeMember final : public Source {
 public:
  FakeMember(testing::FakeClock* clock, objects::MemoryBucket* bucket, uint64_t seed)
      : clock_(clock), store_(bucket->Open()), random_(base::NewSeededRandom(seed)) {}
  ~FakeMember() override { archiver.reset(); }

  void Start(const Options& options = {}) {
    archiver.reset();
    Directory directory{&disk, server::DataDir("/data"), fingerprint, {}};
    disk.CreateDirs(directory.paths.SnapDir()).IgnoreError();
    directory.record = ReadLocalRecord(disk, directory.paths.SnapDir());
    archiver = std::make_unique<Archiver>(Context{
        options, &loop_, &shipping, &loop_, &bulk, &loop_, clock_, random_.get(), store_.get(),
        this,
        [this](const Timeline&, const Chain&, const std::atomic<bool>&) -> absl::StatusOr<Tested> {
          ++proofs;
          if (!proof_result.ok()) return proof_result;
          return tested;
        },
        directory, &loop_, [this] { return peers; }});
  }
  void Apply(const raft::Entry& entry) {
    log.push_back(entry);
    if (on_applied_) on_applied_();
  }
  Status status() const { return archiver->status(); }

  uint64_t cluster_id() const override { return cluster; }
  Rules rules() const override { return {}; }
  uint64_t index() const override { return log.size(); }
  int64_t revision() const override { return static_cast<int64_t>(log.size()); }
  int64_t compact_revision() const override { return compacted; }
  uint64_t keys() const override { return log.size(); }
  bool ready() const override { return is_ready; }
  bool keeps_up() const override { return is_ready; }
  bool leads() const override { return is_leader; }
  uint64_t term() const override { return log.back().term; }
  int rank() const override { return 0; }
  int members() const override { return 2; }
  void OnApplied(std::function<void()> tell) override { on_applied_ = std::move(tell); }
  void Hold(uint64_t first) override { held_from = first; }
  uint64_t held_bytes() const override { return 100 * (log.size() + 1 - held_from); }
  void Read(uint64_t first, uint64_t last, uint64_t, ReadDone done) override {
    absl::StatusOr<std::vector<raft::Entry>> read = absl::OutOfRangeError("lost");
    if (first >= log_first) read = std::vector(&log[first - 1], &log[last - 1] + 1);
    loop_.Post([done = std::move(done), read]() mutable { done(read); });
  }
  void CatchUp(absl::AnyInvocable<void(absl::Status)> done) override {
    loop_.Post([this, done = std::move(done)]() mutable {
      done(has_majority ? absl::OkStatus() : absl::UnavailableError("no majority"));
    });
  }
  std::unique_ptr<backup::BackupStream> NewBackup() override {
    return std::make_unique<backup::BackupStream>(backend);
  }
  Hasher NewHasher() override {
    return [revision = revision()] { return StateHash{.revision = revision}; };
  }

 private:
  testing::FakeClock* const clock_;
  const std::unique_ptr<objects::ObjectStore> store_;
  const std::unique_ptr<base::Random> random_;
  testing::FakeStrand loop_{clock_};
  std::function<void()> on_applied_;

 public:
  GatedThread shipping{&loop_};
  GatedThread bulk{&loop_};
  const std::shared_ptr<const mvcc::Backend> backend = std::make_unique<mvcc::MemBackend>();
  std::vector<raft::Entry> log = {RequestEntry(1)};
  uint64_t log_first = 1;  // entries before it are lost
  uint64_t held_from = 1;
  int64_t compacted = -1;
  testing::FaultFileSystem disk;
  uint64_t fingerprint = 1;
  uint64_t cluster = 0xc1;
  bool is_leader = false;
  bool is_ready = true;
  Tested tested = Tested::kReplayed;
  bool has_majority = true;
  absl::Status proof_result;
  int proofs = 0;
  std::vector<Peer> peers;
  std::unique_ptr<Archiver> archiver;
};

}  // namespace etcdd::archive
