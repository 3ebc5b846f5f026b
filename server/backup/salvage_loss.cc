#include "server/backup/salvage_loss.h"

#include <openssl/rand.h>

#include <functional>
#include <memory>
#include <string_view>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "mvcc/backend/backend.h"
#include "mvcc/record.h"
#include "mvcc/revision.h"
#include "proto/rpc.pb.h"
#include "raft/types.h"
#include "server/apply/auth_requests.h"
#include "server/apply/txn_ops.h"
#include "server/apply/wire.h"
#include "server/auth/auth_store.h"
#include "server/auth/password_hash.h"
#include "server/backup/damaged_log.h"
#include "server/base/log/quiet_thread.h"
#include "server/base/status_macros.h"
#include "wal/synced_end.h"

namespace etcdd::backup {
namespace {

constexpr size_t kRootPasswordBytes = 16;

void VisitRequests(base::FileSystem& fs, const server::DataDir& dir,
                   absl::FunctionRef<void(uint64_t index, const apply::InternalRequest&)> visit) {
  VisitUncheckedEntries(fs, dir, [&](const wal::EntryView& entry) {
    if (entry.type != static_cast<int32_t>(raft::EntryType::kNormal)) return;
    if (const auto request = apply::ParseInternalRequest(entry.data)) visit(entry.index, *request);
  });
}

// A deletion gives the first key of its range, and no value.
void VisitWrites(const apply::InternalRequest& request,
                 absl::FunctionRef<void(std::string_view key, std::string_view value)> visit) {
  using enum apply::RequestKind;
  if (request.kind == kPut || request.kind == kDeleteRange) {
    visit(apply::BytesField(request.body, 1),
          request.kind == kPut ? apply::BytesField(request.body, 2) : std::string_view());
  } else if (etcdserverpb::TxnRequest txn;
             request.kind == kTxn && txn.ParseFromString(std::string(request.body))) {
    apply::AnyOp(txn, [&visit](const etcdserverpb::RequestOp& op) {
      if (op.has_request_put()) visit(op.request_put().key(), op.request_put().value());
      if (op.has_request_delete_range()) visit(op.request_delete_range().key(), {});
      return false;
    });
  }
}

size_t HashOfPair(std::string_view key, std::string_view value) {
  const std::hash<std::string_view> hash;
  return 31 * hash(key) + hash(value);
}

// An entry whose kind is not known may be a damaged one of any kind.
bool MayChangeAccess(const wal::EntryView& entry) {
  using enum apply::RequestKind;
  if (entry.type != static_cast<int32_t>(raft::EntryType::kNormal)) return true;
  if (entry.data.empty()) return false;
  const auto kind = apply::ParseInternalRequest(entry.data).value_or(apply::InternalRequest()).kind;
  return !(kind >= kV2 && kind <= kLeaseCheckpoint) &&
         !(kind >= kClusterVersionSet && kind <= kDowngradeInfoSet) &&
         kind != ToRequestKind(apply::AuthRequestKind::kAuthenticate);
}

bool MayLackChangeOfAccess(base::FileSystem& fs, const server::DataDir& dir, uint64_t applied) {
  const auto synced = wal::ReadSyncedEnd(fs, dir.WalEndFile()).value_or(std::nullopt);
  uint64_t next = applied + 1;
  bool changes = false;
  VisitUncheckedEntries(fs, dir, [&](const wal::EntryView& entry) {
    if (entry.index <= applied) return;
    changes |= entry.index > next || MayChangeAccess(entry);
    next = entry.index + 1;
  });
  return changes || !synced.has_value() || synced->last_index >= next;
}

// The WAL also has the puts that were refused, so only a record shows that one was allowed.
absl::StatusOr<bool> HasStoredPut(const mvcc::View& readable, const std::set<size_t>& puts) {
  bool found = false;
  ETCDD_RETURN_IF_ERROR(
      readable.Scan(mvcc::Bucket::kKey, {}, {}, [&](std::string_view, std::string_view record) {
        const auto fields = mvcc::DecodeRecord(record);
        found = fields && puts.contains(HashOfPair(fields->key, fields->value));
        return !found;
      }));
  return found;
}

absl::StatusOr<bool> MayHaveOpenedAccess(base::FileSystem& fs, const server::DataDir& dir,
                                         const mvcc::View& readable, const Loss& loss,
                                         const auth::AuthStore& saved) {
  using enum apply::AuthRequestKind;
  if (MayLackChangeOfAccess(fs, dir, loss.applied_index)) return true;
  if (!loss.has_auth_records) return false;
  bool had_users = saved.enabled() || !saved.UserList().empty();
  std::set<size_t> puts;
  VisitRequests(fs, dir, [&](uint64_t /*index*/, const apply::InternalRequest& request) {
    for (const auto kind : {kUserAdd, kEnable, kAuthenticate}) {
      had_users |= request.kind == ToRequestKind(kind);
    }
    // Only writes count, because members call themselves root for their own requests.
    VisitWrites(request, [&](std::string_view key, std::string_view value) {
      had_users |= !request.username.empty();
      if (!value.empty()) puts.insert(HashOfPair(key, value));
    });
  });
  if (had_users) return true;
  ETCDD_ASSIGN_OR_RETURN(const bool was_off, HasStoredPut(readable, puts));
  return !was_off;
}

absl::StatusOr<std::string> SecretBytes(size_t count) {
  std::string bytes(count, '\0');
  if (RAND_bytes(reinterpret_cast<unsigned char*>(bytes.data()), static_cast<int>(count)) != 1) {
    return absl::InternalError("OpenSSL has no random bytes for root's new password");
  }
  return bytes;
}

}  // namespace

absl::StatusOr<std::set<std::string>> DoubtfulKeys(base::FileSystem& fs,
                                                   const server::DataDir& damaged,
                                                   const mvcc::View& readable, const Loss& loss) {
  std::set<std::string> keys;
  // Their entry is lost, or may have had another effect on the incomplete database.
  std::set<std::string> written_later;
  const uint64_t last_sure = loss.has_records ? loss.stored_index : loss.applied_index;
  VisitRequests(fs, damaged, [&](uint64_t index, const apply::InternalRequest& request) {
    if (index <= last_sure && loss.last_revision == 0) return;
    VisitWrites(request, [&](std::string_view key, std::string_view /*value*/) {
      (index > last_sure ? written_later : keys).emplace(key);
    });
  });
  const auto take = [&](std::string_view name, std::string_view record) {
    const auto decoded = mvcc::DecodeRevision(name);
    const auto fields = mvcc::DecodeRecord(record);
    if (!decoded || !fields || fields->key.empty()) return true;
    if (decoded->revision.main <= loss.last_revision) {
      keys.emplace(fields->key);
    } else {
      keys.erase(std::string(fields->key));
    }
    return true;
  };
  if (loss.last_revision > 0)
    ETCDD_RETURN_IF_ERROR(readable.Scan(mvcc::Bucket::kKey, {}, {}, take));
  keys.merge(written_later);
  return keys;
}

absl::StatusOr<SalvagedAuth> CloseAccess(base::FileSystem& fs, const server::DataDir& damaged,
                                         const mvcc::View& readable, const Loss& loss,
                                         mvcc::Backend& saved) {
  const base::QuietThread quiet;
  auth::NoTokens tokens;
  auth::AuthStore users(&tokens);
  ETCDD_RETURN_IF_ERROR(users.Restore(*saved.NewView()));
  SalvagedAuth result;
  result.is_enabled = users.enabled();
  ETCDD_ASSIGN_OR_RETURN(const bool is_open,
                         MayHaveOpenedAccess(fs, damaged, readable, loss, users));
  if (!is_open) return result;

  ETCDD_ASSIGN_OR_RETURN(const std::string secret, SecretBytes(kRootPasswordBytes));
  ETCDD_ASSIGN_OR_RETURN(const std::string salt, SecretBytes(auth::kSaltBytes));
  result.root_password = absl::BytesToHexString(secret);
  ETCDD_ASSIGN_OR_RETURN(const std::string hash,
                         auth::HashPassword(result.root_password, auth::kBcryptCostDefault, salt));
  const std::unique_ptr<mvcc::Batch> batch = saved.NewBatch();
  users.Disable(*batch);  // so that root can be replaced too
  for (const std::string& name : users.UserList()) {
    ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> roles, users.UserGet(name));
    ETCDD_RETURN_IF_ERROR(users.UserDelete(name, *batch));
    if (name == auth::kRootUser) continue;
    result.removed_users.push_back(
        absl::StrCat(name, " (roles: ", absl::StrJoin(roles, ", "), ")"));
  }
  ETCDD_RETURN_IF_ERROR(users.UserAdd({auth::kRootUser, hash}, *batch));
  ETCDD_RETURN_IF_ERROR(users.UserGrantRole(auth::kRootUser, auth::kRootRole, *batch));
  ETCDD_RETURN_IF_ERROR(users.Enable(*batch));
  ETCDD_RETURN_IF_ERROR(saved.Write(*batch));
  result.is_enabled = true;
  return result;
}

}  // namespace etcdd::backup
