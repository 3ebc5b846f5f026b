#include "tests/sim/operator/enumeration.h"

#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <map>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "tests/sim/operator/incident.h"

namespace etcdd::sim {
namespace {

// Returns the failure; empty: none.
std::string PlayInChild(Incident& incident, const Combination& combination) {
  std::array<int, 2> ends = {};
  ETCDD_CHECK(pipe(ends.data()) == 0);
  const pid_t child = fork();
  ETCDD_CHECK(child >= 0);
  if (child == 0) {
    const std::string failure = incident.Play(combination);
    _exit(write(ends[1], failure.data(), failure.size()) < 0 ? 1 : 0);
  }
  close(ends[1]);
  std::string failure;
  std::array<char, 4096> buffer = {};
  for (ssize_t size = 0; (size = read(ends[0], buffer.data(), buffer.size())) > 0;) {
    failure.append(buffer.data(), static_cast<size_t>(size));
  }
  close(ends[0]);
  int status = 0;
  ETCDD_CHECK(waitpid(child, &status, 0) == child);
  return status == 0 ? failure : "a member aborts: see the line above";
}

}  // namespace

bool PlayCombinations(const std::vector<Combination>& all, const EnumerationOptions& options) {
  std::optional<Incident> incident;
  std::map<std::string, int> failures;  // by kind
  size_t played = 0;
  for (size_t at = options.shard; at < all.size(); at += options.shards) {
    const Combination& combination = all[at];
    if (!incident.has_value() || incident->installation() != combination.installation) {
      incident.emplace(combination.installation, options.seed, options.is_verbose);
    }
    const std::string failure = PlayInChild(*incident, combination);
    ++played;
    if (failure.empty()) continue;
    ++failures[failure.substr(0, failure.find(':'))];
    std::puts(absl::StrCat("--seed=", options.seed, " --combination='", combination.Text(),
                           "' FAILED: ", failure)
                  .c_str());
    if (options.stops_at_failure) break;
  }
  std::puts(absl::StrCat(played, " of ", all.size(), " combinations").c_str());
  for (const auto& [kind, count] : failures) std::puts(absl::StrCat(count, " ", kind).c_str());
  return played > 0 && failures.empty();
}

}  // namespace etcdd::sim
