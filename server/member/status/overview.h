#pragma once

// The health of the cluster for the console. Each member samples its own counters for an hour, at
// no cost to requests. The one that is asked collects the vitals of the others.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/time/time.h"
#include "proto/overview.pb.h"
#include "server/base/lifetime.h"
#include "server/member/network.h"
#include "server/member/request_waiter.h"
#include "server/member/status/recent_quantile.h"

namespace etcdd::server {

class LocalMember;

// On the peer URLs. The body of the request is an OverviewRequest, that of the reply Vitals.
inline constexpr std::string_view kVitalsPath = "/etcdd/vitals";
inline constexpr absl::Duration kSampleInterval = absl::Seconds(10);
inline constexpr size_t kSamplesMax = 360;
// That wait for other members at once.
inline constexpr size_t kOverviewQuestionsMax = 32;

class Overview {
 public:
  // What only the process knows.
  struct Host {
    std::function<uint64_t()> requests = [] { return 0; };  // since its start
    std::function<void(v1::Vitals*)> add_vitals = [](v1::Vitals*) {};
  };

  // Both outlive this object.
  Overview(const LocalMember* server, const Network* network);
  void SetHost(Host host) { host_ = std::move(host); }

  // Takes a sample when one is due.
  void OnTick();
  v1::Vitals Own(const v1::OverviewRequest& request) const;
  // Answers with an OverviewResponse, when each member has answered or had its time.
  void Ask(const v1::OverviewRequest& request, Done done);

 private:
  struct Question;

  void AskPeer(const v1::OverviewRequest& request, v1::MemberOverview* listed,
               const std::shared_ptr<Question>& question);
  void Answer(Question& question) const;

  const LocalMember* const server_;
  const Network* const network_;
  Host host_;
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
