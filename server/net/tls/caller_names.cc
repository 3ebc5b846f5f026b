#include "server/net/tls/caller_names.h"

#include <algorithm>
#include <cstddef>

#include "absl/strings/match.h"
#include "absl/strings/strip.h"

namespace etcdd::net {
namespace {

bool IsWildcard(const std::string& pattern) { return absl::StartsWith(pattern, "*."); }

bool Matches(const std::string& pattern, absl::string_view name) {
  if (IsWildcard(pattern)) {
    return absl::EndsWithIgnoreCase(name, absl::string_view(pattern).substr(1));
  }
  return absl::EqualsIgnoreCase(pattern, name);
}

bool AnyMatches(const std::vector<std::string>& patterns, const std::vector<std::string>& names) {
  for (const std::string& name : names) {
    for (const std::string& pattern : patterns) {
      if (Matches(pattern, absl::StripSuffix(name, "."))) return true;
    }
  }
  return false;
}

// The look-ups for one caller.
struct NameCheck {
  void OnAnswer(bool fits) {
    if (!fits && ++misses < lookups.size()) return;
    lookups.clear();
    std::exchange(done, nullptr)(fits);  // may destroy this
  }

  CallerNames::Done done;
  std::vector<std::shared_ptr<void>> lookups;
  size_t misses = 0;
};

}  // namespace

std::shared_ptr<void> CallerNames::Check(const std::string& address,
                                         const std::vector<std::string>& names, Done done) {
  auto owned = std::make_shared<NameCheck>();
  NameCheck* const check = owned.get();
  check->done = std::move(done);
  check->lookups.push_back(names_of_.Resolve(address, [check, names](const os::HostAnswer& own) {
    check->OnAnswer(own.ok() && AnyMatches(names, *own));
  }));
  for (const std::string& name : names) {
    if (IsWildcard(name)) continue;
    check->lookups.push_back(
        addresses_of_.Resolve(name, [check, address](const os::HostAnswer& found) {
          check->OnAnswer(found.ok() && std::ranges::find(*found, address) != found->end());
        }));
  }
  return owned;
}

}  // namespace etcdd::net
