#pragma once

// Plays a story: founds its cluster, takes its steps, and then follows the printed advice until all
// members serve.

#include <string>

#include "tests/sim/operator/steps.h"

namespace etcdd::sim {

struct Outcome {
  std::string failure;           // as "KIND: details"; empty: none
  bool ends_with_effect = true;  // false: the last step found nothing to do, or was refused

  std::string Kind() const { return failure.substr(0, failure.find(':')); }
};

struct PlayOptions {
  bool is_verbose = false;
  bool skips_idle_end = false;  // the story ends at once if its last step has no effect
};

Outcome Play(const Story& story, PlayOptions options = {});

}  // namespace etcdd::sim
