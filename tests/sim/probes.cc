#include "tests/sim/probes.h"

namespace etcdd::sim {
namespace {

constexpr const char* kExpected[] = {
    "a sync will fail",
    "alarm disarmed",
    "bad weather",
    "calendar jumps",
    "entry applied beside several learners",
    "full disk",
    "image broken off",
    "image damaged",
    "image received",
    "image refused by its receiver",
    "image sent",
    "is deaf",
    "is mute",
    "join refused",
    "kill",
    "killed in a repair",
    "leader crashed",
    "leader elected",
    "leader moved",
    "learner promoted",
    "lease ended by time",
    "lease prolonged by a new leader",
    "log found damaged at a start",
    "log healed",
    "member added",
    "member removed",
    "member stopped after its removal",
    "member stopped itself",
    "message doubled",
    "message lost",
    "partition",
    "paused",
    "power off",
    "power will go in a repair",
    "power will go in a write",
    "recorder overtaken by a compaction",
    "repair goes on after it asked to join",
    "repair goes on with its new id",
    "request with an unknown outcome",
    "restart from its storage",
    "restart with other flags",
    "slow disk",
    "start within a repair",
    "storage found damaged at a start",
    "storage found damaged while running",
    "storage healed",
    "storage made anew",
    "torn WAL tail",
    "watch cancelled by a compaction",
    "write without an answer that happened",
};

}  // namespace

std::vector<std::string> MissingProbes(const std::map<std::string, int64_t>& counts) {
  std::vector<std::string> missing;
  for (const char* name : kExpected) {
    if (!counts.contains(name)) missing.push_back(name);
  }
  return missing;
}

}  // namespace etcdd::sim
