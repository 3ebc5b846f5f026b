#include "server/rpc/methods.h"

#include <algorithm>
#include <iterator>
#include <string>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"

namespace etcdd::rpc {
namespace {

using enum Permission;
using enum Learners;
using enum Proxy;
using enum Keys;

// clang-format off
constexpr Method kMethods[] = {
    {"/etcdserverpb.KV/Range",
     kReadRange, kServe, kRepeat, kRange, {"/v3/kv/range"}},
    {"/etcdserverpb.KV/RangeStream",
     kReadRange, kRefuse, kRepeat, kRangeStream, {}},
    {"/etcdserverpb.KV/Put",
     kWrittenKeys, kRefuse, kOnce, kPut, {"/v3/kv/put"}},
    {"/etcdserverpb.KV/DeleteRange",
     kWrittenKeys, kRefuse, kOnce, kDeleteRange, {"/v3/kv/deleterange"}},
    {"/etcdserverpb.KV/Txn",
     kTxnKeys, kRefuse, kOnce, kTxn, {"/v3/kv/txn"}},
    {"/etcdserverpb.KV/Compact",
     kRoot, kRefuse, kOnceAndDrop, kNone, {"/v3/kv/compaction"}},
    {"/etcdserverpb.Watch/Watch",
     kReadWatchedRange, kRefuse, kOnce, kNone, {"/v3/watch"}},
    {"/etcdserverpb.Lease/LeaseGrant",
     kUser, kRefuse, kOnce, kNone, {"/v3/lease/grant"}},
    {"/etcdserverpb.Lease/LeaseRevoke",
     kWrittenKeys, kRefuse, kOnceAndDrop, kNone,
     {"/v3/lease/revoke", "/v3/kv/lease/revoke"}},
    {"/etcdserverpb.Lease/LeaseKeepAlive",
     kWriteLeaseKeys, kRefuse, kOnce, kNone, {"/v3/lease/keepalive"}},
    {"/etcdserverpb.Lease/LeaseTimeToLive",
     kUser, kRefuse, kRepeat, kLeaseTimeToLive,
     {"/v3/lease/timetolive", "/v3/kv/lease/timetolive"}},
    {"/etcdserverpb.Lease/LeaseLeases",
     kReadKeysOfLeases, kRefuse, kRepeat, kNone,
     {"/v3/lease/leases", "/v3/kv/lease/leases"}},
    {"/etcdserverpb.Cluster/MemberAdd",
     kRoot, kRefuse, kOnce, kNone, {"/v3/cluster/member/add"}},
    {"/etcdserverpb.Cluster/MemberRemove",
     kRoot, kRefuse, kOnce, kNone, {"/v3/cluster/member/remove"}},
    {"/etcdserverpb.Cluster/MemberUpdate",
     kRoot, kRefuse, kOnce, kNone, {"/v3/cluster/member/update"}},
    {"/etcdserverpb.Cluster/MemberList",
     kUser, kRefuse, kRepeat, kNone, {"/v3/cluster/member/list"}},
    {"/etcdserverpb.Cluster/MemberPromote",
     kRoot, kRefuse, kOnce, kNone, {"/v3/cluster/member/promote"}},
    {"/etcdserverpb.Maintenance/Alarm",
     kRootToChange, kRefuse, kOnce, kNone, {"/v3/maintenance/alarm"}},
    {"/etcdserverpb.Maintenance/Status",
     kUser, kServe, kRepeat, kNone, {"/v3/maintenance/status"}},
    {"/etcdserverpb.Maintenance/Defragment",
     kRoot, kRefuse, kOnce, kNone, {"/v3/maintenance/defragment"}},
    {"/etcdserverpb.Maintenance/Hash",
     kRoot, kRefuse, kRepeat, kNone, {"/v3/maintenance/hash"}},
    {"/etcdserverpb.Maintenance/HashKV",
     kRoot, kRefuse, kRepeat, kNone, {"/v3/maintenance/hashkv"}},
    {"/etcdserverpb.Maintenance/Snapshot",
     kRoot, kServe, kRepeat, kNone, {"/v3/maintenance/snapshot"}},
    {"/etcdserverpb.Maintenance/MoveLeader",
     kRoot, kRefuse, kOnce, kNone, {"/v3/maintenance/transfer-leadership"}},
    {"/etcdserverpb.Maintenance/Downgrade",
     kRoot, kRefuse, kOnce, kNone, {"/v3/maintenance/downgrade"}},
    {"/etcdserverpb.Auth/AuthEnable",
     kRoot, kRefuse, kOnceAndDrop, kNone, {"/v3/auth/enable"}},
    {"/etcdserverpb.Auth/AuthDisable",
     kRoot, kRefuse, kOnceAndDrop, kNone, {"/v3/auth/disable"}},
    {"/etcdserverpb.Auth/AuthStatus",
     kAnyone, kRefuse, kRepeat, kNone, {"/v3/auth/status"}},
    {"/etcdserverpb.Auth/Authenticate",
     kAnyone, kRefuse, kOnce, kNone, {"/v3/auth/authenticate"}},
    {"/etcdserverpb.Auth/UserAdd",
     kRoot, kRefuse, kOnceAndDrop, kNone, {"/v3/auth/user/add"}},
    {"/etcdserverpb.Auth/UserGet",
     kRootOrThatUser, kRefuse, kRepeat, kNone, {"/v3/auth/user/get"}},
    {"/etcdserverpb.Auth/UserList",
     kRoot, kRefuse, kRepeat, kNone, {"/v3/auth/user/list"}},
    {"/etcdserverpb.Auth/UserDelete",
     kRoot, kRefuse, kOnceAndDrop, kNone, {"/v3/auth/user/delete"}},
    {"/etcdserverpb.Auth/UserChangePassword",
     kRoot, kRefuse, kOnceAndDrop, kNone, {"/v3/auth/user/changepw"}},
    {"/etcdserverpb.Auth/UserGrantRole",
     kRoot, kRefuse, kOnceAndDrop, kNone, {"/v3/auth/user/grant"}},
    {"/etcdserverpb.Auth/UserRevokeRole",
     kRoot, kRefuse, kOnceAndDrop, kNone, {"/v3/auth/user/revoke"}},
    {"/etcdserverpb.Auth/RoleAdd",
     kRoot, kRefuse, kOnceAndDrop, kNone, {"/v3/auth/role/add"}},
    {"/etcdserverpb.Auth/RoleGet",
     kRootOrRoleHolder, kRefuse, kRepeat, kNone, {"/v3/auth/role/get"}},
    {"/etcdserverpb.Auth/RoleList",
     kRoot, kRefuse, kRepeat, kNone, {"/v3/auth/role/list"}},
    {"/etcdserverpb.Auth/RoleDelete",
     kRoot, kRefuse, kOnceAndDrop, kNone, {"/v3/auth/role/delete"}},
    {"/etcdserverpb.Auth/RoleGrantPermission",
     kRoot, kRefuse, kOnceAndDrop, kNone, {"/v3/auth/role/grant"}},
    {"/etcdserverpb.Auth/RoleRevokePermission",
     kRoot, kRefuse, kOnceAndDrop, kNone, {"/v3/auth/role/revoke"}},
    {"/etcdd.v1.Overview/Get",
     kUser, kServe, kRepeat, kNone, {"/etcdd/v1/overview"}},
    {"/etcdd.v1.Load/Top",
     kRoot, kServe, kRepeat, kNone, {"/etcdd/v1/top"}},
    {"/v3electionpb.Election/Campaign",
     kReadQueueWriteOwn, kRefuse, kOnceAndDrop, kNone, {"/v3/election/campaign"}},
    {"/v3electionpb.Election/Proclaim",
     kWrittenKeys, kRefuse, kOnceAndDrop, kNone, {"/v3/election/proclaim"}},
    {"/v3electionpb.Election/Leader",
     kReadQueue, kRefuse, kRepeat, kNone, {"/v3/election/leader"}},
    {"/v3electionpb.Election/Observe",
     kReadQueue, kRefuse, kRepeat, kNone, {"/v3/election/observe"}},
    {"/v3electionpb.Election/Resign",
     kWrittenKeys, kRefuse, kOnceAndDrop, kNone, {"/v3/election/resign"}},
    {"/v3lockpb.Lock/Lock",
     kReadQueueWriteOwn, kRefuse, kOnceAndDrop, kNone, {"/v3/lock/lock"}},
    {"/v3lockpb.Lock/Unlock",
     kWrittenKeys, kRefuse, kOnceAndDrop, kNone, {"/v3/lock/unlock"}},
    {"/etcdd.v1.Usage/List",
     kReadSomeOfPrefix, kRefuse, kRepeat, kUsage, {"/etcdd/v1/usage/list"}},
    {"/etcdd.v1.Usage/Search",
     kReadSomeOfPrefix, kRefuse, kRepeat, kUsage, {"/etcdd/v1/usage/search"}},
    {"/etcdd.v1.Quota/Set",
     kRoot, kRefuse, kOnce, kUsage, {"/etcdd/v1/quota/set"}},
    {"/etcdd.v1.Quota/Remove",
     kRoot, kRefuse, kOnce, kUsage, {"/etcdd/v1/quota/remove"}},
    {"/etcdd.v1.Quota/List",
     kRoot, kRefuse, kRepeat, kUsage, {"/etcdd/v1/quota/list"}},
    {"/grpc.health.v1.Health/Check",
     kAnyone, kRefuse, kNever, kNone, {}},
    {"/grpc.health.v1.Health/List",
     kAnyone, kRefuse, kNever, kNone, {}},
    {"/grpc.health.v1.Health/Watch",
     kAnyone, kRefuse, kNever, kNone, {}},
    {"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
     kAnyone, kRefuse, kNever, kNone, {}},
    {"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
     kAnyone, kRefuse, kNever, kNone, {}},
};
// clang-format on

}  // namespace

absl::Span<const Method> Methods() { return kMethods; }

const Method& MethodAt(std::string_view path) {
  const auto* found = std::find_if(std::begin(kMethods), std::end(kMethods),
                                   [path](const Method& method) { return method.path == path; });
  ETCDD_CHECK_MSG(found != std::end(kMethods),
                  absl::StrCat(std::string(path), " has no row in the table of methods"));
  return *found;
}

}  // namespace etcdd::rpc
