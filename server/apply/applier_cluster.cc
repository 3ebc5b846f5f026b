// The entries that describe the cluster: the attributes of members, its version and a downgrade.

#include <string>
#include <utility>

#include "absl/strings/str_join.h"
#include "proto/raft_internal.pb.h"
#include "server/apply/applier.h"
#include "server/apply/request_reader.h"
#include "server/base/check.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/membership/etcd_differences.h"
#include "server/membership/peer_identity.h"
#include "server/membership/replaced_etcd.h"
#include "server/metrics/server_metrics.h"

namespace etcdd::apply {

ApplyResult Applier::ApplyMemberAttributes(std::string_view body, const ParsedRequest& read,
                                           mvcc::Batch& batch) {
  const auto& request = read.as<membershippb::ClusterMemberAttrSetRequest>();
  const auto& attributes = request.member_attributes();
  parts_.cluster->SetAttributes(request.member_id(), attributes.name(),
                                {attributes.client_urls().begin(), attributes.client_urls().end()},
                                batch);
  if (const auto id = membership::FoundingIdIn(body)) parts_.cluster->SetFoundingId(*id);
  if (body.ends_with(membership::kMetEtcd) && !parts_.cluster->met_etcd()) {
    parts_.cluster->SetMetEtcd(batch);
    ETCDD_LOG(kInfo, "the cluster shares its log with etcd",
              {{"noted-by-member-id", base::LogId(request.member_id())}});
  }
  const auto claim = membership::ReplacedEtcdIn(body);
  if (claim.has_value() && membership::Overrules(*claim, *parts_.cluster)) {
    parts_.cluster->SetReplacedEtcd(membership::RecordText(claim->replaced), batch);
    const auto differences =
        membership::DifferencesFromEtcd(membership::ReleaseText(claim->replaced.release));
    ETCDD_LOG(kInfo, "recorded the release of the replaced etcd",
              {{"etcd-release", parts_.cluster->replaced_etcd()},
               {"differences", absl::StrJoin(differences, " ")}});
  }
  return {};
}

ApplyResult Applier::ApplyClusterVersion(std::string_view body, const ParsedRequest& read,
                                         mvcc::Batch& batch) {
  const auto& request = read.as<membershippb::ClusterVersionSetRequest>();
  if (absl::Status set = SetClusterVersion(request.ver(), batch); !set.ok()) return {set, {}};
  if (body.ends_with(membership::kFinishesMigration)) parts_.cluster->FinishMigration(batch);
  return {};
}

absl::Status Applier::SetClusterVersion(const std::string& version, mvcc::Batch& batch) {
  // Whoever the members are by this entry, the level rises: one that is too old stops here.
  if (const auto level = membership::ParseFeatureLevel(version)) {
    ETCDD_RETURN_IF_ERROR(mvcc::CheckFeatureLevel(*level));
    if (*level <= parts_.cluster->feature_level()) return absl::OkStatus();
    parts_.cluster->RaiseFeatureLevel(*level, batch);
    ETCDD_LOG(kInfo, "raised the feature level", {{"feature-level", uint64_t{*level}}});
    return absl::OkStatus();
  }
  const bool first = parts_.cluster->version().empty();
  parts_.metrics->SetClusterVersion(parts_.cluster->version(), version);
  parts_.cluster->SetVersion(version, batch);
  ETCDD_LOG(kInfo, first ? "set initial cluster version" : "updated cluster version",
            {{"cluster-id", base::LogId(parts_.identity.cluster_id)},
             {"local-member-id", base::LogId(parts_.identity.member_id)},
             {"cluster-version", version}});
  ETCDD_LOG(kInfo, "enabled capabilities for version", {{"cluster-version", version}});
  return absl::OkStatus();
}

// Other paths were for users of the API before v3.
ApplyResult Applier::ApplyV2(const V2RequestView& request, mvcc::Batch& batch) {
  if (request.method != "PUT") return {};
  if (request.path == "/0/version") {
    return {SetClusterVersion(std::string(request.value), batch), {}};
  }
  if (const auto id = membership::MemberIdFromAttributesPath(request.path)) {
    auto attributes = membership::AttributesFromJson(request.value);
    ETCDD_CHECK(attributes.ok());  // ReadRequest has read them
    parts_.cluster->SetAttributes(*id, std::move(attributes->name),
                                  std::move(attributes->client_urls), batch);
  }
  return {};
}

ApplyResult Applier::ApplyDowngrade(const ParsedRequest& read, mvcc::Batch& batch) {
  const auto& request = read.as<membershippb::DowngradeInfoSetRequest>();
  membership::Downgrade downgrade;
  downgrade.enabled = request.enabled();
  if (request.enabled()) downgrade.target_version = request.ver();
  if (request.enabled()) {
    ETCDD_LOG(kInfo, "The server is ready to downgrade",
              {{"target-version", request.ver()},
               {"local-member-id", base::LogId(parts_.identity.member_id)}});
  }
  parts_.cluster->SetDowngrade(std::move(downgrade), batch);
  return {};
}

}  // namespace etcdd::apply
