// The steps of the switch on one machine. switch_machine.h has the rules that hold at each moment.

#include "cmd/etcddutl/cluster/machine/member_switch.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "cmd/etcddutl/cluster/machine/file_access.h"
#include "cmd/etcddutl/cluster/machine/switch_record.h"
#include "server/base/disk/files.h"
#include "tests/cmd/switch_machine.h"

namespace etcdd::utl::cluster {
namespace {

using ::testing::HasSubstr;
using Conversion = SwitchMachine::Conversion;
using Fault = SwitchMachine::Fault;
using Server = SwitchMachine::Server;
using RecordPhase = SwitchRecord::Phase;

constexpr DataLayout kMoved = {.name = "moved", .has_fixtures = true};
constexpr DataLayout kInPlace = {.name = "in place", .is_in_place = true, .has_fixtures = true};
constexpr DataLayout kLayouts[] = {
    kMoved,
    kInPlace,
    {.name = "moved, with a WAL directory", .has_wal_dir = true},
    {.name = "linked", .is_in_place = true, .has_wal_dir = true, .has_linked_member = true}};
constexpr absl::Duration kStepTimeout = absl::Seconds(10);
constexpr uint64_t kMemberId = 0xfedcba9876543210;

absl::Status Ended(const absl::StatusOr<bool>& has_ended) {
  return has_ended.ok() && !*has_ended ? absl::DeadlineExceededError("") : has_ended.status();
}

absl::Status Stop(MemberSwitch& member) { return member.Stop(); }
absl::Status StartConversion(MemberSwitch& member) { return member.StartConversion(); }
absl::Status Switch(MemberSwitch& member) { return Ended(member.Switch(kStepTimeout)); }
absl::Status Resume(MemberSwitch& member) { return member.Resume(); }
absl::Status Leave(MemberSwitch& member) { return member.Leave(kMemberId); }
absl::Status Join(MemberSwitch& member) { return Ended(member.Join("m1=url", kStepTimeout)); }
using MachineStep = absl::Status (*)(MemberSwitch&);

std::optional<SwitchRecord> RecordOf(const SwitchMachine& machine) {
  const auto text = base::ReadFile(*base::NewPosixFileSystem(), machine.RecordPath());
  return text.ok() ? std::optional(ParseSwitchRecord(*text).value()) : std::nullopt;
}

// Null at the goal.
MachineStep StepTowards(Server goal, const SwitchMachine& machine) {
  const std::optional<SwitchRecord> record = RecordOf(machine);
  if (!record.has_value()) return goal == Server::kEtcd ? nullptr : Switch;
  if (record->phase < RecordPhase::kSwitched) return goal == Server::kEtcd ? Resume : Switch;
  if (record->phase == RecordPhase::kSwitched) return goal == Server::kEtcd ? Leave : nullptr;
  if (record->phase == RecordPhase::kLeaving) return Leave;
  return record->phase == RecordPhase::kResuming ? Resume : Join;
}

void Reach(Server goal, SwitchMachine& machine) {
  for (int steps = 0; const MachineStep step = StepTowards(goal, machine); ++steps) {
    ASSERT_LT(steps, 4);
    ASSERT_EQ(machine.Take(step), absl::OkStatus());
  }
  machine.Pause();
  ASSERT_EQ(machine.Running(), goal);
  ASSERT_EQ(machine.IsConverted(), goal == Server::kEtcdd);
}

TEST(MemberSwitchTest, GoesThereBackAndThereAgain) {
  for (const DataLayout& layout : kLayouts) {
    SCOPED_TRACE(layout.name);
    SwitchMachine machine(layout);
    for (const Server goal : {Server::kEtcdd, Server::kEtcd, Server::kEtcdd, Server::kEtcd}) {
      Reach(goal, machine);
      machine.Reboot();
      EXPECT_EQ(machine.Running(), goal);
      machine.CheckNoFileIsLost();
    }
  }
}

struct FaultCase {
  const char* name;
  std::vector<MachineStep> before;
  MachineStep step;
  Conversion conversion = Conversion::kWorks;
};

// False: the step has fewer calls.
bool PlayFault(DataLayout layout, const FaultCase& each, Fault fault, int call, Server goal) {
  SCOPED_TRACE(absl::StrCat(layout.name, ", ", each.name, ", ",
                            fault == Fault::kCrash ? "crash" : "failure", " at call ", call,
                            ", then ", goal == Server::kEtcd ? "etcd" : "etcdd"));
  SwitchMachine machine(layout);
  machine.conversion = each.conversion;
  for (const MachineStep step : each.before) {
    EXPECT_EQ(machine.Take(step), absl::OkStatus());
    machine.Pause();
  }
  machine.Inject(fault, call);
  const absl::Status result = machine.Take(each.step);
  if (!machine.has_injected()) return false;
  if (each.step == Switch && each.conversion == Conversion::kWorks && fault == Fault::kFailure) {
    EXPECT_NE(machine.Running(), Server::kNone) << "one failure leaves no server: " << result;
  }
  machine.conversion = Conversion::kWorks;
  if (fault == Fault::kCrash && goal == Server::kEtcd) machine.Reboot();
  Reach(goal, machine);
  machine.CheckNoFileIsLost();
  return true;
}

TEST(MemberSwitchTest, AfterAFaultAtAnyCallEitherServerCanHaveTheMember) {
  const FaultCase cases[] = {
      {"switch", {}, Switch},
      {"switch that fails", {}, Switch, Conversion::kExitsBefore},
      {"stop at the end of the conversion", {StartConversion}, Stop},
      {"resume after a full stop", {Stop}, Resume},
      {"leave", {Switch}, Leave},
      {"join", {Switch, Leave}, Join},
  };
  for (const DataLayout& layout : kLayouts) {
    for (const FaultCase& each : cases) {
      for (const Fault fault : {Fault::kFailure, Fault::kCrash}) {
        int call = 0;
        while (PlayFault(layout, each, fault, call, Server::kEtcd) && !HasFailure()) {
          // A member that has left becomes one of etcd in any case.
          if (each.step != Join) PlayFault(layout, each, fault, call, Server::kEtcdd);
          ++call;
        }
        ASSERT_FALSE(HasFailure());
        EXPECT_GT(call, 3);
      }
    }
  }
}

TEST(MemberSwitchTest, AMemberThatDoesNotConvertRunsEtcdAgain) {
  SwitchMachine machine(kMoved);
  machine.conversion = Conversion::kExitsBefore;
  EXPECT_THAT(machine.Take(Switch).ToString(),
              HasSubstr("runs etcd again: the log of etcdd.service"));
  EXPECT_EQ(machine.Running(), Server::kEtcd);
  EXPECT_FALSE(RecordOf(machine).has_value());
}

TEST(MemberSwitchTest, InAFullStopNoMemberReturnsToEtcdAlone) {
  SwitchMachine machine(kMoved);
  machine.conversion = Conversion::kExitsBefore;
  machine.first.full_stop_cause = "m1 runs etcd 3.4";
  EXPECT_THAT(machine.Take(Switch).ToString(), HasSubstr("has not converted"));
  EXPECT_NE(machine.Running(), Server::kEtcd);
}

TEST(MemberSwitchTest, AMemberThatExitsAfterConvertingStaysWithEtcddUntilItLeaves) {
  for (const DataLayout& layout : kLayouts) {
    SwitchMachine machine(layout);
    machine.conversion = Conversion::kExitsAfter;
    Reach(Server::kEtcdd, machine);
    EXPECT_FALSE(machine.Take(Resume).ok());
    Reach(Server::kEtcd, machine);
    machine.conversion = Conversion::kWorks;
    Reach(Server::kEtcdd, machine);
    machine.CheckNoFileIsLost();
  }
}

TEST(MemberSwitchTest, ASlowConversionGoesOn) {
  SwitchMachine machine(kInPlace);
  machine.conversion = Conversion::kHangs;
  EXPECT_TRUE(absl::IsDeadlineExceeded(machine.Take(Switch)));
  EXPECT_EQ(machine.Running(), Server::kEtcdd);
  Reach(Server::kEtcd, machine);
  EXPECT_TRUE(machine.variables_to_join.empty()) << "its data was still etcd's";
}

TEST(MemberSwitchTest, EtcdGoesOnIfAnotherMemberIsInTheWay) {
  SwitchMachine machine(kMoved);
  machine.AddFile(machine.Path("etcdd/member/wal/0.wal"));
  EXPECT_THAT(machine.Take(Switch).ToString(), HasSubstr("Move it away"));
  EXPECT_EQ(machine.Running(), Server::kEtcd);
  EXPECT_FALSE(RecordOf(machine).has_value());
}

TEST(MemberSwitchTest, NoServerStartsWhileTheDiskIsMissing) {
  for (const DataLayout& layout : {kMoved, kInPlace}) {
    for (const MachineStep step : {Switch, StartConversion, Resume}) {
      SwitchMachine machine(layout);
      ASSERT_EQ(machine.Take(Stop), absl::OkStatus());
      std::filesystem::rename(machine.Path("etcd"), machine.Path("unmounted"));
      EXPECT_THAT(machine.Take(step).ToString(), HasSubstr("disk is mounted"));
      EXPECT_EQ(machine.Running(), Server::kNone);
    }
  }
}

TEST(MemberSwitchTest, EtcddWaitsForTheDisksOfItsData) {
  SwitchMachine machine({.is_in_place = true, .has_wal_dir = true});
  Reach(Server::kEtcdd, machine);
  EXPECT_EQ(machine.required_mounts,
            (std::vector{machine.first.etcd.data_dir, machine.first.etcd.wal_dir}));
}

TEST(MemberSwitchTest, APurgeOfEtcdDeletesNothingThatEtcddNeeds) {
  SwitchMachine machine(kMoved);
  Reach(Server::kEtcdd, machine);
  std::filesystem::remove_all(machine.Path("etcd"));
  EXPECT_EQ(machine.Take(Switch), absl::OkStatus());
  EXPECT_TRUE(machine.IsConverted());
}

TEST(MemberSwitchTest, TheWayBackKeepsTheOperatorsFilesAmongThoseOfTheMember) {
  for (const DataLayout& layout : kLayouts) {
    SCOPED_TRACE(layout.name);
    SwitchMachine machine(layout);
    for (const char* file : {"snap.bak/db", "wal/notes.txt", "snap/old/db", "notes.txt"}) {
      machine.AddFile(machine.Path("etcd/default/member/") + file);
    }
    for (const Server goal : {Server::kEtcdd, Server::kEtcd, Server::kEtcdd}) Reach(goal, machine);
    machine.CheckNoFileIsLost();
  }
}

TEST(MemberSwitchTest, EtcdJoinsWithItsOwnPathsAndWithoutTheSettingsOfEtcdd) {
  SwitchMachine machine(kMoved);
  machine.settings.insert({{"ETCD_NAME", "m1"},
                           {"ETCD_PEER_CERT_FILE", "/pki/peer.pem"},
                           {"ETCD_INITIAL_CLUSTER", "m1=old"},
                           {"ETCD_INITIAL_CLUSTER_STATE", "auto"},
                           {"ETCD_FORCE_NEW_CLUSTER", "true"},
                           {"ETCD_BACKUP_URL", "file:///backup"}});
  Reach(Server::kEtcdd, machine);
  ASSERT_EQ(machine.Take(Leave), absl::OkStatus());
  EXPECT_EQ(RecordOf(machine)->left_member, kMemberId);
  machine.can_join = false;
  EXPECT_THAT(machine.Take(Join).ToString(), HasSubstr("repeat the command: the log of "));
  EXPECT_EQ(machine.Running(), Server::kNone);
  machine.can_join = true;
  Reach(Server::kEtcd, machine);
  EXPECT_EQ(machine.variables_to_join,
            (decltype(machine.settings){{"ETCD_NAME", "m1"},
                                        {"ETCD_PEER_CERT_FILE", "/pki/peer.pem"},
                                        {"ETCD_DATA_DIR", machine.first.etcd.data_dir},
                                        {"ETCD_INITIAL_CLUSTER", "m1=url"},
                                        {"ETCD_INITIAL_CLUSTER_STATE", "existing"}}));
}

TEST(MemberSwitchTest, EtcdJoinsWithTheNamesOfItsRelease) {
  for (const std::string release : {"3.5.16", "3.6.4"}) {
    SwitchMachine machine(kMoved);
    machine.first.etcd.release = release;
    machine.settings["ETCD_MAX_LEARNERS"] = "2";
    for (const Server goal : {Server::kEtcdd, Server::kEtcd}) Reach(goal, machine);
    const auto& given = machine.variables_to_join;
    EXPECT_EQ(given.contains("ETCD_EXPERIMENTAL_MAX_LEARNERS"), release == "3.5.16");
    EXPECT_EQ(given.contains("ETCD_MAX_LEARNERS"), release == "3.6.4");
  }
}

TEST(MemberSwitchTest, AStepOutOfOrderChangesNothing) {
  SwitchMachine machine(kMoved);
  for (const MachineStep step : {Leave, Join}) EXPECT_TRUE(absl::IsAborted(machine.Take(step)));
  EXPECT_EQ(machine.Running(), Server::kEtcd);
  Reach(Server::kEtcdd, machine);
  for (const MachineStep step : {Stop, Join}) EXPECT_TRUE(absl::IsAborted(machine.Take(step)));
  EXPECT_EQ(machine.Running(), Server::kEtcdd);
  ASSERT_EQ(machine.Take(Leave), absl::OkStatus());
  for (const MachineStep step : {Stop, StartConversion, Switch, Resume}) {
    EXPECT_TRUE(absl::IsAborted(machine.Take(step)));
  }
  EXPECT_EQ(machine.Running(), Server::kNone);
}

// Later releases must read this text.
constexpr char kRecordText[] =
    "DATA_DIR=\"/srv/my etcd\"\nFULL_STOP_CAUSE=\nGROUP=12\nGROUPS=\"12 13\"\n"
    "LEFT_MEMBER=18364758544493064720\nPHASE=left\nPROGRAM=/usr/bin/etcd\nUNIT=etcd.service\n"
    "USER=11\nWAL_DIR=/wal\n";

TEST(SwitchRecordTest, KeepsEachField) {
  SwitchRecord record = ParseSwitchRecord(kRecordText).value();
  record.full_stop_cause = "it's \"$old\" #1";
  record = ParseSwitchRecord(SwitchRecordText(record)).value();
  const EtcdService& etcd = record.etcd;
  EXPECT_EQ(record.phase, RecordPhase::kLeft);
  EXPECT_EQ(record.left_member, kMemberId);
  EXPECT_EQ(record.full_stop_cause, "it's \"$old\" #1");
  EXPECT_EQ(absl::StrCat(etcd.unit, "|", etcd.program, "|", etcd.user, "|", etcd.group, "|",
                         etcd.groups, "|", etcd.data_dir, "|", etcd.wal_dir),
            "etcd.service|/usr/bin/etcd|11|12|12 13|/srv/my etcd|/wal");
}

TEST(SwitchRecordTest, ADamagedOneStopsEachStep) {
  for (const char* part : {"left", ".service", "/srv/", "=11", "=12", "=1836"}) {
    SwitchMachine machine(kMoved);
    std::ofstream(machine.RecordPath()) << absl::StrReplaceAll(kRecordText, {{part, "x"}});
    EXPECT_TRUE(absl::IsDataLoss(machine.Take(Switch))) << part;
    EXPECT_EQ(machine.Running(), Server::kEtcd);
  }
}

// The users exist on each Debian.
constexpr Account kNobody = {65534, 65534};
constexpr Account kDaemon = {1, 1};
constexpr Account kBin = {2, 2};

class FileAccessTest : public ::testing::Test {
 protected:
  void SetUp() override {
    if (geteuid() != 0) GTEST_SKIP() << "only root can act as other users";
    // Otherwise the test would change the directories above its own.
    if (!Can(kNobody, "-x", base::ParentOf(dir_.path()))) GTEST_SKIP() << "$TMPDIR is private";
  }

  static bool Can(Account account, const char* right, const std::string& path) {
    return RunProgram({"setpriv", absl::StrCat("--reuid=", account.user),
                       absl::StrCat("--regid=", account.group), "--clear-groups", "test", right,
                       path})
        .ok();
  }

  // It belongs to root, and to the group of kDaemon.
  std::string NewKey(const std::string& folder, mode_t mode) {
    std::filesystem::create_directory(dir_.Path(folder));
    std::string path = dir_.Path(folder + "/key.pem");
    std::ofstream(path) << "secret";
    EXPECT_EQ(chown(path.c_str(), 0, kDaemon.group) | chmod(path.c_str(), mode), 0);
    return path;
  }

  const testing::TempDir dir_;
};

TEST_F(FileAccessTest, OnlyTheNewUserGainsAccessAndOnlyToRead) {
  std::filesystem::permissions(dir_.path(), std::filesystem::perms(0755));
  for (const mode_t mode : {0600U, 0640U}) {
    const std::string key = NewKey(absl::StrCat(mode), mode);
    std::filesystem::permissions(base::ParentOf(key), std::filesystem::perms(0755));
    ASSERT_EQ(AllowReading(kNobody, key), absl::OkStatus());
    EXPECT_TRUE(Can(kNobody, "-r", key));
    EXPECT_FALSE(Can(kNobody, "-w", key) || Can(kBin, "-r", key));
    EXPECT_EQ(Can(kDaemon, "-r", key), mode == 0640);
  }
}

TEST_F(FileAccessTest, AUserThatAChmodHasShutOutStaysOut) {
  const std::string key = NewKey("pki", 0600);
  ASSERT_EQ(AllowReading(kBin, key), absl::OkStatus());
  ASSERT_EQ(chmod(key.c_str(), 0600), 0);
  ASSERT_EQ(AllowReading(kNobody, key), absl::OkStatus());
  EXPECT_TRUE(Can(kNobody, "-r", key));
  EXPECT_FALSE(Can(kBin, "-r", key));
}

TEST_F(FileAccessTest, OpensTheWayToTheTargetOfALinkButListsNoDirectory) {
  const std::string key = NewKey("archive", 0600);
  const std::string link = dir_.Path("live/key.pem");
  std::filesystem::create_directory(dir_.Path("live"));
  std::filesystem::create_symlink(key, link);
  for (const char* folder : {"archive", "live"}) chmod(dir_.Path(folder).c_str(), 0700);
  ASSERT_EQ(AllowReading(kNobody, link), absl::OkStatus());
  EXPECT_TRUE(Can(kNobody, "-r", link));
  EXPECT_FALSE(Can(kNobody, "-r", dir_.Path("archive")));
}

TEST_F(FileAccessTest, NamesAMissingFile) {
  EXPECT_THAT(AllowReading(kNobody, dir_.Path("no/key.pem")).ToString(),
              HasSubstr("no/key.pem: No such file or directory. Put that file on the machine"));
}

}  // namespace
}  // namespace etcdd::utl::cluster
