#include "server/daemon/upkeep.h"

#include <string>
#include <utility>
#include <vector>

#include "server/apply/quota.h"
#include "server/base/coding.h"
#include "server/base/log.h"
#include "server/daemon/history_file.h"
#include "server/member/admission/key_memory.h"
#include "server/member/cluster/standbys.h"
#include "server/member/local_member.h"
#include "server/member/requests/maintenance.h"

namespace etcdd::server {
namespace {

void RaiseCorrupt(LocalMember* server, Maintenance* maintenance, uint64_t member_id) {
  const std::vector<apply::Alarm> active = server->alarms().List(apply::kAlarmCorrupt);
  const apply::Alarm alarm{apply::kAlarmCorrupt, member_id};
  if (std::find(active.begin(), active.end(), alarm) != active.end()) return;
  constexpr uint64_t kActivate = 1;
  std::string request;  // an AlarmRequest
  base::AppendVarintField(1, kActivate, &request);
  base::AppendVarintField(2, member_id, &request);
  base::AppendVarintField(3, uint64_t{apply::kAlarmCorrupt}, &request);
  // If it fails, the next check finds the same.
  maintenance->Alarm(request, [](absl::Status, std::string) {});
}

HistoryUsage MeasureHistory(const LocalMember& server) {
  const mvcc::Store& store = server.store();
  const mvcc::Usage usage = store.UsageOf({});
  const uint64_t all = apply::UncompressedBytes({usage.all_bytes(), store.records()});
  const uint64_t live = apply::UncompressedBytes({usage.bytes, usage.keys});
  const mvcc::StoreStats stats = store.stats();
  return {.revision = store.revision(),
          .compact_revision = store.compact_revision(),
          .all_bytes = all,
          .history = {Less(all, live), stats.compactable_bytes},
          .index_bytes = stats.key_bytes,
          .lease_bytes = LeaseBytes(server.lessor()),
          .is_compacting = store.finished_compact_revision() < store.compact_revision()};
}

// A standby's limits stop no writes, and the size of a member that is behind is out of date.
std::vector<MemberSize> SizesOf(const ClusterFacts& cluster, const LocalMember& server) {
  std::vector<MemberSize> sizes;
  for (const MemberFacts& member : cluster.members) {
    if (member.is_standby && member.is_learner) continue;
    MemberSize size{member.id, member.is_behind ? 0 : member.size_bytes, member.quota_bytes};
    if (member.memory_limit_bytes > 0) {
      size.key_bytes_max =
          AcceptedKeyBytesMax(DivideMemory(member.memory_limit_bytes), server.auth().bytes());
    } else if (member.is_reachable) {
      size.key_bytes_max = 0;
    }
    sizes.push_back(size);
  }
  return sizes;
}

}  // namespace

std::unique_ptr<AutoCompactor> NewAutoCompactor(const Config& config, LocalMember* server,
                                                Maintenance* maintenance,
                                                const ClusterFacts* cluster, base::FileSystem* fs,
                                                base::Strand* background) {
  AutoCompactor::Parts parts;
  parts.strand = &server->strand();
  parts.clock = &server->clock();
  parts.revision = [server] { return server->store().revision(); };
  parts.is_leader = [server] { return server->is_leader(); };
  parts.compact = [maintenance](int64_t revision, absl::AnyInvocable<void(absl::Status)> done) {
    std::string request;
    base::AppendVarintField(1, static_cast<uint64_t>(revision), &request);
    maintenance->Compact(request,
                         [done = std::move(done)](absl::Status status, std::string) mutable {
                           done(std::move(status));
                         });
  };
  parts.is_follower = [server] { return server->has_leader() && !server->is_learner(); };
  parts.usage = [server] { return MeasureHistory(*server); };
  parts.member_sizes = [cluster, server] { return SizesOf(*cluster, *server); };
  // Two of the functions own it.
  const auto file =
      std::make_shared<HistoryFile>(HistoryFile::Parts{fs, parts.strand, background},
                                    DataDir(config.data_dir), server->identity().cluster_id);
  parts.save_samples = [file](std::string text) { file->Write(std::move(text)); };
  parts.remove_samples = [file] { file->Remove(); };
  parts.saved_samples = file->Read();
  const AutoCompactionOptions options{config.auto_compaction_mode, config.auto_compaction_period,
                                      config.auto_compaction_revisions,
                                      config.auto_compaction_retention_min,
                                      /*sizes_age_max=*/2 * config.timeouts().Question()};
  return std::make_unique<AutoCompactor>(std::move(parts), options);
}

std::unique_ptr<CorruptionChecker> NewCorruptionChecker(const Config& config, LocalMember* server,
                                                        Maintenance* maintenance,
                                                        PeerClient* peers) {
  CorruptionChecker::Parts parts;
  parts.strand = &server->strand();
  parts.clock = &server->clock();
  parts.peers = peers;
  parts.cluster_id = server->identity().cluster_id;
  parts.member_id = server->identity().member_id;
  parts.is_leader = [server] { return server->is_leader(); };
  parts.others = [server] {
    std::vector<membership::Member> others = server->cluster().members();
    std::erase_if(others, [&](const membership::Member& member) {
      return member.id == server->identity().member_id;
    });
    return others;
  };
  parts.hash_kv = [maintenance](int64_t revision, CorruptionChecker::HashDone done) {
    maintenance->HashKv(revision, std::move(done));
  };
  parts.compaction_hashes = [server] { return server->store().compaction_hashes(); };
  parts.compact_revision = [server] { return server->store().compact_revision(); };
  parts.linearizable_read = [server](absl::AnyInvocable<void(absl::Status)> done) {
    server->LinearizableRead(std::move(done));
  };
  parts.raise_alarm = [server, maintenance](uint64_t member_id) {
    RaiseCorrupt(server, maintenance, member_id);
  };
  parts.is_standby = [server] { return server->is_standby(); };
  parts.on_standby_compared = [server](int64_t revision, bool differs) {
    server->standbys().OnHashCompared(revision, differs);
  };
  CorruptionCheckOptions options;
  options.interval = config.corrupt_check_interval;
  options.initial = config.features.initial_corrupt_check;
  options.compact_hashes = config.features.compact_hash_check;
  options.compact_hash_interval = config.compact_hash_check_interval;
  options.answer_timeout = server->options().RequestTimeout();
  return std::make_unique<CorruptionChecker>(std::move(parts), options);
}

}  // namespace etcdd::server
