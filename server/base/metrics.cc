#include "server/base/metrics.h"

#include <algorithm>
#include <cmath>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "server/base/check.h"
#include "server/base/text/percent.h"

namespace etcdd::base {
namespace {

// [a-zA-Z_:][a-zA-Z0-9_:]*, Prometheus data model; labels have no colon.
bool IsName(std::string_view name, bool label) {
  return !name.empty() && !(name.front() >= '0' && name.front() <= '9') &&
         IsMadeOf(name, label ? "_" : "_:");
}

// The digits must not change: a bucket's bound is a label, and another text is another series.
std::string NumberText(double value) {
  if (std::isinf(value)) return value < 0 ? "-Inf" : "+Inf";
  return std::isnan(value) ? "NaN" : absl::StrFormat("%.16g", value);
}

std::string Line(const std::string& name, const Metrics::Labels& labels, double number) {
  std::string text = name;
  for (const auto& [label, value] : labels) {
    absl::StrAppend(&text, text.size() == name.size() ? "{" : ",", label, "=\"",
                    absl::StrReplaceAll(value, {{"\\", "\\\\"}, {"\"", "\\\""}, {"\n", "\\n"}}),
                    "\"");
  }
  return absl::StrCat(text, labels.empty() ? " " : "} ", NumberText(number), "\n");
}

std::string SampleLines(const std::string& name, const Metrics::ReadSamples& read) {
  std::string text;
  for (const auto& [labels, value] : read()) text += Line(name, labels, value);
  return text;
}

std::string HistogramLines(const std::string& name, const Metrics::Labels& labels,
                           const Histogram& histogram) {
  const std::vector<double>& bounds = histogram.bounds();
  Metrics::Labels with_bound = labels;
  with_bound.emplace_back("le", "");
  std::string buckets;
  double count = 0;
  for (size_t i = 0; i <= bounds.size(); ++i) {
    count += static_cast<double>(histogram.count(i));
    with_bound.back().second = i < bounds.size() ? NumberText(bounds[i]) : "+Inf";
    buckets += Line(name + "_bucket", with_bound, count);
  }
  return Line(name + "_count", labels, count) + Line(name + "_sum", labels, histogram.sum()) +
         buckets;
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

void Metrics::Remove(Labels labels) {
  std::sort(labels.begin(), labels.end());
  absl::MutexLock lock(&mutex_);
  for (const auto& [name, family] : families_) family->metrics.erase(labels);
}

std::string Metrics::TextPage() const {
  // Each function gives its lines once the lock is released. The text beside it follows them.
  std::vector<std::pair<std::function<std::string()>, std::string>> pieces(1);
  {
    absl::MutexLock lock(&mutex_);
    for (const auto& [name, family] : families_) {
      const bool is_counter = family->type == Type::kCounter;
      const char* const other_type = family->type == Type::kGauge ? "gauge" : "histogram";
      absl::StrAppend(&pieces.back().second, "# HELP ", name, " ", family->help, "\n# TYPE ", name,
                      " ", is_counter ? "counter" : other_type, "\n");
      if (family->read) pieces.emplace_back(std::bind_front(SampleLines, name, family->read), "");
      for (const auto& [labels, metric] : family->metrics) {
        if (metric->histogram != nullptr) {
          pieces.back().second += HistogramLines(name, labels, *metric->histogram);
        } else if (const auto& read = metric->read) {
          pieces.emplace_back([n = name, l = labels, read] { return Line(n, l, read()); }, "");
        } else {
          const auto count = static_cast<double>(metric->counter.value());
          pieces.back().second += Line(name, labels, is_counter ? count : metric->gauge.value());
        }
      }
    }
  }
  std::string page;
  for (const auto& [read, text] : pieces) absl::StrAppend(&page, read ? read() : "", text);
  return page;
}

}  // namespace etcdd::base
