#pragma once

// Reads a store on the disk that may be damaged, as far as it can be read, and says what is lost.
// Damage hides the block of a file that it is in, and nothing else: a lost manifest is made anew
// from the files, a damaged table is read around its damaged blocks.
//
//   ETCDD_ASSIGN_OR_RETURN(auto rescue, Rescue::Open(directory));
//   rescue->Scan(Bucket::kKey, {}, {}, visit);       // as a View: what is whole
//   for (const Damage& damage : rescue->damages()) ...
//
// Changes nothing in the directory. No member may use it meanwhile. Confined to one thread; blocks.

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "mvcc/backend/backend.h"

namespace etcdd::mvcc {

// A damaged place, and what it hides.
struct Damage {
  std::string file = {};  // its name in the directory
  std::string what = {};
  // Which records are lost: of the key bucket, or of the other ones, whose keys have the number of
  // the bucket in front.
  enum class Hides : uint8_t { kNothing, kKeys, kOthers };
  Hides hides = Hides::kNothing;
  // Behind the one and before the other; empty: from the first, or up to the last.
  std::string after = {};
  std::string before = {};
};

// A view of the records that are whole, without those of Bucket::kIndex. What a Scan comes across
// and cannot read is added to damages(), once.
class Rescue : public View {
 public:
  // NotFound: nothing of a store is in the directory. Reads every table once.
  static absl::StatusOr<std::unique_ptr<Rescue>> Open(const std::string& directory);

  virtual const std::vector<Damage>& damages() const = 0;
  // Of the files that are read.
  virtual uint64_t bytes() const = 0;
};

}  // namespace etcdd::mvcc
