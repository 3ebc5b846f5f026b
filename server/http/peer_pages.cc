#include "server/http/peer_pages.h"

#include <charconv>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "proto/parse.h"
#include "server/base/abseil.h"
#include "server/base/api_error.h"
#include "server/base/failpoint.h"
#include "server/base/json.h"
#include "server/base/log.h"
#include "server/config/version.h"
#include "server/http/pages.h"
#include "server/http/response.h"
#include "server/images/snapshot_provider.h"
#include "server/member/cluster/members.h"
#include "server/member/cluster/versions.h"
#include "server/member/lease_exchange.h"
#include "server/member/leases/leases.h"
#include "server/member/replacement.h"
#include "server/member/requests/maintenance.h"
#include "server/member/status/overview.h"
#include "server/member/status/top.h"
#include "server/membership/peer_hash.h"

namespace etcdd::http {
namespace {

using base::ErrorId;
using base::IsApiError;

constexpr std::string_view kPromotePath = "/members/promote/";
constexpr char kJson[] = "application/json";
constexpr char kProtobuf[] = "application/protobuf";
constexpr char kClusterIdHeader[] = "X-Etcd-Cluster-ID";
// Requests about leases and members are a few bytes.
constexpr size_t kRequestBytesMax = 64 << 10;

net::Http1Response Ok(const char* type, std::string body) {
  net::Http1Response response;
  response.content_type = type;
  response.body = std::move(body);
  return response;
}

std::string Text(const absl::Status& status) { return std::string(status.message()); }

// A member's answer to a promotion that failed.
net::Http1Response PromotionRefused(const absl::Status& status) {
  if (IsApiError(status, ErrorId::kMemberNotFound)) {
    return ErrorText(404, "membership: ID not found");
  }
  if (IsApiError(status, ErrorId::kMemberNotLearner)) {
    return ErrorText(412, "membership: can only promote a learner member");
  }
  if (IsApiError(status, ErrorId::kLearnerNotReady)) return ErrorText(412, Text(status));
  net::Http1Response response = Ok(kJson, R"({"message":"Internal Server Error"})");
  response.status = 500;
  return response;
}

auth::AuthInfo CallerOf(const net::Http1Request& request) {
  return server::ParseCaller(request.header(server::kCallerHeader));
}

net::Http1Response LeaseError(int otherwise, const absl::Status& status) {
  if (IsApiError(status, ErrorId::kTimeout)) {
    return ErrorText(408, "waiting for node to catch up its applied index has timed out");
  }
  const bool is_old = base::IsApiError(status, base::ErrorId::kAuthOldRevision);
  return ErrorText(is_old ? server::kHttpOldAuthRevision : otherwise, Text(status));
}

}  // namespace

void PeerPages::Serve(Exchange exchange) const {
  const Target target = ParseTarget(exchange->request().target);
  const std::string& method = exchange->request().method;
  const std::string& path = target.path;
  const bool is_lease = path == "/leases" || path == "/leases/internal" ||
                        path == server::kKeepAlivesPath || path == server::kLeaseTimesPath;
  const bool is_promotion = absl::StartsWith(path, Abseil(kPromotePath));
  const bool is_question = path == "/members" || path == "/version" || path == server::kTopPath ||
                           path == "/downgrade/enabled" || path == "/members/hashkv" ||
                           path == server::kStorageHealthPath || path == server::kIdentityPath ||
                           path == server::kVitalsPath;
  const bool is_replacement = path == server::kRejoinPath || path == server::kJoinPath;
  const bool is_help = path == "/etcdd/image" || is_replacement || path == "/etcdd/own-version";
  if (!is_lease && !is_promotion && !is_question && !is_help) return exchange->Respond(NotFound());
  const char* const allowed = is_question ? "GET" : "POST";
  if (method != allowed) return exchange->Respond(MethodNotAllowed(allowed));
  if (path == "/members") return exchange->Respond(Members());
  if (path == "/version") return exchange->Respond(Version());
  if (path == server::kVitalsPath) return exchange->Respond(Vitals(exchange->request()));
  if (path == server::kTopPath) return exchange->Respond(Top(exchange->request()));
  if (path == server::kIdentityPath) {
    const auto& self = parts_.member->identity();
    return exchange->Respond(
        Ok("text/plain", server::IdentityText(self.cluster_id, self.member_id)));
  }
  if (path == server::kStorageHealthPath) {
    return exchange->Respond(parts_.member->leadership().StorageKeepsUp()
                                 ? Ok(kJson, "{}")
                                 : ErrorText(503, "the storage is slow"));
  }
  if (path == "/downgrade/enabled") return ServeDowngradeEnabled(std::move(exchange));
  if (path == "/members/hashkv") return ServeHashKv(std::move(exchange));
  if (is_promotion) {
    return ServePromote(std::string_view(path).substr(kPromotePath.size()), std::move(exchange));
  }
  if (exchange->request().body.size() > kRequestBytesMax) {
    return exchange->Respond(ErrorText(413, "request body too large"));
  }
  if (path == "/etcdd/image") return ServeImageRequest(std::move(exchange));
  if (is_replacement) return ServeReplacement(std::move(exchange));
  if (path == "/etcdd/own-version") return ServeOwnVersion(std::move(exchange));
  if (path == "/leases") return ServeLeaseRenewal(std::move(exchange));
  if (path == server::kKeepAlivesPath) return ServeKeepAlives(std::move(exchange));
  if (path == server::kLeaseTimesPath) return ServeLeaseTimes(std::move(exchange));
  ServeLeaseInfo(std::move(exchange));
}

net::Http1Response PeerPages::Members() const {
  auto response = Ok(kJson, membership::MembersToJson(parts_.member->cluster().members()) + "\n");
  response.headers.emplace_back(kClusterIdHeader,
                                base::LogId(parts_.member->identity().cluster_id));
  return response;
}

// Others learn from it whether they may say in the log what only etcdd's members, or only those of
// a newer etcd, understand.
net::Http1Response PeerPages::Version() const {
  const membership::Release release = parts_.versions->named_release();
  const membership::Cluster& cluster = parts_.member->cluster();
  const mvcc::FeatureLevel level = cluster.feature_level();
  net::Http1Response response =
      VersionPage(*parts_.member, membership::ReleaseText(release),
                  level > 0 ? membership::FeatureLevelText(level) : cluster.version());
  if (release.level == membership::kEtcd34) return response;
  response.body.pop_back();
  absl::StrAppend(&response.body, ",\"", Abseil(server::kEtcddKey), "\":\"",
                  Abseil(server::kEtcddVersion), "\",\"", membership::kFeatureLevelMaxKey,
                  "\":", mvcc::kFeatureLevelMax);
  if (level > 0) {
    absl::StrAppend(&response.body, ",\"", membership::kOwnClusterVersionKey, "\":\"",
                    cluster.version(), "\"");
  }
  response.body += "}";
  return response;
}

void PeerPages::ServeDowngradeEnabled(Exchange exchange) const {
  parts_.member->LinearizableRead([this, exchange = std::move(exchange)](absl::Status status) {
    if (!status.ok()) {
      return exchange->Respond(
          ErrorText(500, absl::StrCat("failed linearized read: ", status.message())));
    }
    exchange->Respond(
        Ok("text/plain", parts_.member->cluster().downgrade().enabled ? "true" : "false"));
  });
}

void PeerPages::ServePromote(std::string_view text, Exchange exchange) const {
  uint64_t id = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), id);
  if (error != std::errc() || end != text.data() + text.size()) {
    return exchange->Respond(
        ErrorText(404, absl::StrCat("member ", Abseil(text), " not found in cluster")));
  }
  parts_.members->PromoteHere(
      id, [this, exchange = std::move(exchange)](absl::Status status, std::string) {
        exchange->Respond(status.ok() ? Members() : PromotionRefused(status));
      });
}

net::Http1Response PeerPages::Top(const net::Http1Request& request) const {
  const auto& self = parts_.member->identity();
  if (request.header(kClusterIdHeader) != base::LogId(self.cluster_id)) {
    return ErrorText(412, "cluster ID mismatch");
  }
  uint32_t seconds = 0;
  if (!absl::SimpleAtoi(request.body, &seconds) || seconds > top::kHistorySeconds) {
    return ErrorText(400, "error unmarshalling request");
  }
  return Ok(kProtobuf, top::EncodeSummary(self.member_id, parts_.top->Last(seconds)));
}

net::Http1Response PeerPages::Vitals(const net::Http1Request& request) const {
  if (request.header(kClusterIdHeader) != base::LogId(parts_.member->identity().cluster_id)) {
    return ErrorText(412, "cluster ID mismatch");
  }
  v1::OverviewRequest asked;
  if (!proto::Parse(request.body, &asked)) return ErrorText(400, "error unmarshalling request");
  return Ok(kProtobuf, parts_.overview->Own(asked).SerializeAsString());
}

void PeerPages::ServeHashKv(Exchange exchange) const {
  const net::Http1Request& request = exchange->request();
  const std::string own = base::LogId(parts_.member->identity().cluster_id);
  const std::string_view asked = request.header(kClusterIdHeader);
  if (!asked.empty() && asked != own) {
    return exchange->Respond(ErrorText(412, "cluster ID mismatch"));
  }
  const auto body = base::ParseJson(request.body);
  if (!body.is_object()) return exchange->Respond(ErrorText(400, "error unmarshalling request"));
  // If the hash differed, etcd and earlier releases would raise the alarm or refuse to start.
  if (parts_.member->is_standby() && !body.contains(membership::kHashStandbyKey)) {
    return exchange->Respond(ErrorText(400, "this member is a standby, and checks its own hash"));
  }
  int64_t revision = 0;
  if (auto found = body.find("revision"); found != body.end() && found->is_number_integer()) {
    revision = found->get<int64_t>();
  }
  parts_.maintenance->HashKv(revision, [this, own, exchange = std::move(exchange)](
                                           absl::StatusOr<mvcc::HashKvResult> result) {
    if (!result.ok()) {
      const char* text = IsApiError(result.status(), ErrorId::kCompacted)
                             ? "mvcc: required revision has been compacted"
                         : IsApiError(result.status(), ErrorId::kFutureRev)
                             ? "mvcc: required revision is a future revision"
                             : "internal error";
      return exchange->Respond(ErrorText(400, text));
    }
    nlohmann::ordered_json object;
    object["header"]["revision"] = parts_.member->store().revision();
    object["hash"] = result->hash;
    if (result->compact_revision != 0) object["compact_revision"] = result->compact_revision;
    if (result->hash_revision != 0) object["hash_revision"] = result->hash_revision;
    if (parts_.member->is_standby()) object[membership::kHashStandbyKey] = true;
    auto response = Ok(kJson, object.dump());
    response.headers.emplace_back(kClusterIdHeader, own);
    exchange->Respond(std::move(response));
  });
}

// {"member":"8e9e05c52164694d","index-min":100,"of-leader":true}. 202: the image comes by itself.
void PeerPages::ServeImageRequest(Exchange exchange) const {
  const auto body = base::ParseJson(exchange->request().body);
  const bool valid = body.is_object() && body.contains("member") && body["member"].is_string() &&
                     body.contains("index-min") && body["index-min"].is_number_unsigned() &&
                     body.contains("of-leader") && body["of-leader"].is_boolean();
  if (!valid) return exchange->Respond(ErrorText(400, "error unmarshalling request"));
  const absl::Status sent =
      parts_.images->SendTo(membership::MemberIdFromText(body["member"].get<std::string>()),
                            body["index-min"].get<uint64_t>(), body["of-leader"].get<bool>());
  if (!sent.ok()) {
    const bool removed = IsApiError(sent, ErrorId::kMemberNotFound);
    return exchange->Respond(ErrorText(removed ? 410 : 503, Text(sent)));
  }
  net::Http1Response accepted;
  accepted.status = 202;
  exchange->Respond(std::move(accepted));
}

void PeerPages::ServeReplacement(Exchange exchange) const {
  auto request = server::ParseReplacementRequest(exchange->request().body);
  if (!request) return exchange->Respond(ErrorText(400, "error unmarshalling request"));
  server::ReplaceMember(
      parts_.member, parts_.members, parts_.versions, *std::move(request),
      [exchange = std::move(exchange)](const absl::StatusOr<server::Successor>& successor) {
        const server::PeerReply reply = server::ReplacementReply(successor);
        exchange->Respond(successor.ok() ? Ok(kJson, reply.body)
                                         : ErrorText(reply.status, reply.body));
      });
}

// No body. 412 with the reason when the cluster cannot take etcdd's version now.
void PeerPages::ServeOwnVersion(Exchange exchange) const {
  parts_.versions->LeaveOldLevel(
      [exchange = std::move(exchange)](absl::Status status, std::string) {
        if (!status.ok()) return exchange->Respond(ErrorText(412, Text(status)));
        exchange->Respond(Ok(kPlainText, ""));
      });
}

void PeerPages::ServeLeaseRenewal(Exchange exchange) const {
  const std::optional<int64_t> id = server::ParseRenewalRequest(exchange->request().body);
  if (!id) return exchange->Respond(ErrorText(400, "error unmarshalling request"));
  ETCDD_FAILPOINT(beforeServeHTTPLeaseRenew);
  const auto answer = [id = *id, exchange](absl::Status status, int64_t ttl) {
    if (!status.ok()) return exchange->Respond(LeaseError(400, status));
    if (ttl <= 0) return exchange->Respond(ErrorText(404, "lease not found"));
    exchange->Respond(Ok(kProtobuf, server::RenewalReplyBody(id, ttl)));
  };
  const server::LeaseCaller caller{CallerOf(exchange->request())};
  parts_.leases->RenewHere({*id, std::make_shared<server::LeaseCaller>(caller)}, answer);
}

void PeerPages::ServeKeepAlives(Exchange exchange) const {
  auto keepalives = server::ParseKeepAlivesRequest(exchange->request().body);
  if (keepalives.empty()) return exchange->Respond(ErrorText(400, "error unmarshalling request"));
  ETCDD_FAILPOINT(beforeServeHTTPLeaseRenew);
  parts_.leases->RenewBatchHere(std::move(keepalives), [exchange](const auto& results) {
    exchange->Respond(Ok("application/octet-stream", server::KeepAlivesReplyBody(results)));
  });
}

void PeerPages::ServeLeaseInfo(Exchange exchange) const {
  const auto asked = server::ParseLeaseInfoRequest(exchange->request().body);
  if (!asked) return exchange->Respond(ErrorText(400, "error unmarshalling request"));
  ETCDD_FAILPOINT(beforeLookupWhenForwardLeaseTimeToLive);
  parts_.leases->TimeToLiveHere(
      asked->id, asked->with_keys,
      [this, id = asked->id, exchange](absl::StatusOr<server::LeaseInfo> lease) {
        if (!lease.ok()) return exchange->Respond(LeaseError(500, lease.status()));
        if (lease->ttl_seconds < 0) return exchange->Respond(ErrorText(404, "lease not found"));
        std::string header;
        parts_.member->AppendHeader(&header);
        exchange->Respond(
            Ok(kProtobuf, server::LeaseInfoReplyBody(std::move(header), id, *std::move(lease))));
      },
      CallerOf(exchange->request()));
}

void PeerPages::ServeLeaseTimes(Exchange exchange) const {
  auto page = server::ParseLeaseTimesRequest(exchange->request().body);
  if (!page) return exchange->Respond(ErrorText(400, "error unmarshalling request"));
  parts_.leases->TakeTimes(*std::move(page), [exchange](bool wanted) {
    exchange->Respond(wanted ? Ok(kPlainText, "")
                             : ErrorText(412, "not the leader of the next term"));
  });
}

}  // namespace etcdd::http
