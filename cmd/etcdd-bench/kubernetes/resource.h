#pragma once

// One kind of Kubernetes object: its keys, its values, and which write comes when. Pure.
//
// An object lives in a slot. Slots are numbered in the order of their keys. Writes go by position,
// and consecutive positions are far apart in the key space.

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/etcdd-bench/kubernetes/plan.h"
#include "cmd/etcdd-bench/values.h"

namespace etcdd::bench::kubernetes {

enum class Kind { kNodes, kLeases, kPods, kEvents };
inline constexpr Kind kKinds[] = {Kind::kNodes, Kind::kLeases, Kind::kPods, Kind::kEvents};

struct PlannedWrite {
  uint32_t slot = 0;
  bool remove = false;
  uint64_t time_ns = 0;  // from the beginning of the run
};

struct Write {
  uint32_t slot = 0;
  uint32_t serial = 0;
  int64_t mod_revision = 0;  // 0: the object is new
  bool remove = false;
};

class Resource {
 public:
  Resource(Kind kind, const Plan& plan);

  // The range of all its keys.
  std::string_view prefix() const { return shape_.prefix; }
  std::string prefix_end() const;

  uint32_t slots() const { return static_cast<uint32_t>(positions_.size()); }
  uint32_t loaded_objects() const { return loaded_objects_; }
  bool IsLoaded(uint32_t slot) const { return positions_[slot] < loaded_objects_; }

  uint64_t writes() const { return writes_; }
  PlannedWrite WriteAt(uint64_t number) const;

  void AppendKey(uint32_t slot, std::string* out) const;
  std::optional<uint32_t> SlotOf(std::string_view key) const;

  // `serial` counts the writes of a slot. No two values of a resource are equal.
  uint32_t value_bytes() const { return shape_.value_bytes; }
  void AppendValue(uint32_t slot, uint32_t serial, std::string* out) const;
  bool IsValue(uint32_t slot, uint32_t serial, std::string_view value) const;

  // Leases have the ids 1 to leases(); 0 is none.
  int64_t leases() const;
  int64_t LeaseOf(uint32_t slot) const;

  // A TxnRequest as kube-apiserver sends it: if the mod revision is as expected then write, else
  // get. Several writes make one Txn, which compares and gets the key of the first.
  std::string TxnOf(std::span<const Write> writes) const;

 private:
  struct Shape {
    std::string_view prefix;
    std::string_view stem;  // of a key; the slot's number follows
    uint32_t value_bytes;
    double objects_per_node;
    double writes_per_node_s;
  };
  static Shape ShapeOf(Kind kind);
  uint32_t SlotAt(uint64_t position) const;

  const Kind kind_;
  const Shape shape_;
  const Values values_;
  const double writes_per_s_;
  const uint32_t loaded_objects_;
  const uint64_t writes_;
  uint32_t objects_per_lease_ = 0;   // 0: no leases
  uint64_t stride_ = 0;              // slots from one position to the next
  std::vector<uint32_t> positions_;  // by slot
};

}  // namespace etcdd::bench::kubernetes
