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
    "log found damaged while running",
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
    // Of requests and their callers.
    "anonymous caller refused",
    "anonymous watch ended by AuthEnable",
    "auth disabled",
    "deadline passed at the member",
    "deep Txn carried out",
    "event after a change for others",
    "holder asked again and gave up",
    "JWT accepted",
    "JWT accepted after a change for others",
    "JWT refused after its time",
    "key withdrawn from a queue",
    "leader observed",
    "lease shown with its keys",
    "lock granted after a wait",
    "lock granted again through another member",
    "lock lost with its lease",
    "lock refused by a change during its wait",
    "login across a change of users",
    "login with a password that was set by its hash",
    "Observe ended by a change",
    "password changed by neither",
    "RangeStream ended after its first chunk",
    "RangeStream in several chunks",
    "read refused by a change during its wait",
    "request answered across a change of users",
    "simple token accepted",
    "token accepted by a member that was behind its login",
    "token refused after its password changed",
    "user deleted",
    "watch ended by a change",
    "write refused by a change during its wait",
    "wrong password refused",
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
