#pragma once

// Produces the cluster's health report on a running member. It asks the other members for their
// status (vitals), and passes the answers to diagnosis.h. It does so on request, and in a regular
// round every two election timeouts, which feeds the metrics and shows which peers it reaches. It
// also keeps an hour of samples of this member's counters, at no cost to requests.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "proto/overview.pb.h"
#include "server/base/lifetime.h"
#include "server/health/diagnosis.h"
#include "server/health/facts.h"
#include "server/member/network.h"
#include "server/member/status/own_conditions.h"
#include "server/member/status/recent_quantile.h"

namespace etcdd::server {

// The HTTP path at which peers ask for vitals. The request's body is an OverviewRequest, and the
// reply's body is Vitals.
inline constexpr std::string_view kVitalsPath = "/etcdd/vitals";
inline constexpr absl::Duration kSampleInterval = absl::Seconds(10);
inline constexpr size_t kSamplesMax = 360;
// How many reports may wait for other members at once. Beyond that, Ask fails.
inline constexpr size_t kOverviewQuestionsMax = 32;

class Overview {
 public:
  // What the process adds to the report, because the server does not know it.
  struct Host {
    std::function<uint64_t()> requests = [] { return 0; };  // since its start
    std::function<void(v1::Vitals*)> add_vitals = [](v1::Vitals*) {};
    std::function<void(base::Conditions*)> report = [](base::Conditions*) {};
    bool compacts_by_itself = false;
    std::function<void()> check_again = [] {};
    std::optional<v1::MemberSetup> setup = std::nullopt;
  };
  using Answered = absl::AnyInvocable<void(absl::Status, v1::OverviewResponse)>;

  // Both outlive this object.
  Overview(const LocalMember* server, const Components* own);
  void SetHost(Host host) { host_ = std::move(host); }

  // Takes a sample, and asks the others, when that is due.
  void OnTick();
  // Returns this member's vitals.
  v1::Vitals Own(const v1::OverviewRequest& request);
  // Asks all members, and calls `done` with the report when each has answered or timed out. The
  // response header is not set.
  void Ask(const v1::OverviewRequest& request, Answered done);
  // The facts of the last regular round. The reference stays valid, and follows later rounds.
  const ClusterFacts& facts() const { return facts_; }
  // The report of that round. It is for people and metrics; decide by facts().
  const v1::OverviewResponse& last() const { return last_; }
  // How often this member's disk has stalled since its start.
  uint64_t disk_stalls() const;

 private:
  struct Question;
  // The outcome of the last question to a member.
  struct Reach {
    absl::Duration asked_at = -absl::InfiniteDuration();
    std::string error;
  };
  // Since when each condition has held, by name and member.
  using Onsets = std::map<std::pair<std::string, uint64_t>, int64_t>;

  void TakeSample(absl::Duration now);
  void AddMetrics();
  // 0: not known.
  uint64_t BootstrapId() const;
  void Collect(const v1::OverviewRequest& request, Answered done);
  void AskPeer(v1::MemberOverview* listed, const std::shared_ptr<Question>& question);
  void AskOwnAddress(const membership::Member& self, const std::shared_ptr<Question>& question);
  void CountReply(Question& question);
  void Answer(Question& question);
  // Returns this member's entry if the cluster has others, and lists none of the peer URLs in this
  // member's settings. Otherwise null.
  const membership::Member* ListedElsewhere() const;
  void ReportAddress(base::Conditions* out) const;
  void AddLinks(v1::Vitals* vitals) const;
  void AddCommittedEntries(v1::Vitals* vitals) const;
  // Gives each member the setup that it has told last.
  void AddSetups(v1::OverviewResponse* overview);
  // Sets `since` on the conditions that lack it. `onsets` remembers those times between calls.
  void Date(ConditionList* conditions, Onsets* onsets) const;

  const LocalMember* const server_;
  const Components* const components_;
  const Network* const network_;
  Host host_;
  OwnConditions own_conditions_;
  Onsets own_onsets_;
  Onsets cluster_onsets_;
  std::map<uint64_t, Reach> reaches_;
  std::map<uint64_t, v1::MemberSetup> setups_;
  bool answers_at_listed_address_ = false;
  ClusterFacts facts_;
  v1::OverviewResponse last_;
  absl::Duration next_round_;     // infinite while one is under way
  uint64_t committed_index_ = 0;  // the highest of any member in the last round
  uint64_t due_index_ = 0;        // the same of the round before
  RecentQuantile write_latency_;
  RecentQuantile sync_latency_;
  double sync_seconds_ = 0;
  absl::Duration sampled_at_;
  uint64_t sampled_requests_ = 0;
  std::deque<v1::Sample> samples_;
  size_t questions_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
