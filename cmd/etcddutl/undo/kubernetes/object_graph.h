#pragma once

// The Kubernetes objects that a plan puts, and who owns whom. It keeps their metadata in memory,
// but not their values.
//
// Confined to one thread; blocks.

#include <cstdint>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "cmd/etcddutl/undo/kubernetes/object.h"
#include "cmd/etcddutl/undo/plan.h"

namespace etcdd::undo {

class ObjectGraph {
 public:
  static absl::StatusOr<ObjectGraph> Of(Plan& plan);

  // The plan offsets of all objects. Each comes after its owners that are gone. Apart from that,
  // reverts that need no more of a quota come first, and then each resource after those it needs.
  std::vector<int64_t> WriteOrder() const;
  // What an operator must know before they are written, one line each. If the plan lacks an owner,
  // this searches all objects of the cluster for it.
  absl::StatusOr<std::vector<std::string>> Warnings(Cluster& cluster) const;

 private:
  struct Object {
    ObjectKey key;
    Metadata metadata;
    bool is_gone = false;
    int64_t plan_offset = 0;
    int first_step = 0;  // if it had no owners
  };

  int StepOf(size_t at, absl::flat_hash_map<size_t, int>& steps) const;

  std::vector<Object> objects_;
  absl::flat_hash_map<std::string, size_t> by_id_;  // each by its key, and by its uid
};

}  // namespace etcdd::undo
