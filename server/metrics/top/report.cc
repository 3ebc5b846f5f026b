#include "server/metrics/top/report.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <vector>

#include "server/metrics/top/names.h"

namespace etcdd::top {
namespace {

// Standard deviations in the error of a sampled amount.
constexpr double kDeviations = 3;

uint64_t Whole(double number) { return static_cast<uint64_t>(std::round(std::min(number, 1e18))); }

v1::TopRow RowOf(Table table, const std::string& name, const Sketch::Entry& entry) {
  v1::TopRow row;
  if (table == kCallers || table == kConnections) {
    *row.mutable_caller() = CallerOfName(name);
  } else {
    SetKeyOfName(name, &row);
  }
  Amount error{};
  for (size_t m = 0; m < kMeasures; ++m) {
    error[m] = std::ceil(entry.missed[m] + kDeviations * std::sqrt(entry.variance[m]));
  }
  *row.mutable_amount() = Rounded(entry.count);
  *row.mutable_error() = Rounded(error);
  return row;
}

v1::TopTable TableOf(const Summary& summary, Table table, size_t order, size_t rows) {
  const Sketch& sketch = summary.tables[table];
  std::vector<const Sketch::Entries::value_type*> sorted;
  sorted.reserve(sketch.entries().size());
  for (const auto& named : sketch.entries()) sorted.push_back(&named);
  std::sort(sorted.begin(), sorted.end(), [order](const auto* a, const auto* b) {
    const double of_a = a->second.count[order];
    const double of_b = b->second.count[order];
    return of_a != of_b ? of_a > of_b : a->first < b->first;
  });
  v1::TopTable made;
  Amount unlisted = sketch.floor();
  for (size_t i = 0; i < sorted.size(); ++i) {
    const auto& [name, entry] = *sorted[i];
    if (i < rows) {
      *made.add_rows() = RowOf(table, name, entry);
      continue;
    }
    for (size_t m = 0; m < kMeasures; ++m) {
      unlisted[m] = std::max(unlisted[m], entry.count[m] + entry.missed[m]);
    }
  }
  *made.mutable_unlisted_max() = Rounded(unlisted);
  return made;
}

}  // namespace

v1::TopAmount Rounded(const Amount& amount) {
  v1::TopAmount rounded;
  rounded.set_requests(Whole(amount[kRequests]));
  rounded.set_bytes(Whole(amount[kBytes]));
  rounded.set_microseconds(Whole(amount[kMicroseconds]));
  return rounded;
}

void Report(const Summary& summary, const v1::TopRequest& request, v1::TopResponse* response) {
  static_assert(size_t{v1::TopRequest::BYTES} == kBytes &&
                size_t{v1::TopRequest::TIME} == kMicroseconds);
  const auto order = static_cast<size_t>(request.order());
  const size_t rows = request.limit() == 0 ? kDefaultRows : request.limit();
  response->set_seconds(summary.seconds);
  *response->mutable_total() = Rounded(summary.total);
  response->set_is_sampled(summary.is_sampled);
  *response->mutable_callers() = TableOf(summary, kCallers, order, rows);
  *response->mutable_connections() = TableOf(summary, kConnections, order, rows);
  *response->mutable_prefixes() = TableOf(summary, kPrefixes, order, rows);
  *response->mutable_groups() = TableOf(summary, kGroups, order, rows);
  *response->mutable_keys() = TableOf(summary, kKeys, order, rows);
  for (size_t i = 0; i < std::min(rows, summary.watchers.size()); ++i) {
    *response->add_watchers() = summary.watchers[i];
  }
  std::vector<v1::TopHolder> holders = summary.holders;
  std::ranges::stable_sort(holders, std::greater(), [](const v1::TopHolder& holder) {
    return holder.bytes() + holder.user_bytes();
  });
  holders.resize(std::min(rows, holders.size()));
  response->mutable_holders()->Add(holders.begin(), holders.end());
}

}  // namespace etcdd::top
