#pragma once

// What a put or a Txn would do to the live keys and bytes, found before anything is changed. Only
// the end counts: a Txn may delete here and put there, in any order.
//
// It reads the store's newest state, and no value. The store and the request outlive it, and the
// store does not change meanwhile. Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "mvcc/store/store.h"
#include "mvcc/usage.h"
#include "server/apply/txn_path.h"
#include "server/apply/wire.h"

namespace etcdserverpb {
class PutRequest;
}

namespace etcdd::apply {

struct Growth {
  int64_t keys = 0;
  int64_t bytes = 0;
};

// Whether `wanted` holds for the key of a put in any branch.
bool PutsAny(const etcdserverpb::TxnRequest& request,
             absl::FunctionRef<bool(std::string_view key)> wanted);

class NetChange {
 public:
  NetChange(const mvcc::Store& store, const PutView& put);
  NetChange(const mvcc::Store& store, const etcdserverpb::TxnRequest& request, const TxnPath& path);

  // Each key that is put, and the bytes of its value at the end; nullopt: it is deleted again.
  using Puts = std::map<std::string_view, std::optional<uint64_t>>;
  const Puts& put_keys() const { return puts_; }

  Growth GrowthOf(const mvcc::KeySpan& span) const;

  // Its put, if a Txn changes only one live key and compares its mod revision, as Kubernetes does.
  const etcdserverpb::PutRequest* update() const { return update_; }

 private:
  void Add(const etcdserverpb::TxnRequest& request, const TxnPath& path, size_t* position);
  void Put(std::string_view key, uint64_t value_bytes, bool keeps_value);
  void Delete(std::string_view key, std::string_view range_end);
  void JoinDeleted();
  bool IsDeleted(std::string_view key) const;

  const mvcc::Store& store_;
  Puts puts_;
  std::set<std::string_view> standing_;  // of a Txn: the puts that no delete has undone
  const etcdserverpb::PutRequest* update_ = nullptr;
  std::vector<mvcc::KeySpan> deleted_;  // after construction: ascending, without overlaps
};

}  // namespace etcdd::apply
