#include "server/backup/salvage_loss.h"

#include <openssl/rand.h>

#include <algorithm>
#include <array>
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

// Of a range, this has only the first key.
std::vector<std::string> KeysWrittenBy(const apply::InternalRequest& request) {
  using enum apply::RequestKind;
  std::vector<std::string> keys;
  if (request.kind == kPut || request.kind == kDeleteRange) {
    keys.emplace_back(apply::BytesField(request.body, 1));
  } else if (etcdserverpb::TxnRequest txn;
             request.kind == kTxn && txn.ParseFromString(std::string(request.body))) {
    apply::AnyOp(txn, [&keys](const etcdserverpb::RequestOp& op) {
      if (op.has_request_put()) keys.push_back(op.request_put().key());
      if (op.has_request_delete_range()) keys.push_back(op.request_delete_range().key());
      return false;
    });
  }
  return keys;
}

// A grant can replace a wider permission for the same range.
bool MayRestrictAccess(apply::RequestKind kind) {
  using enum apply::AuthRequestKind;
  constexpr std::array kKinds = {
      kEnable,     kUserDelete,          kUserChangePassword,  kUserRevokeRole,
      kRoleDelete, kRoleGrantPermission, kRoleRevokePermission};
  return std::ranges::count(kKinds, kind, apply::ToRequestKind) > 0;
}

bool MayHaveOpenedAccess(base::FileSystem& fs, const server::DataDir& dir, const Loss& loss,
                         const auth::AuthStore& saved) {
  const auto synced = wal::ReadSyncedEnd(fs, dir.WalEndFile()).value_or(std::nullopt);
  bool lacks_entries = !synced.has_value() || synced->last_index > loss.applied_index;
  bool lacks_restriction = false;
  bool had_users = saved.enabled() || !saved.UserList().empty();
  bool had_writes = false;
  VisitRequests(fs, dir, [&](uint64_t index, const apply::InternalRequest& request) {
    const bool restricts = MayRestrictAccess(request.kind);
    const bool logs_in = request.kind == ToRequestKind(apply::AuthRequestKind::kAuthenticate);
    const bool writes = !KeysWrittenBy(request).empty();
    lacks_entries |= index > loss.applied_index;
    lacks_restriction |= index > loss.applied_index && restricts;
    // Members call themselves root for their own requests.
    had_users |= restricts || logs_in || (writes && !request.username.empty());
    had_writes |= writes;
  });
  // Without the records, only writes that nobody has signed show that authentication was off.
  if (loss.has_auth_records) return had_users || !had_writes;
  return lacks_restriction || (lacks_entries && had_users && !saved.enabled());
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
    const std::vector<std::string> written = KeysWrittenBy(request);
    (index > last_sure ? written_later : keys).insert(written.begin(), written.end());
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
                                         const Loss& loss, mvcc::Backend& saved) {
  const base::QuietThread quiet;
  auth::NoTokens tokens;
  auth::AuthStore users(&tokens);
  ETCDD_RETURN_IF_ERROR(users.Restore(*saved.NewView()));
  SalvagedAuth result;
  result.is_enabled = users.enabled();
  if (!MayHaveOpenedAccess(fs, damaged, loss, users)) return result;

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
