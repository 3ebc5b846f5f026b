// What `etcddutl cluster` reads: the output of a machine, and the versions that a folder has seen.

#include <string>
#include <string_view>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/cluster/last_seen.h"
#include "cmd/etcddutl/cluster/probe.h"
#include "cmd/etcddutl/cluster/restore_record.h"
#include "cmd/etcddutl/init/file_hashes.h"
#include "cmd/etcddutl/init/layout.h"
#include "server/base/check.h"
#include "tests/fuzz/driver.h"

namespace etcdd::utl::cluster {
namespace {

// A machine prints its files in base64, through which libFuzzer finds no way.
std::string LineOfFile(const char* key, std::string_view text) {
  return absl::StrCat(key, " ", absl::Base64Escape(std::string(text)), "\n");
}

// The parts are the output, the machine's settings, and its membership log.
bool FuzzProbe(std::string_view input) {
  const testing::Parts parts(input);
  const Probe probe(absl::StrCat(std::string(parts[0]), "\n", LineOfFile("settings", parts[1]),
                                 LineOfFile(init::kStartedCopy, parts[1]),
                                 LineOfFile(init::kMembershipLog, parts[2])));
  DesiredMember member;
  member.name = "m1";
  member.folder = {{init::kMemberSettings, "ETCD_NAME=m1\n"},
                   {init::kServerCertificate, "certificate"},
                   {init::kPeerSecret, "secret"}};
  DesiredState desired;
  desired.members = {member};
  desired.token = "token";
  Machine machine;
  probe.Describe(member, desired, "", machine);
  ETCDD_CHECK(machine.objection.empty() || !machine.is_installed);
  ETCDD_CHECK(probe.Request(member).front() == "probe");
  ETCDD_CHECK(probe.Version().find('\x1b') == std::string::npos);
  probe.HasUntriedSettings();
  probe.ValuesForScript("");
  return machine.is_installed;
}

// The parts are a machine's record of a restore, the facts of its stage, and a build's output.
bool FuzzRestoreRecord(std::string_view input) {
  const testing::Parts parts(input);
  const auto describe = [&parts](std::string_view record) {
    RestoreMachine machine;
    DescribeRestore(Probe(LineOfFile(".restore", record)), Probe(std::string(parts[1])), machine);
    return machine;
  };
  const RestoreMachine read = describe(parts[0]);
  const RestoreMachine again = describe(RestoreRecordText(read.choice, read.ran_before));
  ETCDD_CHECK(again.choice.id == read.choice.id && again.choice.flags == read.choice.flags);
  ETCDD_CHECK(again.choice.first_revision == read.choice.first_revision);
  ETCDD_CHECK(again.ran_before == read.ran_before && !again.was_started);
  RestoreWarnings warnings;
  return ParseRestoredCopy(std::string(parts[2]), warnings).ok();
}

bool FuzzLastSeen(std::string_view input) {
  const std::string text = LastSeen(std::string(input)).Text();
  ETCDD_CHECK(LastSeen(text).Text() == text);
  // Whatever the record holds, a version of the folder never counts as that of another copy.
  const init::Files folder = {{init::kPeerSecret, "secret"}};
  const LastSeen added(init::WithVersionsIn(folder, std::string(input)));
  ETCDD_CHECK(
      added.InstalledByOthers(init::HashesOfFolder(folder), {{init::kPeerSecret, "0"}}).empty());
  return !text.empty();
}

const testing::Target kProbeTarget("cluster_probe", FuzzProbe);
const testing::Target kRestoreRecordTarget("restore_record", FuzzRestoreRecord);
const testing::Target kLastSeenTarget("last_seen", FuzzLastSeen);

}  // namespace
}  // namespace etcdd::utl::cluster
