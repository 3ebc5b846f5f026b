#pragma once

// Reads the intact records of a database that may be corrupt, and reports what is lost. It serves
// the offline check and salvage of a data directory. It skips corrupt blocks, and substitutes a
// lost manifest with one built from the files that exist.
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

// One corrupt or missing part of the database, and the records that are lost with it.
struct Damage {
  std::string file = {};  // its name in the directory
  std::string what = {};
  // Which records are lost: of the key bucket, or of the other ones, whose keys have the number of
  // the bucket in front.
  enum class Hides : uint8_t { kNothing, kKeys, kOthers };
  Hides hides = Hides::kNothing;
  // The lost records lie between these two keys. An empty key means no limit on that side.
  std::string after = {};
  std::string before = {};
};

// A view of the intact records, without those of Bucket::kIndex. Scan skips each unreadable range,
// and adds it to damages() once.
class Rescue : public View {
 public:
  // Reads every table once. NotFound: the directory has neither a table nor a manifest.
  static absl::StatusOr<std::unique_ptr<Rescue>> Open(const std::string& directory);

  virtual const std::vector<Damage>& damages() const = 0;
  // The total size of the table and blob files that this view reads.
  virtual uint64_t bytes() const = 0;
};

}  // namespace etcdd::mvcc
