#include "server/rpc/permissions.h"

#include <string>

#include "proto/parse_request.h"
#include "proto/rpc.pb.h"
#include "proto/usage.pb.h"
#include "proto/v3election.pb.h"
#include "proto/v3lock.pb.h"
#include "server/apply/access.h"
#include "server/base/status_macros.h"
#include "server/concurrency/key_queue.h"
#include "server/rpc/request.h"
#include "server/rpc/validation.h"

namespace etcdd::rpc {
namespace {

using auth::AuthInfo;
using server::LocalMember;

// `check(message)`, if `request` is such a message.
template <typename Message, typename Check>
absl::Status IfParsed(std::string_view request, const Check& check) {
  Message message;
  return proto::ParseRequest(request, &message) ? check(message) : MalformedRequest();
}

absl::Status CheckWatch(const LocalMember& server, const absl::StatusOr<AuthInfo>& who,
                        std::string_view request) {
  etcdserverpb::WatchRequest message;
  // The handler ends the stream at a message that does not parse.
  if (!proto::ParseRequest(request, &message) || !message.has_create_request()) {
    return absl::OkStatus();
  }
  if (!who.ok()) return who.status();
  const auto& create = message.create_request();
  // WATCH-002, WATCH-007.
  const std::string_view key = create.key().empty() ? std::string_view("\0", 1) : create.key();
  return server.auth().CheckPermission(*who, auth::Access::kRead, {key, create.range_end()});
}

absl::Status CheckAllLeases(const LocalMember& server, const AuthInfo& who) {
  ETCDD_RETURN_IF_ERROR(server.auth().CheckUser(who));
  if (server.auth().MayEverything(who)) return absl::OkStatus();
  const apply::Access access(&server.auth(), &server.lessor(), who);
  for (const auto& [end, id] : server.lessor().Ends()) {
    ETCDD_RETURN_IF_ERROR(access.Lease(id, auth::Access::kRead));
  }
  return absl::OkStatus();
}

// The requests of Lock, Campaign, Leader and Observe all begin with the fields of a LockRequest, as
// far as they have them.
absl::Status CheckQueue(const apply::Access& access, std::string_view request, bool writes) {
  static_assert(int{v3lockpb::LockRequest::kNameFieldNumber} ==
                    v3electionpb::LeaderRequest::kNameFieldNumber &&
                int{v3lockpb::LockRequest::kNameFieldNumber} ==
                    v3electionpb::CampaignRequest::kNameFieldNumber &&
                int{v3lockpb::LockRequest::kLeaseFieldNumber} ==
                    v3electionpb::CampaignRequest::kLeaseFieldNumber);
  return IfParsed<v3lockpb::LockRequest>(request, [&](const auto& message) -> absl::Status {
    ETCDD_RETURN_IF_ERROR(access.Range(concurrency::QueuePrefix(message.name()),
                                       concurrency::QueueEnd(message.name())));
    if (!writes || message.lease() == 0) return absl::OkStatus();
    const std::string key = concurrency::QueueKey(message.name(), message.lease());
    return access.Put({.key = key, .value = {}});
  });
}

// The requests of List and Search both begin with the prefix, as that of Remove does.
absl::Status CheckSomeOfPrefix(const LocalMember& server, const AuthInfo& who,
                               std::string_view request) {
  using PrefixOnly = v1::QuotaRemoveRequest;
  static_assert(int{PrefixOnly::kPrefixFieldNumber} == v1::UsageListRequest::kPrefixFieldNumber &&
                int{PrefixOnly::kPrefixFieldNumber} == v1::UsageSearchRequest::kPrefixFieldNumber);
  return IfParsed<PrefixOnly>(request, [&](const auto& message) {
    return server.auth().ReadableParts(who, mvcc::KeySpan::OfPrefix(message.prefix())).status();
  });
}

absl::Status CheckKnown(const LocalMember& server, Permission permission, const AuthInfo& who,
                        std::string_view request) {
  const auth::AuthStore& store = server.auth();
  const apply::Access access(&server.auth(), &server.lessor(), who);
  switch (permission) {
    case Permission::kAnyone:
    case Permission::kReadWatchedRange:
      break;
    case Permission::kUser:
    case Permission::kWrittenKeys:
      return store.CheckUser(who);
    case Permission::kRoot:
      return store.CheckAdmin(who);
    case Permission::kRootToChange:
      ETCDD_RETURN_IF_ERROR(store.CheckUser(who));
      return IfParsed<etcdserverpb::AlarmRequest>(request, [&](const auto& message) {
        const bool lists = message.action() == etcdserverpb::AlarmRequest::GET;
        return lists ? absl::OkStatus() : store.CheckAdmin(who);
      });
    case Permission::kRootOrThatUser:
      return IfParsed<etcdserverpb::AuthUserGetRequest>(request, [&](const auto& message) {
        return message.name() == who.username ? absl::OkStatus() : store.CheckAdmin(who);
      });
    case Permission::kRootOrRoleHolder:
      return IfParsed<etcdserverpb::AuthRoleGetRequest>(request, [&](const auto& message) {
        const bool holds = store.HasRole(who.username, message.role());
        return holds ? absl::OkStatus() : store.CheckAdmin(who);
      });
    case Permission::kReadRange: {
      const auto range = apply::ParseRange(request);
      if (!range) return MalformedRequest();
      return access.Range(range->key, range->range_end);
    }
    case Permission::kTxnKeys:
      if (store.MayEverything(who)) return absl::OkStatus();
      return IfParsed<etcdserverpb::TxnRequest>(
          request, [&](const auto& message) { return access.Txn(message); });
    case Permission::kWriteLeaseKeys:
      ETCDD_RETURN_IF_ERROR(store.CheckUser(who));
      return IfParsed<etcdserverpb::LeaseKeepAliveRequest>(request, [&](const auto& message) {
        return access.Lease(message.id(), auth::Access::kWrite);
      });
    case Permission::kReadKeysOfLeases:
      return CheckAllLeases(server, who);
    case Permission::kReadSomeOfPrefix:
      return CheckSomeOfPrefix(server, who, request);
    case Permission::kReadQueue:
    case Permission::kReadQueueWriteOwn:
      return CheckQueue(access, request, permission == Permission::kReadQueueWriteOwn);
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckPermission(const LocalMember& server, const Method& method,
                             const absl::StatusOr<AuthInfo>& who, std::string_view request) {
  const Permission permission = method.permission;
  if (permission == Permission::kAnyone) return absl::OkStatus();
  if (permission == Permission::kReadWatchedRange) return CheckWatch(server, who, request);
  // AUTH-036: what is wrong with a request is told first. A stream's handler has not seen it yet.
  if (method.keys == Keys::kRangeStream) {
    if (const auto range = apply::ParseRange(request))
      ETCDD_RETURN_IF_ERROR(CheckRangeStream(*range));
  }
  if (!who.ok()) return who.status();
  return CheckKnown(server, permission, *who, request);
}

}  // namespace etcdd::rpc
