// The audit logs of all members together, while clients give up, and members are cut off, crash
// and catch up from snapshots.

#include <algorithm>
#include <array>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_split.h"
#include "server/rpc/audit/recorder.h"
#include "server/rpc/audit/verify.h"
#include "tests/sim/scenario.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::sim {
namespace {

constexpr char kAuditPath[] = "/audit.log";

// Ends as in a crash: the lines that wait are lost.
class SimAuditLog final : public Attachment, private base::Executor {
 public:
  SimAuditLog(SimMember* member, base::FileSystem* files) {
    rpc::ServiceDispatcher* const services = member->requests().services();
    server::EtcdServer& server = member->server();
    auto writer = *audit::Writer::Open(
        files, &member->clock(), {kAuditPath},
        {"", server.store().revision(), server.RaftStatus().last_index, server.raft_term() <= 1});
    const std::optional<uint64_t> logged_index = writer->logged_index();
    queue_.emplace(audit::Queue::Parts{&member->strand(), this, &member->clock(), &metrics_,
                                       [services] { services->quorum_wait().Review(); }},
                   audit::Queue::Options{.delays = true}, std::move(writer));
    recorder_.emplace(&server, services, &*queue_, std::vector<std::string>(), logged_index);
  }
  void SetPaused(bool /*paused*/) override {}

 private:
  void Post(base::Task task) override { task(); }

  base::Metrics metrics_;
  std::optional<audit::Queue> queue_;
  std::optional<audit::Recorder> recorder_;
};

struct AuditLine {
  std::string method;
  std::string user;
  int64_t revision = 0;
  int64_t index = 0;
  bool changed = false;
  bool repeated = false;
  int64_t gap_from = 0;
};

class AuditScenario : public Scenario {
 protected:
  // The members end before their files.
  ~AuditScenario() override { sim_.reset(); }

  void StartWithLogs(bool has_small_logs) {
    Start(3, [this, has_small_logs](MemberSettings* settings) {
      SmallLogs(settings);
      if (!has_small_logs) settings->flags.snapshot_catchup_entries = 1'000'000;
      settings->attach = [this](SimMember* member) {
        return std::make_unique<SimAuditLog>(member, &files_.at(member->index()));
      };
    });
  }

  // The lines that have an index, but for the opening ones.
  std::vector<AuditLine> LinesOf(int member) {
    EXPECT_TRUE(audit::Verify(files_.at(member), {kAuditPath}).ok());
    const std::vector<std::string> texts =
        absl::StrSplit(*base::ReadFile(files_.at(member), kAuditPath), '\n');
    std::vector<AuditLine> lines;
    for (const std::string& text : texts) {
      const auto line = audit::ParseLine(text);
      if (!line || line->Field("index").empty() || !line->Field("previous").empty()) continue;
      const auto number = [&line](const char* name) {
        return std::stoll("0" + std::string(line->Field(name)));
      };
      lines.push_back({std::string(line->Field("method")), std::string(line->Field("user")),
                       number("revision"), number("index"), line->Field("changed") == "true",
                       line->Field("repeated") == "true", number("from")});
    }
    return lines;
  }

  // Each revision up to `last` has a line on each member, or lies in a gap there, and has a line on
  // some member. Returns how many revisions have a line with `changed`; none has two.
  int64_t CheckLogs(int64_t last) {
    std::array<std::vector<AuditLine>, 3> logs;
    std::map<int64_t, int64_t> index_of;  // by revision
    std::set<int64_t> changed;
    for (int i = 0; i < 3; ++i) {
      logs.at(i) = LinesOf(i);
      for (const AuditLine& line : logs.at(i)) {
        if (line.gap_from > 0) continue;
        int64_t& index = index_of.try_emplace(line.revision, line.index).first->second;
        index = std::min(index, line.index);
        EXPECT_TRUE(!line.changed || changed.insert(line.revision).second) << line.revision;
      }
    }
    for (const std::vector<AuditLine>& log : logs) {
      std::set<int64_t> covered;
      for (const AuditLine& line : log) {
        EXPECT_TRUE(covered.insert(line.index).second || line.repeated) << line.index;
        for (int64_t i = line.gap_from; i > 0 && i < line.index; ++i) covered.insert(i);
        if (line.gap_from > 0) ++gaps_;
      }
      for (int64_t revision = 2; revision <= last; ++revision) {
        EXPECT_TRUE(covered.contains(index_of[revision])) << revision;
      }
    }
    return std::distance(changed.begin(), changed.upper_bound(last));
  }

  std::array<testing::FaultFileSystem, 3> files_;
  int gaps_ = 0;
};

TEST_F(AuditScenario, WithoutACrashEachRevisionIsChangedOnce) {
  StartWithLogs(/*has_small_logs=*/false);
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
  EXPECT_GT(last, 20);
  EXPECT_EQ(CheckLogs(last), last - 1);
  Finish();
}

TEST_F(AuditScenario, EachChangeOutlivesCrashesAndSnapshots) {
  StartWithLogs(/*has_small_logs=*/true);
  StartClients();
  for (int round = 0; round < 12; ++round) {
    RunFor(absl::Seconds(2));
    SimMember* const victim = round % 2 == 0 ? Leader() : Follower();
    testing::FaultFileSystem& files = files_.at(victim->index());
    const bool loses_power = round % 3 == 0;
    Crash(victim, loses_power ? CrashKind::kPowerOff : CrashKind::kKill);
    loses_power ? files.Crash() : files.KillProcess();
    RunFor(absl::Seconds(round % 4 < 2 ? 0 : 4));
    Restart(victim);
  }
  const int64_t last = Leader()->server().store().revision();
  RunFor(absl::Seconds(8));
  EXPECT_GT(CheckLogs(last), last / 2);
  EXPECT_GT(gaps_, 0);
  Finish();
}

TEST_F(AuditScenario, AnExpiryHasNoAuthorAlsoIfItsLeaderDies) {
  StartWithLogs(/*has_small_logs=*/false);
  SimMember* const leader = Leader();
  Grant(leader, 7, 3);
  const int64_t put = Put(leader, "k", "v", 7).revision;
  ASSERT_TRUE(
      RunUntil(absl::Seconds(9), [&] { return leader->server().store().revision() > put; }));
  Crash(leader);
  files_.at(leader->index()).Crash();
  RunFor(absl::Seconds(4));
  Restart(leader);
  RunFor(absl::Seconds(4));
  for (int i = 0; i < 3; ++i) {
    const AuditLine line = LinesOf(i).back();
    EXPECT_EQ(line.method, "entry/lease_expiry");
    EXPECT_EQ(line.user, "");
    EXPECT_EQ(line.changed, i == leader->index());
  }
  Finish();
}

}  // namespace
}  // namespace etcdd::sim
