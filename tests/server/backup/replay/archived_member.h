#pragma once

// A live member whose history the test ships to an archive in memory, file by file.

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/backup/archive/header.h"
#include "server/backup/archive/state_hash.h"
#include "server/backup/archive/zstd_stream.h"
#include "server/backup/backup_stream.h"
#include "server/backup/replay/rebuild.h"
#include "server/member/state/applied_stream.h"
#include "tests/mvcc/mem_backend.h"
#include "tests/server/auth/auth_service_fixture.h"
#include "tests/server/backup/objects/memory_store.h"
#include "tests/support/temp_dir.h"

namespace etcdd::replay {

// All that a restore promises: keys with their history, leases, users, roles, alarms, and whatever
// else etcdd replicates.
inline std::string Contents(const mvcc::Store& store) {
  std::string text =
      absl::StrCat("revision ", store.revision(), ", compacted ", store.compact_revision(), "\n");
  const auto view = store.backend()->NewView();
  for (const mvcc::Bucket bucket : mvcc::ReplicatedBuckets()) {
    if (bucket == mvcc::Bucket::kMeta) continue;
    const auto add = [&](std::string_view key, std::string_view value) {
      absl::StrAppend(&text, static_cast<int>(bucket), " ", absl::CEscape(std::string(key)), " ",
                      absl::CEscape(std::string(value)), "\n");
      return true;
    };
    EXPECT_TRUE(view->Scan(bucket, "", "", add).ok());
  }
  return text;
}

class ArchivedMemberTest : public server::AuthServiceTest {
 protected:
  void SetUp() override {
    Start();
    stream_ =
        std::make_unique<server::AppliedStream>(&member_.server->apply_loop(), "test", 1, [] {});
    tail_ = archive::StartOf({{absl::FromUnixSeconds(1000), 7, 9}, 1});
    place_.store = store_.get();
    place_.fs = fs_.get();
    place_.clock = &member_.clock;
    place_.open_backend = [](const std::string&, const mvcc::BackendMemory&) {
      return std::make_unique<mvcc::MemBackend>();
    };
  }
  void TearDown() override {
    stream_.reset();
    Stop();
  }

  void BeginTerm() {
    const uint64_t next = std::exchange(stream_, nullptr)->next_index();
    Restart();
    stream_ =
        std::make_unique<server::AppliedStream>(&member_.server->apply_loop(), "test", next, [] {});
  }

  // An entry's time is given by its index.
  static absl::Time TimeOf(uint64_t index) {
    return absl::FromUnixSeconds(1000 + static_cast<int64_t>(index));
  }
  uint64_t index() const { return member_.server->applied_index(); }
  mvcc::Store& live() const { return member_.server->store(); }

  // Returns the file's name; none if there are no new entries.
  std::string ShipLog(bool is_late = false, int64_t bump = 0) {
    std::vector<archive::ArchivedEntry> entries;
    while (stream_->next_index() <= index()) {
      const std::vector<raft::Entry> next = stream_->Next(1 << 20).value();
      for (const raft::Entry& entry : next) {
        entries.push_back({entry, TimeOf(entry.index), is_late, {}});
      }
      member_.Run();
    }
    if (entries.empty()) return "";
    const auto log = WriteLog(*store_, tail_, absl::MakeSpan(entries), {revision() + bump}).value();
    tail_ = log.tail;
    return log.file.Name();
  }

  std::string ShipBase() {
    archive::File file = FileAtTail(archive::FileKind::kBase);
    backup::BackupStream stream(live().backend());
    while (!stream.Measure().value()) {
    }
    file.bytes = stream.bytes() + backup::kSha256Bytes;
    std::string bytes = archive::EncodeHeader(file, {});
    archive::Compressor compressor;
    for (std::string piece; !(piece = stream.Next().value()).empty();) {
      compressor.Add(piece, &bytes);
    }
    compressor.Add(stream.Checksum(), &bytes);
    compressor.Finish(&bytes);
    bucket_.Set(file.Name(), bytes);
    return file.Name();
  }

  std::string ShipHash(uint32_t wrong_by = 0) {
    const archive::File file = FileAtTail(archive::FileKind::kHash);
    archive::StateHash hash = archive::HashState(live()).value();
    hash.keys += wrong_by;
    bucket_.Set(file.Name(), EncodeHashFile(file, hash));
    return file.Name();
  }

  archive::Timeline Timeline() { return archive::ReadCatalog(*store_).value().timelines.at(0); }

  absl::StatusOr<Rebuilt> RebuildAt(const RecoveryTarget& target) {
    const archive::Timeline timeline = Timeline();
    const auto chains = ChainsTo(timeline, target);
    if (chains.empty()) return Refusal(timeline, target);
    return Rebuild(place_, timeline, chains, {target, scratch_.Path("db")});
  }
  // Or the error's text.
  std::string ContentsAt(const RecoveryTarget& target) {
    const absl::StatusOr<Rebuilt> rebuilt = RebuildAt(target);
    return rebuilt.ok() ? Contents(rebuilt->state->store()) : rebuilt.status().ToString();
  }

  objects::MemoryBucket bucket_;
  const std::unique_ptr<objects::ObjectStore> store_ = bucket_.Open();
  const std::unique_ptr<base::FileSystem> fs_ = base::NewPosixFileSystem();
  const testing::TempDir scratch_;
  ReplayOptions place_;

 private:
  archive::File FileAtTail(archive::FileKind kind) {
    ShipLog();
    archive::File file;
    file.kind = kind;
    file.generation = tail_.generation;
    file.end = tail_.position;
    return file;
  }

  std::unique_ptr<server::AppliedStream> stream_;
  archive::Tail tail_;
};

}  // namespace etcdd::replay
