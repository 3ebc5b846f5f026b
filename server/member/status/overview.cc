#include "server/member/status/overview.h"

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "proto/parse.h"
#include "server/apply/quota.h"
#include "server/base/api_error.h"
#include "server/base/log.h"
#include "server/config/version.h"
#include "server/member/cluster/leader_priority.h"
#include "server/member/cluster/standbys.h"
#include "server/member/local_member.h"
#include "server/member/replacement.h"
#include "server/member/status/disk_watch.h"
#include "server/member/status/serving.h"

namespace etcdd::server {
namespace {

constexpr double kShownQuantile = 0.99;
constexpr size_t kSampledTermsMax = 32;

std::vector<const base::Histogram*> WriteHistograms(ServerMetrics& metrics) {
  std::vector<const base::Histogram*> all;
  for (const TimedRequest kind :
       {TimedRequest::kPut, TimedRequest::kDeleteRange, TimedRequest::kTxn}) {
    all.push_back(&metrics.request_seconds(kind, /*success=*/true));
  }
  return all;
}

// A member that starts or repairs itself says what it waits for.
std::string FailureOf(const absl::StatusOr<PeerReply>& reply) {
  if (!reply.ok()) return std::string(reply.status().message());
  return absl::StrCat("status ", reply->status, ": ", absl::StripAsciiWhitespace(reply->body));
}

}  // namespace

struct Overview::Question {
  v1::OverviewRequest request;
  Answered done;
  v1::OverviewResponse response;
  uint64_t due_index = 0;  // as of its start, since members answer as of then
  size_t awaited = 0;      // members
};

Overview::Overview(const LocalMember* server, const Components* own)
    : server_(server),
      components_(own),
      network_(&own->network),
      own_conditions_(server, own),
      next_round_(server->clock().Monotonic() + server->options().timeouts().Question()),
      write_latency_(WriteHistograms(server->metrics()), kShownQuantile),
      sync_latency_({&server->metrics().wal_sync_seconds}, kShownQuantile),
      sampled_at_(server->clock().Monotonic()) {
  AddMetrics();
}

void Overview::AddMetrics() {
  using Samples = std::vector<base::Metrics::Sample>;
  base::Metrics& registry = server_->metrics().registry;
  registry.AddGaugeFamily(
      "etcdd_cluster_info", "1 for the IDs of this member's cluster and of its history.",
      [alive = lifetime_.token(), this] {
        if (!alive) return Samples();
        return Samples{{{{"bootstrap_id", base::LogId(BootstrapId())},
                         {"cluster_id", base::LogId(server_->identity().cluster_id)}},
                        1}};
      });
  // These two are missing until the first round has ended: nothing is known then.
  registry.AddGaugeFamily(
      "etcdd_condition_since_timestamp_seconds",
      "When each condition began that this member sees in the cluster, as in etcddutl doctor.",
      [alive = lifetime_.token(), this] {
        Samples samples;
        if (!alive) return samples;
        for (const v1::Condition& each : last_.conditions()) {
          samples.push_back(
              {{{"condition", each.name()},
                {"member", each.member_id() == 0 ? "" : base::LogId(each.member_id())},
                {"name", each.member_id() == 0 ? "" : AsDetail(NameIn(last_, each.member_id()))},
                {"severity", absl::AsciiStrToLower(v1::Condition::Severity_Name(each.severity()))}},
               static_cast<double>(each.since())});
        }
        return samples;
      });
  registry.AddGaugeFamily("etcdd_failures_tolerated",
                          "How many voters may fail while writes go on.",
                          [alive = lifetime_.token(), this] {
                            if (!alive || !facts_.is_known()) return Samples();
                            return Samples{{{}, static_cast<double>(last_.failures_tolerated())}};
                          });
}

uint64_t Overview::BootstrapId() const {
  if (network_->peers == nullptr) return 0;
  const membership::BootstrapId id = network_->peers->IdentityFor(0).bootstrap;
  return id.known() ? id.value : 0;
}

uint64_t Overview::disk_stalls() const { return components_->disk->stalls(); }

void Overview::OnTick() {
  own_conditions_.OnTick();
  const absl::Duration now = server_->clock().Monotonic();
  if (now - sampled_at_ >= kSampleInterval) TakeSample(now);
  if (now < next_round_) return;
  next_round_ = absl::InfiniteDuration();
  own_conditions_.CheckSyncs();
  due_index_ = committed_index_;
  Collect({}, [this](const absl::Status&, v1::OverviewResponse overview) {
    facts_ = GatherFacts(overview, due_index_);
    last_ = std::move(overview);
    for (const v1::MemberOverview& member : last_.members()) {
      committed_index_ = std::max(committed_index_, member.vitals().commit_index());
    }
    next_round_ = server_->clock().Monotonic() + server_->options().timeouts().Question();
  });
}

void Overview::TakeSample(absl::Duration now) {
  const double seconds = absl::ToDoubleSeconds(now - std::exchange(sampled_at_, now));
  const uint64_t requests = host_.requests();
  const auto added = static_cast<double>(requests - std::exchange(sampled_requests_, requests));
  if (samples_.size() == kSamplesMax) samples_.pop_front();
  v1::Sample& sample = samples_.emplace_back();
  sample.set_time(absl::ToUnixSeconds(server_->clock().Wall()));
  sample.set_requests_per_second(static_cast<float>(added / seconds));
  sample.set_write_seconds(static_cast<float>(write_latency_.Take().value_or(0)));
  sample.set_size_bytes(static_cast<uint64_t>(server_->quota().used_bytes()));
  sync_seconds_ = sync_latency_.Take().value_or(0);
}

v1::Vitals Overview::Own(const v1::OverviewRequest& request) {
  v1::Vitals vitals;
  vitals.set_member_id(server_->identity().member_id);
  vitals.set_version(std::string(kEtcddVersion));
  vitals.set_commit_index(server_->committed_index());
  vitals.set_applied_index(server_->applied_index());
  vitals.set_applied_revision(server_->store().revision());
  AddCommittedEntries(&vitals);
  vitals.set_size_bytes(static_cast<uint64_t>(server_->quota().used_bytes()));
  vitals.set_quota_bytes(
      static_cast<uint64_t>(std::max<int64_t>(server_->quota().limit_bytes(), 0)));
  vitals.set_sync_seconds(static_cast<float>(sync_seconds_));
  vitals.set_disk_is_stalled(server_->serving().Has(Obstacle::kDiskStalled));
  vitals.set_cannot_serve(server_->serving().obstacle() != Obstacle::kNone);
  if (request.samples()) vitals.mutable_samples()->Add(samples_.begin(), samples_.end());
  vitals.set_time_ms(absl::ToUnixMillis(server_->clock().Wall()));
  if (request.check_backup()) host_.check_again();
  components_->leader_priority->AddVitals(&vitals);
  components_->standbys->AddVitals(&vitals);
  vitals.set_bootstrap_id(BootstrapId());
  if (network_->peers != nullptr) {
    vitals.set_peer_identity(membership::EncodePeerIdentity(network_->peers->IdentityFor(0)));
  }
  AddLinks(&vitals);
  if (host_.setup.has_value()) *vitals.mutable_setup() = *host_.setup;
  host_.add_vitals(&vitals);
  base::Conditions found;
  own_conditions_.Report(&found);
  if (!host_.compacts_by_itself) own_conditions_.ReportCompaction(&found);
  ReportAddress(&found);
  host_.report(&found);
  AddFaults(found, &vitals);
  for (const base::Condition& each : found) {
    const bool is_of_cluster = each.kind == base::ConditionKind::kQuotaExceeded ||
                               each.kind == base::ConditionKind::kNoCompaction;
    AddCondition(each.kind, is_of_cluster ? 0 : vitals.member_id(), each.detail,
                 vitals.mutable_conditions());
  }
  Date(vitals.mutable_conditions(), &own_onsets_);
  return vitals;
}

// A link works if this member can dial the other one, and raft's connections stand.
void Overview::AddLinks(v1::Vitals* vitals) const {
  for (const membership::Member& member : server_->cluster().members()) {
    if (member.id == vitals->member_id()) continue;
    v1::Link& link = *vitals->add_links();
    link.set_member_id(member.id);
    const std::optional<absl::Duration> active_since = network_->ActiveSince(member.id);
    const auto reach = reaches_.find(member.id);
    // A failure from before these connections says nothing any more.
    if (reach != reaches_.end() && reach->second.asked_at >= active_since) {
      link.set_error(reach->second.error);
    }
    if (!active_since && link.error().empty()) link.set_error("raft has no connection");
  }
}

const membership::Member* Overview::ListedElsewhere() const {
  const membership::Member* const self = server_->cluster().member(server_->identity().member_id);
  if (self == nullptr || !host_.setup.has_value() || server_->cluster().members().size() < 2) {
    return nullptr;
  }
  const auto& urls = host_.setup->peer_urls();
  return urls.empty() || self->HasAnyOf({urls.begin(), urls.end()}) ? nullptr : self;
}

void Overview::ReportAddress(base::Conditions* out) const {
  const membership::Member* const self = ListedElsewhere();
  if (self == nullptr || answers_at_listed_address_) return;
  out->push_back({base::ConditionKind::kAddressChanged,
                  absl::StrCat("the cluster lists it at ", absl::StrJoin(self->peer_urls, ","),
                               ", and its --initial-advertise-peer-urls are ",
                               absl::StrJoin(host_.setup->peer_urls(), ","))});
}

void Overview::AddCommittedEntries(v1::Vitals* vitals) const {
  const consensus::LogStorage& log = components_->raft->storage();
  const uint64_t last = std::min(server_->committed_index(), log.LastIndex());
  // The stable log may still hold entries that raft has replaced.
  const absl::StatusOr<uint64_t> term = log.Term(last);
  if (!term.ok() || term != components_->raft->node().EntryTerm(last)) return;
  for (const consensus::EntrySample& sample : log.SampleTerms(last, kSampledTermsMax)) {
    v1::CommittedEntry& entry = *vitals->add_committed_entries();
    entry.set_index(sample.index);
    entry.set_term(sample.term);
    entry.set_checksum(sample.checksum);
  }
}

void Overview::AddSetups(v1::OverviewResponse* overview) {
  std::map<uint64_t, v1::MemberSetup> earlier = std::exchange(setups_, {});
  for (v1::MemberOverview& member : *overview->mutable_members()) {
    if (member.vitals().has_setup()) {
      *member.mutable_setup() = member.vitals().setup();
    } else if (!member.is_reachable() && earlier.contains(member.id())) {
      *member.mutable_setup() = std::move(earlier[member.id()]);
      member.mutable_setup()->clear_peer_urls();  // it may be unreachable because they have changed
    }
    if (member.has_setup()) setups_[member.id()] = member.setup();
  }
}

void Overview::Date(ConditionList* conditions, Onsets* onsets) const {
  Onsets earlier = std::exchange(*onsets, {});
  const int64_t now = absl::ToUnixSeconds(server_->clock().Wall());
  for (v1::Condition& each : *conditions) {
    if (each.since() != 0) continue;
    const Onsets::key_type key(each.name(), each.member_id());
    each.set_since((*onsets)[key] = earlier.emplace(key, now).first->second);
  }
}

void Overview::Ask(const v1::OverviewRequest& request, Answered done) {
  if (questions_ < kOverviewQuestionsMax) return Collect(request, std::move(done));
  done(base::ApiError(base::ErrorId::kTooManyRequests), {});
}

void Overview::Collect(const v1::OverviewRequest& request, Answered done) {
  const auto question = std::make_shared<Question>();
  question->request = request;
  question->due_index = due_index_;
  question->done = std::move(done);
  for (const membership::Member& member : server_->cluster().members()) {
    v1::MemberOverview* const listed = question->response.add_members();
    listed->set_id(member.id);
    listed->set_name(member.name);
    listed->set_is_learner(member.is_learner);
    for (const std::string& url : member.peer_urls) listed->add_peer_urls(url);
    if (server_->is_learner()) {
      for (const std::string& url : member.client_urls) listed->add_client_urls(url);
    }
    if (member.id != server_->identity().member_id && network_->peers != nullptr) {
      AskPeer(listed, question);
    }
  }
  const membership::Member* const self = ListedElsewhere();
  if (self != nullptr && network_->peers != nullptr) AskOwnAddress(*self, question);
  if (question->awaited == 0) return Answer(*question);
  ++questions_;
}

void Overview::AskPeer(v1::MemberOverview* listed, const std::shared_ptr<Question>& question) {
  ++question->awaited;
  PeerRequest asked;
  asked.path = kVitalsPath;
  asked.body = question->request.SerializeAsString();
  asked.headers = {{"X-Etcd-Cluster-ID", base::LogId(server_->identity().cluster_id)}};
  auto take = [this, question, listed,
               asked_at = server_->clock().Monotonic()](const absl::StatusOr<PeerReply>& reply) {
    v1::Vitals vitals;
    if (reply.ok() && reply->status == 200 && proto::Parse(reply->body, &vitals) &&
        vitals.member_id() == listed->id()) {
      // It has read its clock at some moment since the question left.
      const absl::Time now = server_->clock().Wall();
      const absl::Time theirs = absl::FromUnixMillis(vitals.time_ms());
      const absl::Duration took = server_->clock().Monotonic() - asked_at;
      const absl::Duration offset = theirs - std::clamp(theirs, now - took, now);
      if (vitals.time_ms() != 0)
        listed->set_clock_seconds(static_cast<float>(absl::ToDoubleSeconds(offset)));
      *listed->mutable_vitals() = std::move(vitals);
    }
    // Other programs do not know the path. Raft's connection shows that it is the member.
    const bool is_other_program =
        reply.ok() && reply->status == 404 && network_->ActiveSince(listed->id()).has_value();
    listed->set_is_reachable(listed->has_vitals() || is_other_program);
    if (!listed->is_reachable()) listed->set_error(AsDetail(FailureOf(reply)));
    Reach& reach = reaches_[listed->id()];
    if (asked_at >= reach.asked_at) reach = {asked_at, listed->error()};
    CountReply(*question);
  };
  network_->peers->AskMember(*server_->cluster().member(listed->id()), std::move(asked),
                             server_->options().timeouts().Question(),
                             lifetime_.Guard(std::move(take)));
}

// The flag may only be outdated, or have another name of the same address.
void Overview::AskOwnAddress(const membership::Member& self,
                             const std::shared_ptr<Question>& question) {
  ++question->awaited;
  PeerRequest asked{"GET", kIdentityPath, {}, {}, {}};
  asked.headers = {{"X-Etcd-Cluster-ID", base::LogId(server_->identity().cluster_id)}};
  network_->peers->AskMember(
      self, std::move(asked), server_->options().timeouts().Question(),
      lifetime_.Guard([this, question](const absl::StatusOr<PeerReply>& reply) {
        answers_at_listed_address_ = reply.ok() && reply->status == 200;
        CountReply(*question);
      }));
}

void Overview::CountReply(Question& question) {
  if (--question.awaited > 0) return;
  --questions_;
  Answer(question);
}

void Overview::Answer(Question& question) {
  v1::OverviewResponse& response = question.response;
  for (v1::MemberOverview& listed : *response.mutable_members()) {
    if (listed.id() != server_->identity().member_id) continue;
    listed.set_is_reachable(true);
    *listed.mutable_vitals() = Own(question.request);
  }
  response.set_leader(server_->leader());
  response.set_time(absl::ToUnixSeconds(server_->clock().Wall()));
  for (const apply::Alarm& alarm : server_->alarms().List(apply::kAlarmNone)) {
    etcdserverpb::AlarmMember* const listed = response.add_alarms();
    listed->set_memberid(alarm.member_id);
    listed->set_alarm(static_cast<etcdserverpb::AlarmType>(alarm.type));
  }
  AddSetups(&response);
  Diagnose(question.due_index, &response);
  Date(response.mutable_conditions(), &cluster_onsets_);
  question.done(absl::OkStatus(), std::move(response));
}

}  // namespace etcdd::server
