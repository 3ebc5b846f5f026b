// The log shared with members of etcd.

#include "server/apply/etcd_log.h"

#include <string>

#include "absl/strings/match.h"
#include "gtest/gtest.h"
#include "proto/membership.pb.h"
#include "proto/raft_internal.pb.h"
#include "proto/rpc.pb.h"
#include "server/apply/auth_requests.h"
#include "server/base/api_error.h"
#include "server/membership/etcd_release.h"

namespace etcdd::apply {
namespace {

using etcdserverpb::TxnRequest;

std::string_view WholeKeySpaceEnd() { return std::string_view("\0", 1); }

absl::Status Encoding(RequestKind kind, const google::protobuf::Message& request) {
  return EncodeForLog(membership::kEtcd34, {7, "", 0}, kind, request.SerializeAsString()).status();
}
absl::Status Encoding(AuthRequestKind kind, const google::protobuf::Message& request) {
  return Encoding(ToRequestKind(kind), request);
}

TEST(Etcd34Test, WhatItKnowsIsSaidAsAlways) {
  const std::string body = "\x0a\x01k\x12\x01v";
  const auto encoded = EncodeForLog(membership::kEtcd34, {7, "alice", 3}, RequestKind::kPut, body);
  ASSERT_TRUE(encoded.ok()) << encoded.status();
  EXPECT_EQ(encoded->view(),
            EncodeInternalRequest({7, "alice", 3}, RequestKind::kPut, body).view());
}

TEST(Etcd34Test, AttributesAreAV2Request) {
  membershippb::ClusterMemberAttrSetRequest request;
  request.set_member_id(0xabc);
  request.mutable_member_attributes()->set_name("m1");
  request.mutable_member_attributes()->add_client_urls("http://h:1");
  const auto encoded =
      EncodeForLog(membership::kEtcd34, {7, "", 0}, RequestKind::kClusterMemberAttrSet,
                   request.SerializeAsString());
  ASSERT_TRUE(encoded.ok()) << encoded.status();
  const auto parsed = ParseInternalRequest(encoded->view());
  ASSERT_TRUE(parsed.has_value());
  EXPECT_EQ(parsed->id, 7u);
  EXPECT_EQ(parsed->kind, RequestKind::kV2);
  const auto v2 = ParseV2Request(parsed->body);
  ASSERT_TRUE(v2.has_value());
  EXPECT_EQ(v2->method, "PUT");
  EXPECT_EQ(v2->path, "/0/members/abc/attributes");
  EXPECT_EQ(v2->value, R"({"name":"m1","clientURLs":["http://h:1"]})");
}

TEST(Etcd34Test, WhatWouldEndItsMembersIsRefused) {
  for (const RequestKind kind : {RequestKind::kClusterVersionSet, RequestKind::kDowngradeInfoSet}) {
    EXPECT_TRUE(absl::IsFailedPrecondition(Encoding(kind, TxnRequest())));
  }
  etcdserverpb::AlarmRequest alarm;
  EXPECT_TRUE(Encoding(RequestKind::kAlarm, alarm).ok());
  alarm.set_action(etcdserverpb::AlarmRequest::ACTIVATE);
  EXPECT_FALSE(Encoding(RequestKind::kAlarm, alarm).ok());
  alarm.set_alarm(etcdserverpb::NOSPACE);
  EXPECT_TRUE(Encoding(RequestKind::kAlarm, alarm).ok());

  etcdserverpb::AuthRoleGrantPermissionRequest grant;
  EXPECT_FALSE(Encoding(AuthRequestKind::kRoleGrantPermission, grant).ok());
  grant.mutable_perm()->set_key("k");
  EXPECT_TRUE(Encoding(AuthRequestKind::kRoleGrantPermission, grant).ok());
}

// Etcd 3.4 takes no hash, but would take its absence for an empty password.
TEST(Etcd34Test, PasswordsAreSetElsewhere) {
  etcdserverpb::AuthUserAddRequest user;
  user.set_name("u");
  user.set_hashedpassword("aGFzaA==");
  const absl::Status status = Encoding(AuthRequestKind::kUserAdd, user);
  EXPECT_TRUE(absl::StrContains(status.message(), "set passwords through a member of etcd"));
  user.mutable_options()->set_no_password(true);
  EXPECT_TRUE(Encoding(AuthRequestKind::kUserAdd, user).ok());
  EXPECT_FALSE(
      Encoding(AuthRequestKind::kUserChangePassword, etcdserverpb::AuthUserChangePasswordRequest())
          .ok());
}

TEST(EtcdLogTest, TransactionsThatMissWhatTheyDeletedAreRefused) {
  const auto check = [](const TxnRequest& request) {
    return CheckTxnForLog(membership::kOwnLevel, request);
  };
  TxnRequest request;
  TxnRequest& inner = *request.add_success()->mutable_request_txn();
  auto& erased = *inner.add_failure()->mutable_request_delete_range();
  auto& put = *request.add_success()->mutable_request_put();
  put.set_key("k");
  put.set_ignore_value(true);
  erased.set_key("a");
  erased.set_range_end("b");
  EXPECT_TRUE(check(request).ok());
  erased.set_range_end(std::string(WholeKeySpaceEnd()));
  EXPECT_TRUE(base::IsApiError(check(request), base::ErrorId::kKeyNotFound));
  erased.set_key("l");
  EXPECT_TRUE(check(request).ok()) << "it is still there";
  erased.set_key("k");
  EXPECT_FALSE(check(request).ok());
  put.set_ignore_value(false);
  EXPECT_TRUE(check(request).ok()) << "it needs nothing of the old one";
  put.set_ignore_lease(true);
  EXPECT_FALSE(check(request).ok());
  request.mutable_success()->SwapElements(0, 1);
  EXPECT_TRUE(check(request).ok()) << "it is deleted afterwards";
}

TEST(EtcdLogTest, AlarmsThatEndMembersOfOldReleases) {
  etcdserverpb::AlarmRequest alarm;
  alarm.set_action(etcdserverpb::AlarmRequest::ACTIVATE);
  alarm.set_alarm(static_cast<etcdserverpb::AlarmType>(3));
  const std::string body = alarm.SerializeAsString();
  const auto encode = [&](membership::Version level) {
    return EncodeForLog(level, {7, "", 0}, RequestKind::kAlarm, body).status();
  };
  EXPECT_TRUE(absl::IsFailedPrecondition(encode(membership::kEtcd34)));
  EXPECT_TRUE(absl::IsFailedPrecondition(encode(membership::kEtcd35)));
  EXPECT_TRUE(encode(membership::kEtcd36).ok());
  EXPECT_TRUE(encode(membership::kOwnLevel).ok());
}

TEST(EtcdLogTest, TransactionsThatMembersOfOldReleasesDecideEachForItself) {
  TxnRequest reads;
  reads.add_success()->mutable_request_put()->set_key("k");
  auto& inner = *reads.add_success()->mutable_request_txn()->add_failure()->mutable_request_range();
  inner.set_revision(5);
  EXPECT_TRUE(CheckTxnForLog(membership::kEtcd34, reads).ok()) << "they all look at this one";
  reads.add_failure()->mutable_request_range()->set_revision(5);
  TxnRequest changes_nothing = reads;
  changes_nothing.mutable_success(0)->mutable_request_range();
  EXPECT_TRUE(CheckTxnForLog(membership::kEtcd36, changes_nothing).ok());
  EXPECT_TRUE(absl::IsFailedPrecondition(CheckTxnForLog(membership::kEtcd34, reads)));
  EXPECT_TRUE(absl::IsFailedPrecondition(CheckTxnForLog(membership::kEtcd36, reads)));
  EXPECT_TRUE(CheckTxnForLog(membership::kOwnLevel, reads).ok());
}

TEST(Etcd34Test, WhatItLeavesOutAndWhatItChecks) {
  TxnRequest request;
  request.add_success()->mutable_request_range()->set_key("r");
  auto& put = *request.add_success()->mutable_request_put();
  put.set_key("p");
  put.set_prev_kv(true);
  put.set_lease(9);
  request.add_failure()->mutable_request_txn()->add_success()->mutable_request_put()->set_key("q");

  const TxnRequest checked = CheckedPart(request);
  ASSERT_EQ(checked.success_size(), 2);
  EXPECT_EQ(checked.success(1).request_put().key(), "p");
  EXPECT_FALSE(checked.success(1).request_put().prev_kv());
  EXPECT_EQ(checked.success(1).request_put().lease(), 0);
  EXPECT_EQ(checked.failure(0).request_txn().success_size(), 0);

  RemoveRanges(&request);
  ASSERT_EQ(request.success_size(), 1);
  EXPECT_TRUE(request.success(0).request_put().prev_kv());
  EXPECT_EQ(request.failure(0).request_txn().success_size(), 1);
}

}  // namespace
}  // namespace etcdd::apply
