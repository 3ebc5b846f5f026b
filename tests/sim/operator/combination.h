#pragma once

// An incident of three members: their set-up, what has become of each disk, and the order in which
// the machines boot. As text, in that order:
//
//   kubeadm: m1 intact, m2 rolled-back, m0 empty
//
// Values and pure functions.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace etcdd::sim {

// README.md explains both.
enum class Installation : uint8_t { kAuto, kPlain, kKubeadm };
enum class DiskFate : uint8_t {
  kIntact,
  kEmpty,
  kRolledBack,
  kRestored,
  kRestoredAlone,
  kFailedOver,
  kForced,
  kStranger,
};

struct Boot {
  size_t machine = 0;
  DiskFate fate = DiskFate::kIntact;
};

struct Combination {
  Installation installation = Installation::kAuto;
  std::array<Boot, 3> boots = {};

  std::string Text() const;
};

// Those of one installation follow each other.
std::vector<Combination> AllCombinations();
std::optional<Combination> ParseCombination(const std::string& text);

}  // namespace etcdd::sim
