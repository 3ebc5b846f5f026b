// Commands that only read: status, hashkv, wal dump.

#include <cstdio>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "cmd/etcddutl/commands.h"
#include "cmd/etcddutl/output.h"
#include "cmd/etcddutl/source.h"
#include "mvcc/backend/buckets.h"
#include "mvcc/store/hash_kv.h"
#include "mvcc/store/record_facts.h"
#include "proto/parse.h"
#include "proto/raft_internal.pb.h"
#include "proto/wal_metadata.pb.h"
#include "raft/conf_change.h"
#include "server/base/crc32c.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/data_dir.h"
#include "wal/wal.h"

namespace etcdd::utl {
namespace {

absl::Status Print(const std::vector<Fact>& facts, const std::string& form) {
  ETCDD_ASSIGN_OR_RETURN(const std::string text, Format(facts, form));
  std::fputs(text.c_str(), stdout);
  return absl::OkStatus();
}

// Over all buckets, nothing left out (backend-schema.md section 4), and the bytes in them.
struct Totals {
  uint32_t hash = 0;
  uint64_t bytes = 0;
};
absl::StatusOr<Totals> Total(const mvcc::View& view) {
  Totals totals;
  ETCDD_ASSIGN_OR_RETURN(const auto buckets, mvcc::ReplicatedBucketsByName(view));
  for (const mvcc::Bucket bucket : buckets) {
    totals.hash = base::Crc32c(totals.hash, mvcc::BucketName(bucket));
    ETCDD_RETURN_IF_ERROR(
        view.Scan(bucket, {}, {}, [&](std::string_view key, std::string_view value) {
          totals.hash = base::Crc32c(base::Crc32c(totals.hash, key), value);
          totals.bytes += key.size() + value.size();
          return true;
        }));
  }
  return totals;
}

// Passwords do not belong on a screen.
void Hide(std::string* secret) {
  if (!secret->empty()) *secret = "(hidden)";
}

std::string Describe(const wal::EntryView& entry) {
  if (entry.type != 0) {
    const auto change = raft::DecodeConfChange(entry.data);
    if (!change.ok()) return absl::StrCat("unreadable: ", change.status().message());
    constexpr const char* kTypes[] = {"add node", "remove node", "update node", "add learner node"};
    const auto type = static_cast<size_t>(change->type);
    return absl::StrCat(type < std::size(kTypes) ? kTypes[type] : "unknown", " ",
                        base::LogId(change->node_id), " ", std::string(change->context.view()));
  }
  if (entry.data.empty()) return "";  // of a new leader
  etcdserverpb::InternalRaftRequest request;
  // Printing takes the stack for each level.
  constexpr int kPrintedDepthMax = 1000;
  static const proto::PlainCheck plain(etcdserverpb::InternalRaftRequest::descriptor());
  const bool read =
      request.ParseFromArray(entry.data.data(), static_cast<int>(entry.data.size())) ||
      (plain.DepthOf(entry.data).value_or(proto::kDepthMax) <= kPrintedDepthMax &&
       proto::ParseKnownFields(entry.data, &request));
  if (!read) {
    return absl::StrCat("other, ", entry.data.size(), " bytes");
  }
  if (request.has_authenticate()) Hide(request.mutable_authenticate()->mutable_password());
  if (request.has_auth_user_add()) {
    Hide(request.mutable_auth_user_add()->mutable_password());
    Hide(request.mutable_auth_user_add()->mutable_hashedpassword());
  }
  if (request.has_auth_user_change_password()) {
    Hide(request.mutable_auth_user_change_password()->mutable_password());
    Hide(request.mutable_auth_user_change_password()->mutable_hashedpassword());
  }
  return request.ShortDebugString();
}

}  // namespace

absl::Status SnapshotStatus(const std::string& path, const std::string& form) {
  const backup::Offline offline = ThisMachine();
  ETCDD_ASSIGN_OR_RETURN(const Source source, OpenSource(offline, path));
  ETCDD_ASSIGN_OR_RETURN(const Totals totals, Total(*source.view));
  ETCDD_ASSIGN_OR_RETURN(const int64_t revision, mvcc::LastRevision(*source.view));
  ETCDD_ASSIGN_OR_RETURN(const uint64_t keys, mvcc::CountLiveKeys(*source.view));
  const auto version = source.view->Get(mvcc::Bucket::kMeta, "storageVersion");
  const std::string version_text = version.ok() ? *version : "";
  const uint64_t size = source.file_bytes > 0 ? source.file_bytes : totals.bytes;
  return Print({{"Hash", "hash", "HASH", absl::StrFormat("%x", totals.hash),
                 absl::StrCat(totals.hash)},
                NumberFact("Revision", "revision", "REVISION", revision),
                NumberFact("Keys", "totalKey", "TOTAL KEYS", static_cast<int64_t>(keys)),
                {"Size", "totalSize", "TOTAL SIZE", ShortSize(size), absl::StrCat(size)},
                {"Version", "version", "VERSION", version_text,
                 absl::StrCat("\"", version_text, "\"")}},
               form);
}

absl::Status HashKv(const std::string& path, int64_t revision, const std::string& form) {
  const backup::Offline offline = ThisMachine();
  ETCDD_ASSIGN_OR_RETURN(const Source source, OpenSource(offline, path));
  ETCDD_ASSIGN_OR_RETURN(const mvcc::HashKvResult result, mvcc::HashKvOf(*source.view, revision));
  return Print(
      {NumberFact("Hash", "hash", "HASH", result.hash),
       NumberFact("Hash revision", "hashRevision", "HASH REVISION", result.hash_revision),
       NumberFact("Compact revision", "compactRevision", "COMPACT REVISION",
                  result.compact_revision)},
      form);
}

absl::Status DumpWal(const std::string& data_dir, const std::string& wal_dir) {
  const backup::Offline offline = ThisMachine();
  const std::string dir = server::DataDir(data_dir, wal_dir).WalDir();
  ETCDD_ASSIGN_OR_RETURN(const auto marks, wal::ValidSnapshotRecords(*offline.fs, dir));
  const wal::SnapshotRecord start = marks.empty() ? wal::SnapshotRecord() : marks.front();
  // Which saved entry is the valid one at each index: the last. Printed in a second reading, since
  // a log may be larger than memory.
  std::vector<uint64_t> valid;
  uint64_t saved = 0;
  ETCDD_ASSIGN_OR_RETURN(
      const wal::Summary log,
      wal::ReadLog(*offline.fs, dir, start, [&](const wal::EntryView& entry, const wal::Place&) {
        valid.resize(entry.index - start.index);
        valid.back() = ++saved;
      }));
  valid.resize(log.last_index - start.index);
  etcdserverpb::Metadata metadata;
  (void)metadata.ParseFromString(log.metadata);
  std::printf("Snapshots (term, index):");
  for (const auto& mark : marks) std::printf(" %lu, %lu;", mark.term, mark.index);
  std::printf("\nWAL metadata:\nnodeID=%s clusterID=%s term=%lu commitIndex=%lu vote=%s\n",
              base::LogId(metadata.nodeid()).c_str(), base::LogId(metadata.clusterid()).c_str(),
              log.hard_state.term, log.hard_state.commit,
              base::LogId(log.hard_state.vote).c_str());
  std::printf("WAL entries: %zu\n%4s\t%10s\ttype\tdata\n", valid.size(), "term", "index");
  saved = 0;
  return wal::ReadLog(*offline.fs, dir, start, [&](const wal::EntryView& entry, const wal::Place&) {
    const uint64_t position = entry.index - start.index - 1;
    if (++saved; position >= valid.size() || valid[position] != saved) return;
    std::printf("%4lu\t%10lu\t%s\t%s\n", entry.term, entry.index, entry.type == 0 ? "norm" : "conf",
                Describe(entry).c_str());
  }).status();
}

}  // namespace etcdd::utl
