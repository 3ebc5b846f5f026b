#pragma once

// Buckets, batches and views: all that most code needs to read and write records. Include backend.h
// only to call a Backend, so that a change of that large interface compiles few sources.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace etcdd::mvcc {

class Backend;

// The ids are in storage keys and images: none ever changes or is used again. buckets.h says how
// each bucket is treated.
enum class Bucket : uint8_t {
  // 0 to 9: etcd's.
  kAlarm = 0,
  kAuth = 1,
  kAuthRoles = 2,
  kAuthUsers = 3,
  kCluster = 4,
  kKey = 5,
  kLease = 6,
  kMembers = 7,
  kMembersRemoved = 8,
  kMeta = 9,
  // 10 to 15: what a member keeps for itself and can always make anew.
  kIndex = 10,  // a start reads it instead of the key bucket (mvcc/index/index_journal.h)
  // From 16: etcdd's own replicated state.
  kEtcdd = 16,  // the feature level
};
inline constexpr int kBucketIdEnd = 64;
// As in etcd's database files: "key", "members_removed".
std::string_view BucketName(Bucket bucket);

// Changes that become visible together, in the order given. Confined to one thread. The bytes are
// copied into the batch.
class Batch {
 public:
  virtual ~Batch() = default;
  virtual void Put(Bucket bucket, std::string_view key, std::string_view value) = 0;
  virtual void Delete(Bucket bucket, std::string_view key) = 0;
  // Number of operations and bytes put in since it was made or cleared.
  virtual size_t count() const = 0;
  virtual size_t bytes() const = 0;
  virtual void Clear() = 0;
};

// One consistent state of all buckets; later writes do not show. Keep it short-lived: it holds
// memory and disk space. Const methods may run concurrently.
class View {
 public:
  virtual ~View() = default;
  // NotFound when absent.
  virtual absl::StatusOr<std::string> Get(Bucket bucket, std::string_view key) const = 0;
  // Visits keys in [begin, end) in byte order; empty end = to the end of the bucket. Stops early
  // when `visit` says false. The string views are valid during the call only.
  virtual absl::Status Scan(
      Bucket bucket, std::string_view begin, std::string_view end,
      absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) const = 0;
};

}  // namespace etcdd::mvcc
