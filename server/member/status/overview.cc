#include "server/member/status/overview.h"

#include <algorithm>
#include <string>
#include <vector>

#include "proto/parse.h"
#include "server/base/api_error.h"
#include "server/base/log.h"
#include "server/config/version.h"
#include "server/member/local_member.h"
#include "server/member/status/disk_watch.h"

namespace etcdd::server {
namespace {

constexpr double kShownQuantile = 0.99;

std::vector<const base::Histogram*> WriteHistograms(ServerMetrics& metrics) {
  std::vector<const base::Histogram*> all;
  for (const TimedRequest kind :
       {TimedRequest::kPut, TimedRequest::kDeleteRange, TimedRequest::kTxn}) {
    all.push_back(&metrics.request_seconds(kind, /*success=*/true));
  }
  return all;
}

}  // namespace

struct Overview::Question {
  Done done;
  v1::OverviewResponse response;
  size_t awaited = 0;  // members
};

Overview::Overview(const LocalMember* server, const Network* network)
    : server_(server),
      network_(network),
      write_latency_(WriteHistograms(server->metrics()), kShownQuantile),
      sync_latency_({&server->metrics().wal_sync_seconds}, kShownQuantile),
      sampled_at_(server->clock().Monotonic()) {}

void Overview::OnTick() {
  const absl::Duration now = server_->clock().Monotonic();
  if (now - sampled_at_ < kSampleInterval) return;
  const double seconds = absl::ToDoubleSeconds(now - std::exchange(sampled_at_, now));
  const uint64_t requests = host_.requests();
  const auto added = static_cast<double>(requests - std::exchange(sampled_requests_, requests));
  if (samples_.size() == kSamplesMax) samples_.pop_front();
  v1::Sample& sample = samples_.emplace_back();
  sample.set_time(absl::ToUnixSeconds(server_->clock().Wall()));
  sample.set_requests_per_second(static_cast<float>(added / seconds));
  sample.set_write_seconds(static_cast<float>(write_latency_.Take().value_or(0)));
  sample.set_size_bytes(server_->Status().db_size_bytes);
  sync_seconds_ = sync_latency_.Take().value_or(0);
}

v1::Vitals Overview::Own(const v1::OverviewRequest& request) const {
  const MemberStatus status = server_->Status();
  v1::Vitals vitals;
  vitals.set_member_id(server_->identity().member_id);
  vitals.set_version(std::string(kEtcddVersion));
  vitals.set_commit_index(status.raft_index);
  vitals.set_applied_index(status.applied_index);
  vitals.set_size_bytes(status.db_size_bytes);
  vitals.set_quota_bytes(static_cast<uint64_t>(std::max<int64_t>(status.db_size_quota_bytes, 0)));
  vitals.set_sync_seconds(static_cast<float>(sync_seconds_));
  vitals.set_disk_is_stalled(server_->disk().Stall().has_value());
  if (request.samples()) vitals.mutable_samples()->Add(samples_.begin(), samples_.end());
  host_.add_vitals(&vitals);
  return vitals;
}

void Overview::Ask(const v1::OverviewRequest& request, Done done) {
  if (questions_ >= kOverviewQuestionsMax) {
    return done(base::ApiError(base::ErrorId::kTooManyRequests), {});
  }
  const auto question = std::make_shared<Question>();
  question->done = std::move(done);
  for (const membership::Member& member : server_->cluster().members()) {
    v1::MemberOverview* const listed = question->response.add_members();
    listed->set_id(member.id);
    listed->set_name(member.name);
    listed->set_is_learner(member.is_learner);
    if (member.id == server_->identity().member_id) {
      listed->set_is_reachable(true);
      *listed->mutable_vitals() = Own(request);
    } else if (network_->peers != nullptr) {
      AskPeer(request, listed, question);
    }
  }
  if (question->awaited == 0) return Answer(*question);
  ++questions_;
}

void Overview::AskPeer(const v1::OverviewRequest& request, v1::MemberOverview* listed,
                       const std::shared_ptr<Question>& question) {
  ++question->awaited;
  PeerRequest asked;
  asked.path = kVitalsPath;
  asked.body = request.SerializeAsString();
  asked.headers = {{"X-Etcd-Cluster-ID", base::LogId(server_->identity().cluster_id)}};
  auto take = [this, question, listed](const absl::StatusOr<PeerReply>& reply) {
    v1::Vitals vitals;
    if (reply.ok() && reply->status == 200 && proto::Parse(reply->body, &vitals) &&
        vitals.member_id() == listed->id()) {
      *listed->mutable_vitals() = std::move(vitals);
    }
    // Other programs do not know the path. Raft's connection shows that it is the member.
    const bool is_other_program =
        reply.ok() && reply->status == 404 && network_->ActiveSince(listed->id()).has_value();
    listed->set_is_reachable(listed->has_vitals() || is_other_program);
    if (--question->awaited > 0) return;
    --questions_;
    Answer(*question);
  };
  network_->peers->AskMember(*server_->cluster().member(listed->id()), std::move(asked),
                             server_->options().timeouts().Question(),
                             lifetime_.Guard(std::move(take)));
}

void Overview::Answer(Question& question) const {
  v1::OverviewResponse& response = question.response;
  response.set_leader(server_->leader());
  response.set_time(absl::ToUnixSeconds(server_->clock().Wall()));
  for (const apply::Alarm& alarm : server_->alarms().List(apply::kAlarmNone)) {
    etcdserverpb::AlarmMember* const listed = response.add_alarms();
    listed->set_memberid(alarm.member_id);
    listed->set_alarm(static_cast<etcdserverpb::AlarmType>(alarm.type));
  }
  std::string reply;
  server_->AppendHeader(&reply);
  response.AppendToString(&reply);
  question.done(absl::OkStatus(), std::move(reply));
}

}  // namespace etcdd::server
