// etcdd_auto_sim: plays accidents around --initial-cluster-state=auto, one run for each seed. See
// README.md.

#include <CLI/CLI.hpp>
#include <cstdint>
#include <cstdio>
#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "tests/sim/auto/accidents.h"
#include "tests/sim/auto/sites.h"

// NOLINTNEXTLINE(bugprone-exception-escape): CLI11 throws only for a mistake in these options.
int main(int argc, char** argv) {
  uint64_t first = 1;
  uint64_t seeds = 1;
  bool events = false;
  bool sites = false;
  bool stop_at_failure = false;
  CLI::App app("Plays accidents around members that form, heal and resize their cluster");
  app.add_option("--seed", first, "The first seed");
  app.add_option("--seeds", seeds, "How many seeds");
  app.add_flag("--sites", sites, "Play with leader priorities, standbys and failovers");
  app.add_flag("--events", events, "Print what happens, and the members' warnings");
  app.add_flag("--stop-at-failure", stop_at_failure, "End with the first seed that fails");
  CLI11_PARSE(app, argc, argv);
  etcdd::base::SetLogLevel(etcdd::base::LogLevel::kWarn);
  if (!events && !etcdd::base::SetLogOutputs({"/dev/null"}).ok()) return 1;
  std::setvbuf(stdout, nullptr, _IOLBF, 0);

  std::map<std::string, int64_t> counts;
  bool good = true;
  for (uint64_t seed = first; seed < first + seeds && (good || !stop_at_failure); ++seed) {
    etcdd::sim::Fleet fleet(seed, events);
    sites ? etcdd::sim::PlaySites(fleet) : etcdd::sim::PlayAccidents(fleet);
    for (const auto& [name, count] : fleet.trace().probes()) counts[name] += count;
    for (const std::string& text : fleet.failures()) {
      std::puts(absl::StrCat("seed ", seed, " FAILED: ", text).c_str());
    }
    good &= fleet.failures().empty();
  }
  for (const auto& [name, count] : counts) {
    if (name.starts_with("auto: ")) std::puts(absl::StrCat(count, " ", name).c_str());
  }
  return good && counts["auto: acknowledged writes"] > 0 ? 0 : 1;
}
