#pragma once

// Which keys a request touches, asked one by one of the auth store's one routine (AUTH-029..032):
// the same questions before a read, at apply of a write, and for every operation of a Txn.
//
// All answer OK at once while authentication is off. Errors are those of
// AuthStore::CheckPermission. Confined to the loop.

#include "absl/status/status.h"
#include "server/apply/wire.h"
#include "server/auth/auth_store.h"
#include "server/lease/lessor.h"

namespace etcdserverpb {
class TxnRequest;
}

namespace etcdd::apply {

class Access {
 public:
  // All outlive it.
  Access(auth::AuthStore* auth, const lease::Lessor* lessor, const auth::AuthInfo& who)
      : auth_(auth), lessor_(lessor), who_(who) {}

  absl::Status Range(std::string_view key, std::string_view range_end) const;
  // A put on a lease puts the fate of all its keys into other hands, hence WRITE on them too.
  absl::Status Put(const PutView& put) const;
  absl::Status DeleteRange(const DeleteRangeView& request) const;
  // Compares and both branches, taken or not.
  absl::Status Txn(const etcdserverpb::TxnRequest& request) const;
  // All keys of the lease; OK for one that has none or does not exist (AUTH-061..064).
  absl::Status Lease(int64_t id, auth::Access access) const;
  // AUTH-061. `as_etcd`: root may, also when users or roles have changed since it asked. etcd 3.4
  // and etcdd 6f185a9 refuse that.
  absl::Status Revoke(int64_t id, bool as_etcd) const;

 private:
  auth::AuthStore* const auth_;
  const lease::Lessor* const lessor_;
  const auth::AuthInfo& who_;
};

// The auth revision that goes into the entry. Root's revocation gets one that is never old, so that
// members of every release carry it out.
uint64_t RevisionForLog(RequestKind kind, const auth::AuthInfo& who, const auth::AuthStore& auth);

}  // namespace etcdd::apply
