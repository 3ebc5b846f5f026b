#pragma once

// The index as records of the bucket kIndex, so that a start reads keys and not values. They are
// written with the data, in the same batches, and so agree with it after any crash.
//
//   'b' revision (8) number (8)   the base: all keys in order, as the index had them while the base
//                                 was written; that began at `revision`
//   'j' revision (8)              the journal: all changes after the record before, up to and with
//                                 `revision`, in order
//   'h'                           the head: which base counts, and what tells a stale index
//
// Numbers in names are big-endian. A value ends with the CRC-32C of what is before. A key in the
// base may be newer than the base's revision: a change that it knows already is left out when the
// journal is gone through.
//
// Each key has its stub with it (record.h), which is what the index keeps of it in memory.
//
// Version 1 has no sizes of values, in stubs or in revisions. Its journal goes on in version 2,
// and then the head says 2: a program that knows only version 1 reads the key bucket instead.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "mvcc/index/key_slot.h"
#include "mvcc/record.h"

namespace etcdd::mvcc {

inline constexpr std::string_view kIndexHeadName = "h";
std::string IndexBaseName(int64_t revision, uint64_t number);
std::string IndexJournalName(int64_t revision);
// The revision in such a name; nullopt for other names.
std::optional<int64_t> IndexNameRevision(std::string_view name);

struct IndexHead {
  int64_t base_revision = 0;  // the journal begins behind it
  uint64_t base_records = 0;
  uint64_t base_keys = 0;
  // The newest compaction that was accepted. Another one in the store means that a release without
  // this index has written there meanwhile.
  int64_t compact_revision = -1;
  // Records of the key bucket that stand for no key.
  std::vector<KeyRevision> orphans;
  bool has_sizes = true;  // false: the base is of version 1

  std::string Encode() const;
  // nullopt: damaged, or of another version.
  static std::optional<IndexHead> Decode(std::string_view value);
};

// A record of the journal: the revision it begins behind, then its changes.
void BeginJournal(int64_t after, std::string* record);
void AppendChange(const SplitRecord& changed, const KeyRevision& revision, std::string* record);
// Appends a key of the base with all its revisions.
void AppendKey(const KeySlot& slot, std::string* record);
// Both kinds are finished by this.
void SealIndexRecord(std::string* record);
// What stands before the checksum; nullopt when that is wrong.
std::optional<std::string_view> OpenIndexRecord(std::string_view value);

// A change of the journal. The views point into the record.
struct IndexedChange {
  std::string_view stub;
  KeyRevision revision;
  bool whole = false;
};
// Takes parts off the front; nullopt or false when they are malformed.
std::optional<int64_t> TakeJournalBegin(std::string_view* in);
std::optional<IndexedChange> TakeChange(std::string_view* in);
// The same without the checks, for sorting. Requires: TakeChange has taken it.
IndexedChange ReadChangeAgain(std::string_view in);

struct IndexedKey {
  std::string_view stub;
  bool whole = false;
  bool leased = false;
  std::vector<KeyRevision> revisions;  // empty: the one of the stub, with sub 0, alive
};
// Reuses the memory of `key`.
bool TakeKey(std::string_view* in, bool has_sizes, IndexedKey* key);

}  // namespace etcdd::mvcc
