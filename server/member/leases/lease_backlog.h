#pragma once

// What the entries that this leader has appended and not applied yet may do to leases. With it the
// leader answers keepalives and expires leases without waiting for apply.
//
// It knows the entries of the present term only. So its answers hold once the member has applied an
// entry of that term.
//
// Confined to the loop.

#include <cstdint>
#include <deque>
#include <string_view>
#include <utility>

#include "absl/container/btree_map.h"
#include "server/member/leases/lease_parts.h"

namespace etcdd::server {

class LeaseBacklog {
 public:
  // `parts` outlives this.
  explicit LeaseBacklog(const LeaseParts& parts) : parts_(parts) {}

  // An entry with this data is in the log at `index` or before it.
  void OnAppended(uint64_t index, std::string_view data);
  // Forgets entries that are applied, or of an earlier term.
  void Trim();

  // Whether an entry grants or revokes this id, or changes users or roles.
  bool Affects(int64_t id);
  // Whether the id may belong to another lease by the time a new entry is applied.
  bool MayReplace(int64_t id);

 private:
  // The indexes of the last such entries; 0: none.
  struct Changes {
    uint64_t grant = 0;
    uint64_t revocation = 0;
  };

  const LeaseParts& parts_;

  uint64_t term_ = 0;
  absl::btree_map<int64_t, Changes> by_id_;
  std::deque<std::pair<uint64_t, int64_t>> by_index_;  // index and id, oldest first
  uint64_t auth_change_ = 0;                           // the index of the last one; 0: none
};

}  // namespace etcdd::server
