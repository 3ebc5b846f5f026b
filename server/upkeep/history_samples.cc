#include "server/upkeep/history_samples.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace etcdd::server {
namespace {

using HistorySample = HistorySamples::Sample;

double ShareOf(uint64_t part, uint64_t whole) {
  return static_cast<double>(part) / static_cast<double>(std::max<uint64_t>(whole, 1));
}

uint64_t Interpolate(uint64_t from, uint64_t to, double share) {
  return std::min(to, from + static_cast<uint64_t>(share * static_cast<double>(to - from)));
}

// A line is "AGE-IN-MS REVISION BYTES INDEX-BYTES".
std::optional<HistorySample> ParseSample(absl::string_view line, absl::Duration now) {
  const std::vector<absl::string_view> words = absl::StrSplit(line, ' ');
  HistorySample sample;
  int64_t age_ms = 0;
  if (words.size() != 4 || !absl::SimpleAtoi(words[0], &age_ms) || age_ms < 0 ||
      !absl::SimpleAtoi(words[1], &sample.revision) || sample.revision < -1 ||
      !absl::SimpleAtoi(words[2], &sample.written.bytes) ||
      !absl::SimpleAtoi(words[3], &sample.written.index_bytes)) {
    return std::nullopt;
  }
  sample.at = now - absl::Milliseconds(age_ms);
  return sample;
}

bool Follows(const HistorySample& earlier, const HistorySample& later) {
  return earlier.at <= later.at && earlier.revision < later.revision &&
         earlier.written.bytes <= later.written.bytes &&
         earlier.written.index_bytes <= later.written.index_bytes;
}

}  // namespace

void HistorySamples::Add(absl::Duration now, const HistoryUsage& usage) {
  now_ = now;
  usage_ = usage;
  DropCompacted(usage.compact_revision);
  if (usage.revision > samples_.back().revision) {
    samples_.push_back({now, usage.revision, samples_.back().written});
  }
  // The size is measured from the compact revision, not added up from sample to sample. So neither
  // a compaction nor a restart between two samples hides what was written.
  if (!usage.is_compacting && samples_.size() > 1) {
    const HistorySize& compacted = samples_.front().written;
    const HistorySize& before = samples_[samples_.size() - 2].written;
    samples_.back().written = {
        std::max(before.bytes, compacted.bytes + usage.history.bytes),
        std::max(before.index_bytes, compacted.index_bytes + usage.history.index_bytes)};
  }
  while (old().size() > kOldSamplesMax) DropLeastUseful();
}

void HistorySamples::DropCompacted(int64_t compact_revision) {
  if (samples_.empty()) samples_.push_back({now_, compact_revision, {}});
  const auto kept = std::ranges::upper_bound(samples_, compact_revision, {}, &Sample::revision);
  if (kept - samples_.begin() > 1) samples_.erase(samples_.begin(), kept - 1);
  Sample& first = samples_.front();
  if (samples_.size() > 1 && first.revision < compact_revision) {
    const Sample& next = samples_[1];
    const double share = ShareOf(static_cast<uint64_t>(compact_revision - first.revision),
                                 static_cast<uint64_t>(next.revision - first.revision));
    first.written = {Interpolate(first.written.bytes, next.written.bytes, share),
                     Interpolate(first.written.index_bytes, next.written.index_bytes, share)};
  }
  first.revision = compact_revision;
}

// The newest old sample stays, because it allows the largest compaction.
void HistorySamples::DropLeastUseful() {
  const auto history_around = [this](size_t index) {
    const HistorySize& from = samples_[index - 1].written;
    const HistorySize& to = samples_[index + 1].written;
    return ShareOf(to.bytes - from.bytes, usage_.history.bytes) +
           ShareOf(to.index_bytes - from.index_bytes, usage_.history.index_bytes);
  };
  const size_t newest_old = old().size();
  size_t least = 1;
  for (size_t index = 2; index < newest_old; ++index) {
    if (history_around(index) < history_around(least)) least = index;
  }
  samples_.erase(samples_.begin() + static_cast<std::ptrdiff_t>(least));
}

std::span<const HistorySamples::Sample> HistorySamples::old() const {
  if (samples_.empty()) return {};
  const std::span<const Sample> all = std::span(samples_).subspan(1);
  return {all.begin(), std::ranges::upper_bound(all, now_ - retention_min_, {}, &Sample::at)};
}

HistorySize HistorySamples::FreedAt(const Sample& sample) const {
  const HistorySize& compacted = samples_.front().written;
  const HistorySize& all = usage_.history;
  return {std::min(sample.written.bytes - compacted.bytes, all.bytes),
          std::min(sample.written.index_bytes - compacted.index_bytes, all.index_bytes)};
}

std::string HistorySamples::Encode() const {
  const absl::Duration as_of = std::min(now_, samples_.back().at + retention_min_);
  std::string text;
  for (const Sample& sample : samples_) {
    absl::StrAppend(&text, absl::ToInt64Milliseconds(as_of - sample.at), " ", sample.revision, " ",
                    sample.written.bytes, " ", sample.written.index_bytes, "\n");
  }
  return text;
}

bool HistorySamples::Restore(std::string_view text, absl::Duration now, int64_t revision) {
  std::vector<Sample> restored;
  for (const absl::string_view line : absl::StrSplit(std::string(text), '\n', absl::SkipEmpty())) {
    const std::optional<Sample> sample = ParseSample(line, now);
    if (!sample || sample->revision > revision) return false;
    if (!restored.empty() && !Follows(restored.back(), *sample)) return false;
    restored.push_back(*sample);
  }
  samples_ = std::move(restored);
  return !samples_.empty();
}

}  // namespace etcdd::server
