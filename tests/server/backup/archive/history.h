#pragma once

// Logs and files by hand, for the tests of this folder.

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/apply/wire.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/archive/chain_reader.h"
#include "server/backup/archive/log_file.h"
#include "tests/server/backup/objects/matchers.h"
#include "tests/server/backup/objects/memory_store.h"

namespace etcdd::archive {

using objects::FailsWith;
using objects::Succeeds;

inline absl::Time Second(int64_t second) { return absl::FromUnixSeconds(1'767'225'600 + second); }

// A request with an id. Two `history` numbers give different entries.
inline raft::Entry RequestEntry(uint64_t index, uint64_t term = 1, uint64_t history = 0) {
  return {raft::EntryType::kNormal, term, index,
          apply::EncodeInternalRequest({.id = (history << 32) + index}, apply::RequestKind::kPut,
                                       absl::StrCat("request ", index))};
}

// Entry N is applied at second N, and leads to revision N.
class History {
 public:
  explicit History(objects::MemoryBucket* bucket, uint64_t first = 1, Cause cause = Cause::kFirst,
                   uint32_t timeline = 1)
      : bucket_(bucket), generation_{{Second(timeline), 0xc1, timeline}, first, cause} {}

  // From this entry on it is another history.
  void ForkAt(uint64_t index) { fork_ = index; }

  std::vector<ArchivedEntry> Entries(uint64_t first, uint64_t last) const {
    std::vector<ArchivedEntry> entries;
    for (uint64_t i = first; i <= last; ++i) {
      entries.push_back(
          {RequestEntry(i, 1, i >= fork_ ? 1 : 0), Second(static_cast<int64_t>(i)), false, {}});
    }
    return entries;
  }
  Position At(uint64_t index) const {
    Position position{index, 0, static_cast<int64_t>(index), Second(static_cast<int64_t>(index))};
    for (const ArchivedEntry& one : Entries(generation_.first_index, index)) {
      position.digest = NextDigest(position.digest, one.entry);
    }
    return position;
  }
  File Log(uint64_t first, uint64_t last, uint32_t level = 0) {
    std::vector<ArchivedEntry> entries = Entries(first, last);
    objects::MemoryBucket own;  // without the faults and counts of `bucket_`
    const WrittenLog log =
        WriteLog(*own.Open(), {generation_, At(first - 1), {}}, absl::MakeSpan(entries),
                 {static_cast<int64_t>(last), level, ++tag_})
            .value();
    bucket_->Set(log.file.Name(), own.Objects().at(log.file.Name()));
    return log.file;
  }
  // Only its name is right.
  File Base(uint64_t index, bool proved = false) {
    File file;
    file.kind = FileKind::kBase;
    file.generation = generation_;
    file.end = At(index);
    file.tag = ++tag_;
    bucket_->Set(file.Name(), "");
    if (proved) Prove(file);
    return file;
  }
  void Heartbeat(uint64_t index, absl::Time time) {
    File file;
    file.kind = FileKind::kHeartbeat;
    file.generation = generation_;
    file.end = At(index);
    file.end.time = time;
    file.tag = ++tag_;
    bucket_->Set(file.Name(), "");
  }
  // Records a restore test of `base`.
  void Prove(const File& base, bool is_only_read = false) {
    File proof = base;
    proof.kind = FileKind::kProof;
    proof.previous_index = base.end.index;
    proof.base_tag = base.tag;
    if (is_only_read) proof.tag = 0;
    bucket_->Set(proof.Name(), "");
  }
  // The timeline has left `parent` at its present end, and shares `revision` with it.
  Origin Record(Origin::Reason reason, const History* parent,
                absl::Duration retention = absl::Hours(1), int64_t revision = 0) {
    Origin origin;
    origin.timeline = generation_.timeline;
    origin.reason = reason;
    origin.retention = retention;
    origin.tag = ++tag_;
    if (parent != nullptr) {
      const Catalog catalog = ReadCatalog(*bucket_->Open()).value();
      origin.parent = parent->generation_.timeline;
      origin.branch_revision = revision;
      origin.first_own_revision = revision + 1;
      origin.parent_end_index = catalog.Find(*origin.parent)->newest.index;
      origin.parent_end_time = catalog.Find(*origin.parent)->last_seen;
    }
    bucket_->Set(origin.Name(), "");
    return origin;
  }

 private:
  objects::MemoryBucket* bucket_;
  GenerationId generation_;
  uint64_t fork_ = UINT64_MAX;
  uint32_t tag_ = 0;
};

inline Catalog CatalogOf(const objects::MemoryBucket& bucket) {
  std::vector<objects::ObjectInfo> listing;
  for (const auto& [name, bytes] : bucket.Objects()) listing.push_back({name, bytes.size()});
  return MakeCatalog(listing);
}

inline absl::StatusOr<std::vector<ArchivedEntry>> ReadRest(ChainReader& reader) {
  std::vector<ArchivedEntry> all;
  while (true) {
    auto entries = reader.Next();
    if (!entries.ok()) return entries;
    if (entries->empty()) return all;
    all.insert(all.end(), entries->begin(), entries->end());
  }
}

// "1-5 9-12+", with a plus for an open one.
inline std::string SpansOf(const Timeline& timeline) {
  std::string text;
  for (const Span& span : timeline.spans) {
    absl::StrAppend(&text, text.empty() ? "" : " ", span.first.index, "-", span.last.index,
                    span.is_open ? "+" : "");
  }
  return text;
}

}  // namespace etcdd::archive
