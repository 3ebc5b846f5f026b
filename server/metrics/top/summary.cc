#include "server/metrics/top/summary.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "server/metrics/top/names.h"

namespace etcdd::top {
namespace {

using Numbers = google::protobuf::RepeatedField<double>;

// Far above any real variance, and far below an overflow of sums.
constexpr double kNumberMax = 1e100;

auto IdentityOf(const v1::TopWatcher& watcher) {
  return std::tuple<uint64_t, const std::string&, int64_t, const std::string&>(
      watcher.member_id(), watcher.caller().address(), watcher.watch_id(), watcher.key());
}

bool IsFurtherBehind(const v1::TopWatcher& a, const v1::TopWatcher& b) {
  if (a.revisions_behind() != b.revisions_behind()) {
    return a.revisions_behind() > b.revisions_behind();
  }
  return a.seconds_ago() < b.seconds_ago();
}

void Put(const Amount& amount, Numbers* numbers) { numbers->Add(amount.begin(), amount.end()); }

bool Get(const Numbers& numbers, Amount* amount) {
  if (numbers.size() != static_cast<int>(kMeasures)) return false;
  std::copy(numbers.begin(), numbers.end(), amount->begin());
  return std::all_of(amount->begin(), amount->end(),
                     [](double number) { return number >= 0 && number <= kNumberMax; });
}

bool Get(const v1::TopSummary::Sketch& message, Sketch* sketch) {
  Amount floor{};
  if (!Get(message.floor(), &floor) || message.entries_size() > static_cast<int>(kNamesMax)) {
    return false;
  }
  Sketch::Entries entries;
  for (const v1::TopSummary::Entry& each : message.entries()) {
    Sketch::Entry& entry = entries[each.name()];
    if (each.name().size() > kNameBytesMax || !Get(each.count(), &entry.count) ||
        !Get(each.missed(), &entry.missed) || !Get(each.variance(), &entry.variance)) {
      return false;
    }
  }
  *sketch = Sketch(std::move(entries), floor);
  return true;
}

}  // namespace

void Summary::AddWatchers(const std::vector<v1::TopWatcher>& more) {
  for (const v1::TopWatcher& watcher : more) {
    const auto same = std::find_if(watchers.begin(), watchers.end(), [&](const auto& known) {
      return IdentityOf(known) == IdentityOf(watcher);
    });
    if (same == watchers.end()) {
      watchers.push_back(watcher);
    } else if (IsFurtherBehind(watcher, *same)) {
      *same = watcher;
    }
  }
  std::stable_sort(watchers.begin(), watchers.end(), IsFurtherBehind);
  if (watchers.size() > kWatchersMax) watchers.resize(kWatchersMax);
}

void Summary::Merge(const Summary& other) {
  seconds = std::max(seconds, other.seconds);
  for (size_t m = 0; m < kMeasures; ++m) total[m] += other.total[m];
  is_sampled |= other.is_sampled;
  for (size_t table = 0; table < kTables; ++table) tables[table].Merge(other.tables[table]);
  AddWatchers(other.watchers);
  holders.insert(holders.end(), other.holders.begin(), other.holders.end());
}

std::string EncodeSummary(uint64_t member_id, const Summary& summary) {
  v1::TopSummary message;
  message.set_member_id(member_id);
  message.set_seconds(summary.seconds);
  Put(summary.total, message.mutable_total());
  message.set_is_sampled(summary.is_sampled);
  for (const Sketch& table : summary.tables) {
    v1::TopSummary::Sketch& sketch = *message.add_sketches();
    Put(table.floor(), sketch.mutable_floor());
    for (const auto& [name, entry] : table.entries()) {
      v1::TopSummary::Entry& each = *sketch.add_entries();
      each.set_name(name);
      Put(entry.count, each.mutable_count());
      Put(entry.missed, each.mutable_missed());
      Put(entry.variance, each.mutable_variance());
    }
    std::sort(sketch.mutable_entries()->pointer_begin(), sketch.mutable_entries()->pointer_end(),
              [](const auto* a, const auto* b) { return a->name() < b->name(); });
  }
  message.mutable_watchers()->Add(summary.watchers.begin(), summary.watchers.end());
  message.mutable_holders()->Add(summary.holders.begin(), summary.holders.end());
  return message.SerializeAsString();
}

std::optional<Summary> ParseSummary(uint64_t member_id, std::string_view bytes) {
  v1::TopSummary message;
  Summary summary;
  // A newer release may have more tables.
  if (!message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) ||
      message.member_id() != member_id || message.sketches_size() < static_cast<int>(kTables) ||
      message.watchers_size() > static_cast<int>(kWatchersMax) ||
      message.holders_size() > static_cast<int>(kHoldersMax) ||
      !Get(message.total(), &summary.total)) {
    return std::nullopt;
  }
  for (size_t table = 0; table < kTables; ++table) {
    if (!Get(message.sketches(static_cast<int>(table)), &summary.tables[table])) {
      return std::nullopt;
    }
  }
  summary.seconds = message.seconds();
  summary.is_sampled = message.is_sampled();
  summary.AddWatchers({message.watchers().begin(), message.watchers().end()});
  summary.holders.assign(message.holders().begin(), message.holders().end());
  return summary;
}

}  // namespace etcdd::top
