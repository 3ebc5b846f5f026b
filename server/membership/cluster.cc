#include "server/membership/cluster.h"

#include <algorithm>
#include <utility>

#include "mvcc/backend/overlay.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/json.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::membership {
namespace {

constexpr std::string_view kClusterVersionKey = "clusterVersion";
constexpr std::string_view kDowngradeKey = "downgrade";
constexpr std::string_view kRefusedLearnersKey = "etcdd_refused_learners";
constexpr char kRemoved[] = "removed";
constexpr size_t kRefusedLearnersMax = 64;

using Json = nlohmann::ordered_json;

absl::StatusOr<Downgrade> DowngradeFromJson(const std::string& text) {
  const Json object = base::ParseOrderedJson(text);
  if (!object.is_object()) return absl::DataLossError("the record of the downgrade is no JSON");
  Downgrade downgrade;
  if (auto found = object.find("target-version"); found != object.end() && found->is_string()) {
    downgrade.target_version = found->get<std::string>();
  }
  if (auto found = object.find("enabled"); found != object.end() && found->is_boolean()) {
    downgrade.enabled = found->get<bool>();
  }
  return downgrade;
}

}  // namespace

absl::Status Cluster::Restore(const mvcc::View& view) {
  members_.clear();
  removed_.clear();
  kept_out_.clear();
  ETCDD_ASSIGN_OR_RETURN(feature_level_, mvcc::ReadFeatureLevel(view));
  ETCDD_ASSIGN_OR_RETURN(const auto members, mvcc::ReadBucket(view, mvcc::Bucket::kMembers));
  for (const auto& [key, json] : members) {
    ETCDD_ASSIGN_OR_RETURN(const Member member, MemberFromJson(json));
    members_.emplace(member.id, member);
  }
  ETCDD_ASSIGN_OR_RETURN(const auto removed, mvcc::ReadBucket(view, mvcc::Bucket::kMembersRemoved));
  for (const auto& [key, value] : removed) {
    removed_.insert(MemberIdFromText(key));
    if (auto member = MemberFromJson(value); member.ok()) kept_out_.push_back(*std::move(member));
  }
  ETCDD_ASSIGN_OR_RETURN(const auto records, mvcc::ReadBucket(view, mvcc::Bucket::kCluster));
  const auto record = [&records](std::string_view key, const char* absent) {
    const auto found = records.find(key);
    return found == records.end() ? std::string(absent) : found->second;
  };
  version_ = record(kClusterVersionKey, "");
  migration_finished_ = records.contains(kMigrationFinishedKey);
  met_etcd_ = records.contains(kMetEtcdKey);
  replaced_etcd_ = record(kReplacedEtcdKey, "");
  had_downgrade_ = records.contains(kDowngradeKey);
  ETCDD_ASSIGN_OR_RETURN(refused_learners_, MembersFromJson(record(kRefusedLearnersKey, "[]")));
  ETCDD_ASSIGN_OR_RETURN(downgrade_, DowngradeFromJson(record(kDowngradeKey, "{}")));
  return absl::OkStatus();
}

std::vector<Member> Cluster::members() const {
  std::vector<Member> result;
  result.reserve(members_.size());
  for (const auto& [id, member] : members_) result.push_back(member);
  return result;
}

const Member* Cluster::member(uint64_t id) const {
  auto found = members_.find(id);
  return found == members_.end() ? nullptr : &found->second;
}

std::vector<uint64_t> Cluster::Ids(bool of_learners) const {
  std::vector<uint64_t> ids;
  for (const auto& [id, member] : members_) {
    if (member.is_learner == of_learners) ids.push_back(id);
  }
  return ids;
}

absl::Status Cluster::CheckAdd(const Member& member, uint64_t learners_max) const {
  if (IsRemoved(member.id)) return base::ApiError(base::ErrorId::kMemberNotFound);
  if (members_.contains(member.id)) return base::ApiError(base::ErrorId::kMemberExist);
  if (PeerUrlInUse(member)) return base::ApiError(base::ErrorId::kPeerURLExist);
  if (member.is_learner && Learners().size() >= learners_max) {
    return base::ApiError(base::ErrorId::kTooManyLearners);
  }
  return absl::OkStatus();
}

absl::Status Cluster::CheckRemove(uint64_t id) const {
  if (!members_.contains(id)) return base::ApiError(base::ErrorId::kMemberNotFound);
  return absl::OkStatus();
}

absl::Status Cluster::CheckUpdate(const Member& member) const {
  if (IsRemoved(member.id)) return base::ApiError(base::ErrorId::kMemberNotFound);
  if (!members_.contains(member.id)) return base::ApiError(base::ErrorId::kMemberNotFound);
  if (PeerUrlInUse(member)) return base::ApiError(base::ErrorId::kPeerURLExist);
  return absl::OkStatus();
}

absl::Status Cluster::CheckPromote(uint64_t id) const {
  const Member* found = member(id);
  if (found == nullptr) return base::ApiError(base::ErrorId::kMemberNotFound);
  if (!found->is_learner) return base::ApiError(base::ErrorId::kMemberNotLearner);
  return absl::OkStatus();
}

void Cluster::Add(Member member, mvcc::Batch& batch) {
  ETCDD_CHECK(!members_.contains(member.id));
  LetIn(member.peer_urls, batch);
  Write(member, batch);
  members_.emplace(member.id, std::move(member));
}

void Cluster::Remove(uint64_t id, mvcc::Batch& batch, bool keep_out) {
  if (keep_out) kept_out_.push_back(members_.at(id));
  ETCDD_CHECK(members_.erase(id) == 1);
  removed_.insert(id);
  batch.Delete(mvcc::Bucket::kMembers, base::LogId(id));
  batch.Put(mvcc::Bucket::kMembersRemoved, base::LogId(id),
            keep_out ? MemberToJson(kept_out_.back()) : kRemoved);
}

bool Cluster::KeepsOut(const std::vector<std::string>& peer_urls) const {
  return std::ranges::any_of(kept_out_, [&](const Member& one) { return one.HasAnyOf(peer_urls); });
}

void Cluster::LetIn(const std::vector<std::string>& peer_urls, mvcc::Batch& batch) {
  std::erase_if(kept_out_, [&](const Member& one) {
    if (!one.HasAnyOf(peer_urls)) return false;
    batch.Put(mvcc::Bucket::kMembersRemoved, base::LogId(one.id), kRemoved);
    return true;
  });
}

void Cluster::Promote(uint64_t id, mvcc::Batch& batch) {
  Member& member = members_.at(id);
  member.is_learner = false;
  Write(member, batch);
}

void Cluster::UpdatePeerUrls(uint64_t id, std::vector<std::string> peer_urls, mvcc::Batch& batch) {
  Member& member = members_.at(id);
  member.peer_urls = std::move(peer_urls);
  LetIn(member.peer_urls, batch);
  Write(member, batch);
}

void Cluster::SetAttributes(uint64_t id, std::string name, std::vector<std::string> client_urls,
                            mvcc::Batch& batch) {
  auto found = members_.find(id);
  if (found == members_.end()) return;
  found->second.name = std::move(name);
  found->second.client_urls = std::move(client_urls);
  Write(found->second, batch);
}

void Cluster::SetVersion(std::string version, mvcc::Batch& batch) {
  version_ = std::move(version);
  batch.Put(mvcc::Bucket::kCluster, kClusterVersionKey, version_);
}

void Cluster::FinishMigration(mvcc::Batch& batch) {
  migration_finished_ = true;
  batch.Put(mvcc::Bucket::kCluster, kMigrationFinishedKey, "true");
}

void Cluster::RaiseFeatureLevel(mvcc::FeatureLevel level, mvcc::Batch& batch) {
  ETCDD_CHECK(level > feature_level_);
  feature_level_ = level;
  mvcc::PutFeatureLevel(level, batch);
}

void Cluster::SetMetEtcd(mvcc::Batch& batch) {
  met_etcd_ = true;
  batch.Put(mvcc::Bucket::kCluster, kMetEtcdKey, "true");
}

void Cluster::SetReplacedEtcd(std::string record, mvcc::Batch& batch) {
  replaced_etcd_ = std::move(record);
  batch.Put(mvcc::Bucket::kCluster, kReplacedEtcdKey, replaced_etcd_);
}

void Cluster::KeepRefusedLearner(Member learner, mvcc::Batch& batch) {
  if (refused_learners_.size() >= kRefusedLearnersMax) {
    refused_learners_.erase(refused_learners_.begin());
  }
  refused_learners_.push_back(std::move(learner));
  batch.Put(mvcc::Bucket::kCluster, kRefusedLearnersKey, MembersToJson(refused_learners_));
}

std::optional<Member> Cluster::TakeRefusedLearner(uint64_t id, mvcc::Batch& batch) {
  const auto found = std::ranges::find(refused_learners_, id, &Member::id);
  if (found == refused_learners_.end()) return std::nullopt;
  Member learner = std::move(*found);
  refused_learners_.erase(found);
  batch.Put(mvcc::Bucket::kCluster, kRefusedLearnersKey, MembersToJson(refused_learners_));
  return learner;
}

void Cluster::SetDowngrade(Downgrade downgrade, mvcc::Batch& batch) {
  had_downgrade_ = true;
  downgrade_ = std::move(downgrade);
  Json object;
  object["target-version"] = downgrade_.target_version;
  object["enabled"] = downgrade_.enabled;
  batch.Put(mvcc::Bucket::kCluster, kDowngradeKey,
            object.dump(-1, ' ', false, Json::error_handler_t::replace));
}

void Cluster::Write(const Member& member, mvcc::Batch& batch) const {
  batch.Put(mvcc::Bucket::kMembers, base::LogId(member.id), MemberToJson(member));
}

bool Cluster::PeerUrlInUse(const Member& by) const {
  return std::ranges::any_of(members_, [&by](const auto& one) {
    return one.first != by.id && one.second.HasAnyOf(by.peer_urls);
  });
}

}  // namespace etcdd::membership
