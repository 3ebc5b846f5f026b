#include "tests/sim/backup/sim_archiver.h"

#include <string>
#include <utility>

#include "server/config/data_dir.h"
#include "tests/mvcc/mem_backend.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::sim {

replay::ReplayOptions ReplayInMemory(objects::ObjectStore* store, base::FileSystem* fs,
                                     const base::Clock* clock) {
  replay::ReplayOptions place;
  place.store = store;
  place.fs = fs;
  place.clock = clock;
  place.open_backend = [](const std::string&, const mvcc::BackendMemory&) {
    return std::make_unique<mvcc::MemBackend>();
  };
  return place;
}

SimArchiver::SimArchiver(Scheduler* scheduler, SimMember* member, Setup setup)
    : setup_(std::move(setup)),
      random_(base::NewSeededRandom(scheduler->random().Next())),
      threads_{{scheduler, &member->clock()},
               {scheduler, &member->clock()},
               {scheduler, &member->clock()}},
      source_(&member->server(),
              {&member->disk(), server::DataDir(kDataDir).WalDir(), &threads_[0]},
              [member](uint64_t index) { member->KeepWalFrom(index); }) {
  for (SimStrand& thread : threads_) thread.set_work_max(absl::Milliseconds(100));
  archive::Options options = setup_.options;
  options.forced_new_cluster = member->has_failed_over();
  options.earlier_run.last_index = source_.last_log_index();
  const auto test = [this, member](const auto& timeline, const auto& chain,
                                   const auto&) -> absl::StatusOr<archive::Tested> {
    testing::FaultFileSystem fs;
    const auto verified = replay::Verify(ReplayInMemory(setup_.store.get(), &fs, &member->clock()),
                                         timeline, chain, "/scratch");
    if (setup_.on_test) setup_.on_test(verified);
    if (!verified.ok()) return verified.status();
    return archive::Tested::kReplayed;
  };
  archive::Directory directory{&member->disk(), server::DataDir(kDataDir), setup_.fingerprint, {}};
  directory.record = archive::ReadLocalRecord(member->disk(), directory.paths.SnapDir());
  archiver_.emplace(archive::Context{options, &member->strand(), &threads_[0], &threads_[1],
                                     &threads_[2], &threads_[1], &member->clock(), random_.get(),
                                     setup_.store.get(), &source_, test, directory});
}

void SimArchiver::SetPaused(bool paused) {
  for (SimStrand& thread : threads_) thread.SetPaused(paused);
}

}  // namespace etcdd::sim
