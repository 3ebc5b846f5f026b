#include "server/base/metrics.h"

#include <prometheus/metric_family.h>
#include <prometheus/text_serializer.h>

#include <algorithm>
#include <tuple>

#include "server/base/check.h"
#include "server/base/text/percent.h"

namespace etcdd::base {
namespace {

// [a-zA-Z_:][a-zA-Z0-9_:]*, Prometheus data model; labels have no colon.
bool IsName(std::string_view name, bool label) {
  return !name.empty() && !(name.front() >= '0' && name.front() <= '9') &&
         IsMadeOf(name, label ? "_" : "_:");
}

}  // namespace

// One line of a family (or the lines of one histogram): exactly one of the members is in use.
struct Metrics::Metric {
  Counter counter;
  Gauge gauge;
  std::unique_ptr<Histogram> histogram;
  std::function<double()> read;
};

struct Metrics::Family {
  Type type;
  std::string help;
  // unique_ptr: handles must stay where they are.
  std::map<Labels, std::unique_ptr<Metric>> metrics;
  ReadSamples read = nullptr;  // in place of them
};

Histogram::Histogram(std::vector<double> bounds)
    : bounds_(std::move(bounds)),
      counts_(std::make_unique<std::atomic<uint64_t>[]>(bounds_.size() + 1)) {
  ETCDD_CHECK(std::is_sorted(bounds_.begin(), bounds_.end(), std::less_equal<>()));
}

void Histogram::Observe(double value) {
  const auto bound = std::lower_bound(bounds_.begin(), bounds_.end(), value);
  counts_[static_cast<size_t>(bound - bounds_.begin())].fetch_add(1, std::memory_order_relaxed);
  sum_.fetch_add(value, std::memory_order_relaxed);
}

std::vector<double> ExponentialBuckets(double start, double factor, size_t count) {
  ETCDD_CHECK(start > 0 && factor > 1 && count > 0);
  std::vector<double> bounds;
  for (size_t i = 0; i < count; ++i, start *= factor) bounds.push_back(start);
  return bounds;
}

Metrics::Metrics() = default;
Metrics::~Metrics() = default;

Counter& Metrics::AddCounter(std::string_view name, std::string_view help, const Labels& labels) {
  absl::MutexLock lock(&mutex_);
  return FindOrAdd(Type::kCounter, name, help, labels).counter;
}

Gauge& Metrics::AddGauge(std::string_view name, std::string_view help, const Labels& labels) {
  absl::MutexLock lock(&mutex_);
  return FindOrAdd(Type::kGauge, name, help, labels).gauge;
}

Histogram& Metrics::AddHistogram(std::string_view name, std::string_view help,
                                 std::vector<double> bounds, const Labels& labels) {
  absl::MutexLock lock(&mutex_);
  Metric& metric = FindOrAdd(Type::kHistogram, name, help, labels);
  if (metric.histogram == nullptr) {
    metric.histogram = std::make_unique<Histogram>(std::move(bounds));
  } else {
    ETCDD_CHECK(metric.histogram->bounds() == bounds);
  }
  return *metric.histogram;
}

void Metrics::AddGaugeFunction(std::string_view name, std::string_view help, const Labels& labels,
                               std::function<double()> read) {
  absl::MutexLock lock(&mutex_);
  FindOrAdd(Type::kGauge, name, help, labels).read = std::move(read);
}

void Metrics::AddCounterFunction(std::string_view name, std::string_view help,
                                 const Labels& labels, std::function<double()> read) {
  absl::MutexLock lock(&mutex_);
  FindOrAdd(Type::kCounter, name, help, labels).read = std::move(read);
}

void Metrics::AddGaugeFamily(std::string_view name, std::string_view help, ReadSamples read) {
  AddFamily(Type::kGauge, name, help, std::move(read));
}

void Metrics::AddCounterFamily(std::string_view name, std::string_view help, ReadSamples read) {
  AddFamily(Type::kCounter, name, help, std::move(read));
}

void Metrics::AddFamily(Type type, std::string_view name, std::string_view help, ReadSamples read) {
  ETCDD_CHECK(IsName(name, /*label=*/false) && !help.empty());
  absl::MutexLock lock(&mutex_);
  auto& family = families_[std::string(name)];
  ETCDD_CHECK_MSG(family == nullptr || family->metrics.empty(), name);
  family = std::make_unique<Family>(Family{type, std::string(help), {}, std::move(read)});
}

Metrics::Metric& Metrics::FindOrAdd(Type type, std::string_view name, std::string_view help,
                                    Labels labels) {
  std::sort(labels.begin(), labels.end());
  auto& family = families_[std::string(name)];
  if (family == nullptr) {
    ETCDD_CHECK(IsName(name, /*label=*/false));
    ETCDD_CHECK(!help.empty());
    for (const auto& [label, value] : labels) ETCDD_CHECK(IsName(label, /*label=*/true));
    family = std::make_unique<Family>(Family{type, std::string(help), {}});
  }
  ETCDD_CHECK_MSG(family->type == type, name);
  ETCDD_CHECK_MSG(family->help == help, name);
  auto& metric = family->metrics[labels];
  if (metric == nullptr) {
    const Labels& first = family->metrics.begin()->first;
    ETCDD_CHECK(first.size() == labels.size());
    for (size_t i = 0; i < labels.size(); ++i) ETCDD_CHECK(first[i].first == labels[i].first);
    metric = std::make_unique<Metric>();
  }
  return *metric;
}

std::string Metrics::TextPage() const {
  std::vector<prometheus::MetricFamily> page;
  // Where to put what a function says, once the lock is given back.
  std::vector<std::tuple<size_t, size_t, std::function<double()>>> questions;
  std::vector<std::pair<size_t, ReadSamples>> family_questions;
  {
    absl::MutexLock lock(&mutex_);
    for (const auto& [name, family] : families_) {
      prometheus::MetricFamily& out = page.emplace_back();
      out.name = name;
      out.help = family->help;
      out.type = family->type == Type::kCounter ? prometheus::MetricType::Counter
                 : family->type == Type::kGauge ? prometheus::MetricType::Gauge
                                                : prometheus::MetricType::Histogram;
      if (family->read != nullptr) family_questions.emplace_back(page.size() - 1, family->read);
      for (const auto& [labels, metric] : family->metrics) {
        if (metric->read != nullptr) {
          questions.emplace_back(page.size() - 1, out.metric.size(), metric->read);
        }
        prometheus::ClientMetric& line = out.metric.emplace_back();
        for (const auto& [label, value] : labels) line.label.push_back({label, value});
        line.counter.value = static_cast<double>(metric->counter.value());
        line.gauge.value = metric->gauge.value();
        if (metric->histogram == nullptr) continue;
        uint64_t cumulative = 0;
        for (size_t i = 0; i < metric->histogram->bounds().size(); ++i) {
          cumulative += metric->histogram->count(i);
          line.histogram.bucket.push_back({cumulative, metric->histogram->bounds()[i]});
        }
        // The serializer adds the +Inf bucket, which holds them all.
        line.histogram.sample_count =
            cumulative + metric->histogram->count(metric->histogram->bounds().size());
        line.histogram.sample_sum = metric->histogram->sum();
      }
    }
  }
  for (const auto& [family, metric, read] : questions) {
    prometheus::ClientMetric& line = page[family].metric[metric];
    line.counter.value = line.gauge.value = read();
  }
  for (const auto& [family, read] : family_questions) {
    for (const Sample& sample : read()) {
      prometheus::ClientMetric& line = page[family].metric.emplace_back();
      for (const auto& [label, value] : sample.labels) line.label.push_back({label, value});
      line.counter.value = sample.value;
      line.gauge.value = sample.value;
    }
  }
  return prometheus::TextSerializer().Serialize(page);
}

}  // namespace etcdd::base
