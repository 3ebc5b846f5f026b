// The audit logs of all members together, while clients give up and leaders are cut off.

#include <deque>
#include <map>
#include <optional>
#include <string>

#include "absl/strings/str_split.h"
#include "server/rpc/audit/recorder.h"
#include "tests/sim/scenario.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::sim {
namespace {

// Of one member, which must run as long as this lives.
class SimAuditLog {
 public:
  explicit SimAuditLog(SimMember* member) {
    rpc::ServiceDispatcher* const services = member->requests().services();
    queue_.emplace(audit::Queue::Parts{&member->strand(), &member->strand(), &member->clock(),
                                       &metrics_, [services] { services->quorum_wait().Review(); }},
                   audit::Queue::Options{.delays = true},
                   *audit::Writer::Open(&files_, &member->clock(), {"/audit.log"}, "", 1));
    recorder_.emplace(&member->server(), services, &*queue_, audit::Recorder::Options());
  }
  void StopRecording() { recorder_.reset(); }
  std::string Text() { return *base::ReadFile(files_, "/audit.log"); }

 private:
  testing::FaultFileSystem files_;
  base::Metrics metrics_;
  std::optional<audit::Queue> queue_;
  std::optional<audit::Recorder> recorder_;
};

TEST_F(Scenario, AuditLogsHaveEachRevisionOnce) {
  // A member that gets an image does not see its own entries.
  Start(3, [](MemberSettings* settings) { settings->flags.snapshot_catchup_entries = 1'000'000; });
  const int64_t first = Put(Leader(), "k", "before the logs").revision + 1;
  std::deque<SimAuditLog> logs;
  for (int i = 0; i < 3; ++i) logs.emplace_back(&member(i));
  StartClients();
  for (int round = 0; round < 3; ++round) {
    RunFor(absl::Seconds(3));
    SimMember* const leader = Leader();
    Cut(leader, true);
    RunFor(absl::Seconds(4));
    Cut(leader, false);
  }
  const int64_t last = Leader()->server().store().revision();
  RunFor(absl::Seconds(5));
  for (SimAuditLog& log : logs) log.StopRecording();
  RunFor(absl::Seconds(3));

  std::map<std::string, int> lines;  // by revision
  for (SimAuditLog& log : logs) {
    const std::vector<std::string> texts = absl::StrSplit(log.Text(), '\n');
    for (const std::string& text : texts) {
      const auto line = audit::ParseLine(text);
      if (line && line->Field("changed") == "true") ++lines[std::string(line->Field("revision"))];
    }
  }
  EXPECT_GT(last, first + 20);
  for (int64_t revision = first; revision <= last; ++revision) {
    EXPECT_EQ(lines[std::to_string(revision)], 1) << revision;
  }
  Finish();
}

}  // namespace
}  // namespace etcdd::sim
