#include "tests/sim/operator/combination.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace etcdd::sim {
namespace {

// In the order of their enums.
constexpr std::array kInstallationNames = {"auto", "plain", "kubeadm"};
constexpr std::array kFateNames = {"intact",         "empty",       "rolled-back", "restored",
                                   "restored-alone", "failed-over", "forced",      "stranger"};

}  // namespace

std::string Combination::Text() const {
  std::string text = kInstallationNames[static_cast<size_t>(installation)];
  for (const Boot& boot : boots) {
    absl::StrAppend(&text, &boot == &boots.front() ? ": m" : ", m", boot.machine, " ",
                    kFateNames[static_cast<size_t>(boot.fate)]);
  }
  return text;
}

std::vector<Combination> AllCombinations() {
  constexpr size_t kFates = kFateNames.size();
  std::vector<Combination> all;
  for (size_t installation = 0; installation < kInstallationNames.size(); ++installation) {
    for (size_t fates = 0; fates < kFates * kFates * kFates; ++fates) {
      std::array<Boot, 3> boots = {{{0, static_cast<DiskFate>(fates % kFates)},
                                    {1, static_cast<DiskFate>(fates / kFates % kFates)},
                                    {2, static_cast<DiskFate>(fates / kFates / kFates)}}};
      do {
        all.push_back({static_cast<Installation>(installation), boots});
      } while (std::ranges::next_permutation(boots, {}, &Boot::machine).found);
    }
  }
  return all;
}

std::optional<Combination> ParseCombination(const std::string& text) {
  const std::vector<Combination> all = AllCombinations();
  const auto found = std::ranges::find(all, text, &Combination::Text);
  if (found == all.end()) return std::nullopt;
  return *found;
}

}  // namespace etcdd::sim
