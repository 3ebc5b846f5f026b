#include "cmd/etcddutl/cluster/command_start.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace etcdd::utl::cluster {

absl::Status CommandStart::AskMachines(const Fleet& fleet, const std::vector<const Host*>& hosts,
                                       bool must_agree) {
  constexpr absl::Duration kClocksApartMax = absl::Seconds(5);
  // Each machine has read its clock between the question and the answer.
  absl::Time earliest = absl::InfiniteFuture();
  absl::Time lowest_upper_bound = absl::InfiniteFuture();
  absl::Time highest_lower_bound = absl::InfinitePast();
  for (const Host* host : hosts) {
    const absl::Duration asked = Elapsed();
    const auto output = host->shell->Look({"print_time"}, fleet.short_timeout());
    absl::Time now;
    if (!output.ok() || !absl::ParseTime(absl::RFC3339_full, *output, &now, nullptr)) {
      return fleet.Failure(*host, "it does not tell its time");
    }
    const absl::Time lower_bound = now - Elapsed();
    earliest = std::min(earliest, lower_bound);
    lowest_upper_bound = std::min(lowest_upper_bound, now - asked);
    highest_lower_bound = std::max(highest_lower_bound, lower_bound);
  }
  const absl::Duration apart = highest_lower_bound - lowest_upper_bound;
  if (must_agree && apart > kClocksApartMax) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the machines' clocks differ by ",
        absl::FormatDuration(absl::Trunc(apart, absl::Seconds(1))),
        ", so a relative time is not clear. Give --time in full, as `etcddutl backup list` shows "
        "times, or give --revision"));
  }
  time_ = earliest;
  return absl::OkStatus();
}

std::optional<absl::Duration> CommandStart::AgeOf(const std::string& text) const {
  absl::Time parsed;
  if (!absl::ParseTime(absl::RFC3339_full, text, &parsed, nullptr)) return std::nullopt;
  return time_.value_or(parsed) + Elapsed() - parsed;
}

}  // namespace etcdd::utl::cluster
