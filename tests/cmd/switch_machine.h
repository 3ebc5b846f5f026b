#pragma once

// A machine for the steps of cluster/machine/member_switch.h. Its files are real, and lie in a
// temporary directory. Its two servers are fakes, which leave files as the real ones do.
//
// At each start and after each step, it checks that at most one server can start, and that
// this one would find its data. A broken promise fails the present test.

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cmd/etcddutl/cluster/machine/member_switch.h"
#include "server/base/disk/directories.h"
#include "server/base/file_system.h"
#include "tests/support/fake_clock.h"
#include "tests/support/temp_dir.h"

namespace etcdd::utl::cluster {

struct DataLayout {
  const char* name = "";
  bool is_in_place = false;
  bool has_wal_dir = false;
  bool has_fixtures = false;
  bool has_linked_member = false;  // `member` leads to another disk
};

class SwitchMachine final : public base::FileSystem, public base::Volumes, public Services {
 public:
  enum class Server { kNone, kEtcd, kEtcdd };
  enum class Conversion { kWorks, kExitsBefore, kExitsAfter, kHangs };
  // A failure concerns one call. After a crash, no call of that step has an effect.
  enum class Fault { kNone, kFailure, kCrash };

  // etcd runs.
  explicit SwitchMachine(DataLayout layout);

  // Opens the record anew, as each `etcddutl cluster machine` does.
  template <typename Work>
  absl::Status Take(Work work) {
    auto member = OpenRecord();
    absl::Status result = member.ok() ? work(*member) : member.status();
    EndStep();
    return result;
  }

  // In the next step. Calls count from 0; only those that change something can crash.
  void Inject(Fault fault, int call);
  bool has_injected() const { return has_injected_; }
  void Reboot();
  // Lets the servers work for a second.
  void Pause() override;

  // Adds a file that must never be lost.
  void AddFile(const std::string& path);
  // Each file that was ever added or written by a server exists somewhere.
  void CheckNoFileIsLost() const;
  // The one that runs now, and would run after a reboot.
  Server Running() const;
  bool IsConverted() const;
  std::string Path(const std::string& name) const { return dir_.Path(name); }
  std::string RecordPath() const { return Path("etc/.switch"); }

  Conversion conversion = Conversion::kWorks;
  bool can_join = true;
  SwitchRecord first;
  std::map<std::string, std::string> settings;
  Account etcdd;
  // What the services were given.
  std::map<std::string, std::string> variables_to_join;
  std::vector<std::string> required_mounts;

 private:
  struct Unit {
    bool can_start = false;
    Service state = Service::kStopped;
  };

  absl::StatusOr<MemberSwitch> OpenRecord();
  void EndStep();
  absl::Status BeforeRead();
  absl::Status BeforeChange();
  void CheckServers() const;
  void CheckData(const std::string& data_dir, Account owner) const;
  std::string WalOf(const std::string& data_dir) const;
  void WriteDataOfEtcd();
  void Convert();
  void WriteAs(Account owner, const std::string& path, const std::string& content) const;
  std::string NewContent(const std::string& path);

  absl::StatusOr<std::unique_ptr<base::File>> Open(const std::string& path,
                                                   base::OpenMode mode) override;
  absl::Status Rename(const std::string& from, const std::string& to) override;
  absl::Status RemoveFile(const std::string& path) override;
  absl::Status RemoveTree(const std::string& path) override;
  absl::Status CreateDirs(const std::string& path) override;
  absl::StatusOr<std::vector<std::string>> List(const std::string& path) override;
  bool Exists(const std::string& path) override;
  absl::Status SyncDir(const std::string& path) override;
  absl::Status CheckWritable(const std::string& path) override;
  bool IsVolume(const std::string& path) override;

  absl::Status Block(const std::string& unit) override;
  absl::Status Start(const std::string& unit) override;
  absl::Status RequireMounts(const std::vector<std::string>& paths) override;
  absl::Status StartOnce(const std::string& unit, const EtcdService& etcd,
                         const std::map<std::string, std::string>& variables) override;
  absl::Status StopOnce(const std::string& unit) override;
  Service StateOf(const std::string& unit) override;
  std::string LastError(const std::string& unit) override;

  const testing::TempDir dir_;
  const DataLayout layout_;
  const std::unique_ptr<base::FileSystem> disk_ = base::NewPosixFileSystem();
  testing::FakeClock clock_;
  std::map<std::string, Unit> units_;
  std::string joining_unit_;
  std::set<std::string> contents_;  // of all files so far; each is unique
  std::set<std::string> unsynced_;  // directories that a rename has changed
  std::string wal_content_;         // that of the present member
  Fault fault_ = Fault::kNone;
  int calls_until_fault_ = 0;
  bool has_injected_ = false;
  bool has_crashed_ = false;
};

}  // namespace etcdd::utl::cluster
