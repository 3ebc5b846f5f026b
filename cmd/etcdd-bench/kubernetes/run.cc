#include "cmd/etcdd-bench/kubernetes/run.h"

#include <algorithm>
#include <cstdio>
#include <deque>
#include <functional>
#include <string>

#include "absl/strings/str_cat.h"
#include "cmd/etcdd-bench/kubernetes/api_server.h"
#include "cmd/etcdd-bench/kubernetes/compactor.h"
#include "cmd/etcdd-bench/kubernetes/loader.h"
#include "server/base/status_macros.h"

namespace etcdd::bench::kubernetes {
namespace {

// Looking for the oldest open work reads all of it.
constexpr uint64_t kLagCheckInterval_ns = kSecond / 4;

double SecondsSince(uint64_t time_ns) {
  return static_cast<double>(MonotonicNow() - time_ns) / 1e9;
}

void Print(const Report& report) {
  std::fputs(report.ToJson().c_str(), stdout);
  std::fflush(stdout);
}

class Cluster {
 public:
  Cluster(Network* network, const Plan& plan)
      : network_(network), plan_(plan), timeline_(plan), compactor_(network, plan) {
    for (const Kind kind : kKinds) {
      const Resource& resource = resources_.emplace_back(kind, plan);
      checkers_.emplace_back(&resource, &store_revision_);
      timeline_.Offer(Timeline::kWrite, resource.writes());
      timeline_.Offer(Timeline::kEvent, resource.writes() * kApiServers);
    }
    for (size_t number = 0; number < kApiServers; ++number) {
      servers_.emplace_back(number, plan,
                            ApiServer::Parts{network, &checkers_, &timeline_, &compactor_});
    }
  }

  absl::Status LoadObjects() {
    const uint64_t began_ns = MonotonicNow();
    ETCDD_RETURN_IF_ERROR(Load(network_, plan_, &checkers_));
    double objects = 0;
    double bytes = 0;
    for (const Resource& resource : resources_) {
      objects += resource.loaded_objects();
      bytes += static_cast<double>(resource.loaded_objects()) * resource.value_bytes();
    }
    Report report;
    report.Add("objects", objects);
    report.Add("object_bytes", bytes);
    report.Add("load_s", SecondsSince(began_ns));
    Print(report);
    return absl::OkStatus();
  }

  absl::Status StartWatches() {
    const uint64_t began_ns = MonotonicNow();
    network_->RunTick();  // limits count from the loop's time, which stands still between turns
    while (!std::all_of(servers_.begin(), servers_.end(), std::mem_fn(&ApiServer::IsWatching))) {
      ETCDD_RETURN_IF_ERROR(network_->failure);
      if (SecondsSince(began_ns) > plan_.give_up_s) {
        return absl::DeadlineExceededError(
            absl::StrCat("the watches do not start: ", network_->last_refusal.message()));
      }
      Tick();
    }
    return absl::OkStatus();
  }

  Report Measure() {
    const uint64_t began_ns = MonotonicNow();
    const double cpu_before_s = OwnCpuSeconds();
    network_->repeated_requests = 0;
    Report beginning;
    beginning.Add("began_monotonic_s", static_cast<double>(began_ns) / 1e9);
    Print(beginning);
    const absl::Status outcome = RunPlan(began_ns);
    Report report = Summary(outcome);
    report.Add("ran_s", SecondsSince(began_ns));
    report.Add("client_cores", (OwnCpuSeconds() - cpu_before_s) / SecondsSince(began_ns));
    for (const Report& second : timeline_.Seconds()) Print(second);
    return report;
  }

 private:
  void Tick() {
    const uint64_t now_ns = MonotonicNow();
    for (ApiServer& server : servers_) server.Tick(now_ns);
    compactor_.Tick(now_ns);
    network_->RunTick();
  }

  uint64_t OldestOpenTime() const {
    uint64_t oldest_ns = compactor_.OldestOpenTime();
    for (const HistoryChecker& checker : checkers_)
      oldest_ns = std::min(oldest_ns, checker.OldestOpenTime());
    for (const ApiServer& server : servers_) {
      oldest_ns = std::min(oldest_ns, server.OldestOpenTime());
    }
    return oldest_ns;
  }

  // Until all planned work has its answers and events.
  absl::Status RunPlan(uint64_t began_ns) {
    for (ApiServer& server : servers_) server.Begin(began_ns);
    compactor_.Begin(began_ns);
    for (uint64_t check_ns = 0; network_->failure.ok(); Tick()) {
      const uint64_t run_ns = MonotonicNow() - began_ns;
      if (run_ns < check_ns) continue;
      check_ns = run_ns + kLagCheckInterval_ns;
      const uint64_t oldest_ns = OldestOpenTime();
      if (oldest_ns == UINT64_MAX) break;
      if (plan_.end_when_lost && timeline_.Lost()) return absl::AbortedError("too slow");
      if (run_ns > oldest_ns + Nanoseconds(plan_.give_up_s)) {
        return absl::DeadlineExceededError(
            absl::StrCat("a reply or an event is more than ", plan_.give_up_s, " s late"));
      }
    }
    return network_->failure;
  }

  Report Summary(const absl::Status& outcome) const {
    Report report;
    if (!outcome.ok()) report.AddText("ended_early", std::string(outcome.message()));
    if (!network_->last_refusal.ok()) {
      report.AddText("last_refusal", network_->last_refusal.ToString());
    }
    report.Add("nodes", plan_.nodes);
    report.Add("seconds", plan_.seconds);
    report.Add("held", outcome.ok() && timeline_.Held() ? 1 : 0);
    report.Add("errors", absl::IsDataLoss(outcome) ? 1 : 0);
    timeline_.AppendTo(&report);
    uint64_t lists = 0;
    for (const ApiServer& server : servers_) lists += server.finished_lists();
    report.Add("lists", static_cast<double>(lists));
    report.Add("compactions", static_cast<double>(compactor_.compactions()));
    report.Add("repeated_requests", static_cast<double>(network_->repeated_requests));
    report.Add("revision", static_cast<double>(store_revision_));
    return report;
  }

  Network* const network_;
  const Plan& plan_;
  int64_t store_revision_ = 0;
  std::deque<Resource> resources_;  // in the order of Kind
  std::deque<HistoryChecker> checkers_;
  Timeline timeline_;
  Compactor compactor_;
  std::deque<ApiServer> servers_;
};

}  // namespace

absl::StatusOr<Report> Run(const Options& options, const Plan& plan) {
  Network network;
  for (const std::string& endpoint : plan.endpoints) {
    ETCDD_RETURN_IF_ERROR(network.AddMember(endpoint, options));
  }
  Cluster cluster(&network, plan);
  ETCDD_RETURN_IF_ERROR(cluster.LoadObjects());
  if (plan.wait && std::getchar() == EOF) return absl::CancelledError("standard input has ended");
  ETCDD_RETURN_IF_ERROR(cluster.StartWatches());
  return cluster.Measure();
}

}  // namespace etcdd::bench::kubernetes
