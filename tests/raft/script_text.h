// The text of Readies and messages in the data-driven scripts, byte for byte as etcd's raft has it.
// Node ids are hexadecimal in messages, decimal in soft and hard states.
#pragma once

#include <string>
#include <string_view>

#include "absl/types/span.h"
#include "raft/describe.h"
#include "raft/ready.h"

namespace etcdd::raft {

std::string_view Name(EntryType type);         // "EntryNormal"
std::string Describe(const HardState& state);  // "Term:1 Vote:1 Commit:4"
std::string Describe(const SoftState& state);  // "Lead:1 State:StateLeader"
std::string Describe(const Snapshot& snapshot);
std::string Describe(const Entry& entry);      // 1/4 EntryNormal "b"
std::string Describe(const Message& message);  // no newline at the end
std::string Describe(const Ready& ready);      // "<empty Ready>", or lines
// "v1 l2 r3": the operations alone.
std::string DescribeOperations(absl::Span<const ConfChangeSingle> changes);
// One line per entry.
std::string DescribeEntries(absl::Span<const Entry> entries);

// The entries to persist, and those to apply, wherever the mode keeps them.
inline absl::Span<const Entry> EntriesToPersist(const Ready& ready) {
  return ready.storage_append.has_value() ? ready.storage_append->entries : ready.entries;
}
inline absl::Span<const Entry> EntriesToApply(const Ready& ready) {
  return ready.storage_apply.has_value() ? ready.storage_apply->entries : ready.committed_entries;
}
inline const Snapshot* SnapshotToPersist(const Ready& ready) {
  return (ready.storage_append.has_value() ? ready.storage_append->snapshot : ready.snapshot).get();
}

}  // namespace etcdd::raft
