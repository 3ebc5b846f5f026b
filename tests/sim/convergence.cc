#include "tests/sim/convergence.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "mvcc/backend/buckets.h"
#include "mvcc/index/inventory.h"

namespace etcdd::sim {
namespace {

using mvcc::Bucket;

// The records of a bucket as text.
std::string DumpBucket(const mvcc::View& view, Bucket bucket) {
  std::string dump;
  const absl::Status status =
      view.Scan(bucket, "", "", [&dump](std::string_view key, std::string_view value) {
        absl::StrAppend(&dump, key.size(), ":");
        dump.append(key);
        absl::StrAppend(&dump, "=", value.size(), ":");
        dump.append(value);
        return true;
      });
  return status.ok() ? dump : status.ToString();
}

// Without what a member writes at its own pace: how far it has removed compacted revisions.
std::string DumpMeta(const mvcc::View& view) {
  std::string dump;
  const absl::Status status =
      view.Scan(Bucket::kMeta, "", "", [&dump](std::string_view key, std::string_view value) {
        if (key != mvcc::kProgressKey && key != "finishedCompactRev") {
          dump.append(key).append("=").append(value).append(";");
        }
        return true;
      });
  return status.ok() ? dump : status.ToString();
}

template <typename Make>
std::string Difference(SimCluster& cluster, const char* what, Make make) {
  const std::vector<SimMember*> members = cluster.Active();
  SimMember* const first = members.front();
  const std::string wanted = make(*first);
  for (SimMember* const member : members) {
    const std::string actual = make(*member);
    if (actual != wanted) {
      return absl::StrCat(what, " differs between ", first->name(), " and ", member->name(), ": ",
                          absl::CHexEscape(wanted.substr(0, 500)), " / ",
                          absl::CHexEscape(actual.substr(0, 500)));
    }
  }
  return "";
}

}  // namespace

membership::BootstrapId BootstrapIdOf(SimMember& member) {
  return member.server().members().network().peers->IdentityFor(0).bootstrap;
}

bool ProgressEqual(SimCluster& cluster) {
  uint64_t highest = 0;
  const std::vector<SimMember*> members = cluster.Active();
  for (SimMember* const member : members) {
    if (!member->running()) return false;
    highest = std::max(highest, member->server().committed_index());
  }
  const uint64_t leader = members.front()->server().leader();
  return leader != 0 &&
         std::all_of(members.begin(), members.end(), [&](SimMember* member) {
           const server::LocalMember& local = member->server();
           return local.applied_index() == highest && local.leader() == leader &&
                  BootstrapIdOf(*member).known();
         });
}

std::string DescribeProgress(SimCluster& cluster) {
  std::string text;
  for (SimMember* const member : cluster.Active()) {
    if (!member->running()) {
      absl::StrAppend(&text, member->name(), member->alive() ? " waits; " : " is down; ");
      continue;
    }
    const server::LocalMember& local = member->server();
    absl::StrAppend(&text, member->name(), " term ", local.raft_term(), " leader ", local.leader(),
                    " committed ", local.committed_index(), " applied ", local.applied_index(),
                    "; ");
  }
  return text;
}

std::string FindDifference(SimCluster& cluster) {
  std::string text;
  for (const Bucket bucket : mvcc::ReplicatedBuckets()) {
    if (bucket == Bucket::kKey) continue;  // FindHashDifference
    const std::string name(mvcc::BucketName(bucket));
    text = Difference(cluster, name.c_str(), [bucket](SimMember& member) {
      const auto view = member.server().store().backend()->NewView();
      return bucket == Bucket::kMeta ? DumpMeta(*view) : DumpBucket(*view, bucket);
    });
    if (!text.empty()) return text;
  }
  text = Difference(cluster, "revision", [](SimMember& member) {
    return absl::StrCat(member.server().store().revision(), " compacted at ",
                        member.server().store().compact_revision());
  });
  if (!text.empty()) return text;
  return Difference(cluster, "leases", [](SimMember& member) {
    // Ordered by what is left of them, which each member sees differently.
    std::vector<int64_t> ids = member.server().leases().List();
    std::sort(ids.begin(), ids.end());
    return absl::StrJoin(ids, ",");
  });
}

std::string FindHashDifference(SimCluster& cluster) {
  mvcc::Store& store = cluster.Active().front()->server().store();
  const int64_t newest = store.revision();
  const int64_t oldest = std::max<int64_t>(store.compact_revision(), 1);
  for (const int64_t revision : {newest, oldest + (newest - oldest) / 2, oldest}) {
    // By compact revision: one that was restored or restarted may not have the hash that was made
    // by the last compaction, and makes its own (MAINT-029).
    std::map<int64_t, std::pair<std::string, uint32_t>> hashes;
    for (SimMember* const member : cluster.Active()) {
      const auto hash = member->server().store().HashKv(revision);
      if (!hash.ok()) return absl::StrCat("no hash of ", member->name(), ": ",
                                          hash.status().ToString());
      const auto [found, added] = hashes.emplace(
          hash->compact_revision, std::make_pair(member->name(), hash->hash));
      if (added || found->second.second == hash->hash) continue;
      return absl::StrCat("hash differs between ", found->second.first, " and ", member->name(),
                          " at revision ", revision, " compacted at ", hash->compact_revision);
    }
  }
  return "";
}

}  // namespace etcdd::sim
