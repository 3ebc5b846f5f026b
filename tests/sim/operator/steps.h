#pragma once

// What an operator does, as a list of small steps. As text:
//
//   sites: stop main, failover m3, start main
//
// Values and pure functions.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace etcdd::sim {

// The cluster before the first step. The voters come first, and m0 leads.
struct Layout {
  const char* name;
  int machines;
  int main_site;      // so many of the first machines
  bool has_standbys;  // the machines outside the main site
  bool has_archive;
  bool grows;  // the main site has run alone; it lists the others, which have never started
};
inline constexpr std::array<Layout, 5> kLayouts = {{{"sites", 4, 3, true, true, false},
                                                    {"standbys", 3, 1, true, true, false},
                                                    {"no-archive", 3, 1, true, false, false},
                                                    {"voters", 3, 2, false, false, false},
                                                    {"growing", 3, 1, false, false, true}}};

// README.md explains them.
enum class Verb : uint8_t {
  kWrite,
  kStop,
  kStart,
  kPause,
  kCut,
  kHeal,
  kEmpty,
  kPrepare,
  kFailover,
  kOverrule,
  kForce,
  kRestore,
  kRewind,
  kImage,
  kRollback,
  kAlone,
  kList,
  kWait,
  kAdvice,
};

struct Step {
  // A target that is not negative is one machine.
  static constexpr int kAll = -1;
  static constexpr int kMainSite = -2;

  Verb verb = Verb::kWrite;
  int target = kAll;

  bool Includes(const Layout& layout, int machine) const;
  std::string Text() const;
};

struct Story {
  const Layout* layout = nullptr;
  std::vector<Step> steps;
  uint64_t seed = 1;  // of the delays and of the order of tasks

  std::string Text() const;
};

std::vector<Step> AllSteps(const Layout& layout);
Story DrawStory(uint64_t seed);
std::optional<Story> ParseStory(const std::string& text, uint64_t seed);

}  // namespace etcdd::sim
