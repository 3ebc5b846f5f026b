#pragma once

// Clusters that share one archive, and the model of what each has written.
//
// Confined to the simulator's thread.

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/backup/objects/encrypted_store.h"
#include "tests/server/backup/objects/memory_store.h"
#include "tests/sim/backup/sim_archiver.h"
#include "tests/sim/sim_cluster.h"

namespace etcdd::sim {

using Pairs = std::map<std::string, std::string>;

// One put. Its value is unique.
struct ModelWrite {
  std::string value;
  Pairs after;
};

// One cluster with one history. A restart keeps it; a copy, a restore, --force-new-cluster and an
// empty disk make another.
struct Deployment {
  int number = 0;
  // The cluster whose place this one was meant to take; null for a first, empty or copied one.
  const Deployment* replaces = nullptr;
  archive::Options options;
  std::vector<uint64_t> fingerprints;                       // by member
  std::vector<std::optional<objects::EncryptionKey>> keys;  // likewise, from the next start on
  std::vector<SimArchiver*> archivers;                      // likewise; null while it does not run
  std::unique_ptr<SimNetwork> network;
  std::unique_ptr<SimCluster> cluster;
  bool has_ended = false;
  bool writes = true;

  std::map<int64_t, ModelWrite> history;  // by revision
  // Of those, what a restore has brought. Members report no events for compacted revisions.
  std::map<int64_t, ModelWrite> inherited;
  std::optional<absl::Time> first_upload;
  // The revision at which the metrics first said that the backup can be restored.
  std::optional<int64_t> green_from;
  bool has_reported_loss = false;
  bool may_have_loss = false;  // an accident has damaged files, or has moved a clock far
  bool has_wrong_times = false;
  // A member does not notice a step of its clock up to a minute, and deletes that much sooner.
  absl::Duration unnoticed_step;
  int timelines_max = 1;

  // The pairs at this revision.
  Pairs At(int64_t revision) const;
};

class Site {
 public:
  struct Span {
    absl::Time from;
    absl::Time to;
  };

  // `is_verbose`: prints what happens.
  Site(uint64_t seed, bool is_verbose);
  ~Site();

  // The members are not started.
  Deployment* NewDeployment(int members);
  void StartAll(Deployment* deployment);
  void KillAll(Deployment* deployment);
  void End(Deployment* deployment);
  void RunFor(absl::Duration duration);

  // The member's clock is wrong by `offset` for this long.
  void MoveClock(Deployment* deployment, int member, absl::Duration offset, absl::Duration length);
  // The times that the true clock, or any member's, showed for the write with this value.
  Span TimesOf(const std::string& value) const;
  // The same for the true time `from` to `to`.
  Span TimesOf(Span span) const;

  void Note(const std::string& what, const Deployment* deployment);
  void Fail(const std::string& text) { failures_.push_back(text); }
  // A store with the archive's key, and without faults if the bucket has none.
  std::unique_ptr<objects::ObjectStore> OpenStore();
  // Null: no cluster has been seen with it.
  const Deployment* WriterOf(const archive::TimelineId& timeline) const;

  absl::Time Now() const { return true_clock_.Wall(); }
  const base::Clock& clock() const { return true_clock_; }
  base::Random& random() { return scheduler_.random(); }
  objects::MemoryBucket& bucket() { return bucket_; }
  const std::optional<objects::EncryptionKey>& key() const { return key_; }
  const std::vector<std::unique_ptr<Deployment>>& deployments() const { return deployments_; }
  const std::vector<std::string>& failures() const { return failures_; }
  Trace& trace() { return trace_; }

 private:
  class Attached;
  struct WrongClock {
    Span span;
    absl::Duration offset;
  };

  void Tick();
  void Write(Deployment& deployment);
  void Observe(Deployment& deployment, const archive::Status& status);
  void OnRecorded(Deployment& deployment, const etcdserverpb::WatchResponse& response);

  Scheduler scheduler_;
  SimStrand world_{&scheduler_, nullptr};
  SimClock true_clock_{&scheduler_, {}};
  Trace trace_;
  objects::MemoryBucket bucket_;
  std::optional<objects::EncryptionKey> key_;
  uint64_t fingerprints_ = 0;
  std::map<std::string, Span> applied_;  // by value: from the request to the first apply
  std::vector<WrongClock> wrong_clocks_;
  std::map<std::string, const Deployment*> writers_;  // by timeline
  std::vector<std::string> failures_;
  std::vector<std::unique_ptr<Deployment>> deployments_;
};

}  // namespace etcdd::sim
