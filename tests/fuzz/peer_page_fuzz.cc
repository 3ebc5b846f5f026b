// The bodies that members send each other beside raft: members, versions, probes and leases.

#include <string>
#include <string_view>

#include "server/base/check.h"
#include "server/member/lease_exchange.h"
#include "server/membership/member.h"
#include "server/membership/peer_version.h"
#include "server/transport/prober.h"
#include "tests/fuzz/driver.h"

namespace etcdd::membership {
namespace {

void CheckLeaseBodies(const server::PeerReply& reply) {
  if (const auto id = server::ParseRenewalRequest(reply.body)) {
    ETCDD_CHECK(server::ParseRenewalRequest(server::RenewalRequest(*id).body) == id);
  }
  server::ParseRenewalReply(reply);
  const auto keepalives = server::ParseKeepAlivesRequest(reply.body);
  const std::string batch = server::KeepAlivesRequest(keepalives).body;
  ETCDD_CHECK(server::KeepAlivesRequest(server::ParseKeepAlivesRequest(batch)).body == batch);
  server::ParseKeepAlivesReply(reply);
  server::ParseLeaseInfoRequest(reply.body);
  const server::LeaseInfo info = server::ParseLeaseInfoReply(reply);
  info.ForEachKey([](std::string_view) { return absl::OkStatus(); }).IgnoreError();
  if (const auto page = server::ParseLeaseTimesRequest(reply.body)) {
    const std::string written = server::LeaseTimesRequest(*page).body;
    const auto again = server::ParseLeaseTimesRequest(written);
    ETCDD_CHECK(again.has_value() && server::LeaseTimesRequest(*again).body == written);
  }
  const auth::AuthInfo caller = server::ParseCaller(reply.body);
  ETCDD_CHECK(server::ParseCaller(server::EncodeCaller(caller)) == caller);
}

bool FuzzPeerPages(std::string_view input) {
  const server::PeerReply reply{200, std::string(input), ""};
  CheckLeaseBodies(reply);
  ParsePeerVersion(reply);
  transport::ParseProbeBody(input);
  MemberChangeFromJson(input).IgnoreError();
  AttributesFromJson(input).IgnoreError();
  MemberIdFromAttributesPath(input);
  if (const auto ids = ConfStateFromJson(input); ids.ok()) {
    const auto again = ConfStateFromJson(ConfStateToJson(ids->voters, ids->learners));
    ETCDD_CHECK(again.ok() && again->voters == ids->voters && again->learners == ids->learners);
  }
  const auto members = MembersFromJson(input);
  if (!members.ok()) return false;
  const std::string written = MembersToJson(*members);
  const auto again = MembersFromJson(written);
  ETCDD_CHECK(again.ok() && MembersToJson(*again) == written);
  return !members->empty();
}

const testing::Target kPeerPagesTarget("peer_pages", FuzzPeerPages);

}  // namespace
}  // namespace etcdd::membership
