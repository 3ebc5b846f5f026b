#include "cmd/etcdd-bench/kubernetes/timeline.h"

#include <algorithm>
#include <string>

#include "cmd/etcdd-bench/client.h"

namespace etcdd::bench::kubernetes {
namespace {

constexpr Timeline::Work kAllWork[] = {Timeline::kWrite, Timeline::kEvent, Timeline::kPage};
constexpr const char* kWorkNames[] = {"write", "event", "page"};
constexpr uint64_t kLatencyLimits_ns[] = {100'000'000, 250'000'000, UINT64_MAX};
// Some work is always under way at the end.
constexpr double kReachedShareMin = 0.99;

double InSeconds(uint64_t ns) { return static_cast<double>(ns) / 1e9; }
double Milliseconds(uint64_t ns) { return static_cast<double>(ns) / 1e6; }

}  // namespace

Timeline::Timeline(const Plan& plan)
    : end_ns_(Nanoseconds(plan.seconds)),
      slow_ns_(uint64_t{plan.slow_ms} * 1'000'000),
      kill_ns_(plan.kill_at_s.has_value() ? Nanoseconds(*plan.kill_at_s) : UINT64_MAX),
      failover_end_ns_(plan.kill_at_s.has_value() ? kill_ns_ + Nanoseconds(plan.failover_s) : 0) {
  seconds_.reserve(static_cast<size_t>(plan.seconds + plan.give_up_s) + 2);
}

Timeline::Second& Timeline::SecondAt(uint64_t time_ns) {
  const size_t second = time_ns / kSecond;
  if (second >= seconds_.size()) seconds_.resize(second + 1);
  return seconds_[second];
}

void Timeline::Record(Work work, uint64_t planned_ns, uint64_t done_ns) {
  const uint64_t latency_ns = done_ns - planned_ns;
  ++SecondAt(done_ns).done[work];
  Second& second = SecondAt(planned_ns);
  second.latency[work].Record(latency_ns);
  if (done_ns <= end_ns_) ++totals_[work].reached;
  if (done_ns < kill_ns_ || planned_ns >= failover_end_ns_) {
    totals_[work].latency.Record(latency_ns);
    if (latency_ns > kLatencyLimits_ns[work]) ++totals_[work].late;
    if (work == kWrite && latency_ns > slow_ns_) {
      ++second.slow_writes;
      second.slowest = std::max(second.slowest, {latency_ns, planned_ns});
    }
  } else if (latency_ns > kLatencyLimits_ns[work]) {
    recovery_ns_ = std::max(recovery_ns_, done_ns - kill_ns_);
  }
  if (work != kWrite) return;
  if (done_ns >= kill_ns_ && last_write_ns_ < failover_end_ns_) {
    pause_ns_ = std::max(pause_ns_, done_ns - last_write_ns_);
  }
  last_write_ns_ = done_ns;
}

std::vector<Report> Timeline::Seconds() const {
  std::vector<Report> reports(seconds_.size());
  for (size_t i = 0; i < seconds_.size(); ++i) {
    reports[i].Add("second", static_cast<double>(i));
    for (const Work work : kAllWork) {
      const std::string name = kWorkNames[work];
      const Histogram& latency = seconds_[i].latency[work];
      reports[i].Add(name + "s", static_cast<double>(seconds_[i].done[work]));
      if (latency.count() > 0) {
        reports[i].Add(name + "_p99_ms", Milliseconds(latency.Percentile(99)));
      }
    }
    if (seconds_[i].slow_writes == 0) continue;
    reports[i].Add("slow_writes", static_cast<double>(seconds_[i].slow_writes));
    reports[i].Add("slowest_write_ms", Milliseconds(seconds_[i].slowest.first));
    reports[i].Add("slowest_write_at_s", InSeconds(seconds_[i].slowest.second));
  }
  return reports;
}

bool Timeline::Lost() const {
  return std::any_of(totals_.begin(), totals_.end(),
                     [](const Total& total) { return total.late * 100 > total.offered; });
}

bool Timeline::Held() const {
  return std::all_of(std::begin(kAllWork), std::end(kAllWork), [this](Work work) {
    const Total& total = totals_[work];
    // Pages are few, and each API server may have one under way.
    const uint64_t reached = total.reached + (work == kPage ? kApiServers : 0);
    return static_cast<double>(reached) >= kReachedShareMin * static_cast<double>(total.offered) &&
           total.latency.count() > 0 && total.latency.Percentile(99) <= kLatencyLimits_ns[work];
  });
}

void Timeline::AppendTo(Report* report) const {
  for (const Work work : kAllWork) {
    const std::string name = kWorkNames[work];
    const Total& total = totals_[work];
    report->Add(name + "s_offered_per_s", static_cast<double>(total.offered) / InSeconds(end_ns_));
    report->Add(name + "s_reached_per_s", static_cast<double>(total.reached) / InSeconds(end_ns_));
    report->Add(name + "_p50_ms", Milliseconds(total.latency.Percentile(50)));
    report->Add(name + "_p99_ms", Milliseconds(total.latency.Percentile(99)));
    report->Add(name + "_max_ms", Milliseconds(total.latency.max()));
  }
  report->Add("failover_pause_s", InSeconds(pause_ns_));
  report->Add("failover_recovery_s", InSeconds(recovery_ns_));
}

}  // namespace etcdd::bench::kubernetes
