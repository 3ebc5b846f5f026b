#include "tests/cmd/switch_machine.h"

#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/disk/files.h"
#include "server/base/status_macros.h"

namespace etcdd::utl::cluster {
namespace {

namespace stdfs = std::filesystem;

constexpr char kEtcdUnit[] = "etcd.service";
constexpr char kSegment[] = "/0000000000000000-0000000000000000.wal";
constexpr char kDatabase[] = "/member/snap/db";
constexpr char kTakenDatabase[] = "/member/snap/db.taken-over";
constexpr char kFixture[] = "/fixtures/peer/key.pem";

// Only root can give files away.
Account AccountWithId(uint32_t id) {
  return geteuid() == 0 ? Account{id, id + 1} : Account{geteuid(), getegid()};
}

void CreateDirsAs(Account owner, const std::string& path) {
  if (access(path.c_str(), F_OK) == 0) return;
  CreateDirsAs(owner, base::ParentOf(path));
  ASSERT_EQ(mkdir(path.c_str(), 0700), 0) << path;
  ASSERT_EQ(chown(path.c_str(), owner.user, owner.group), 0) << path;
}

std::string FirstLine(const std::string& path) {
  std::string line;
  std::getline(std::ifstream(path), line);
  return line;
}

}  // namespace

SwitchMachine::SwitchMachine(DataLayout layout) : etcdd(AccountWithId(4200)), layout_(layout) {
  const Account etcd = AccountWithId(4100);
  first.etcd = {kEtcdUnit,
                "/usr/bin/etcd",
                etcd.user,
                etcd.group,
                "",
                Path("etcd/default"),
                layout.has_wal_dir ? Path("wal") : ""};
  settings["ETCD_DATA_DIR"] = layout.is_in_place ? first.etcd.data_dir : Path("etcdd");
  if (layout.has_wal_dir) settings["ETCD_WAL_DIR"] = first.etcd.wal_dir;
  stdfs::create_directory(Path("etc"));
  AddFile(first.etcd.data_dir + "/notes.txt");
  if (layout.has_linked_member) {
    WriteAs(etcd, Path("disk/README"), NewContent("README"));
    stdfs::create_directory_symlink(Path("disk"), first.etcd.data_dir + "/member");
  }
  if (layout.has_fixtures) AddFile(first.etcd.data_dir + kFixture);
  WriteDataOfEtcd();
  units_[kEtcdUnit] = {true, Service::kReady};
  units_[kEtcddUnit] = {};
}

std::string SwitchMachine::NewContent(const std::string& path) {
  return *contents_.insert(absl::StrCat(contents_.size(), " ", path)).first;
}

void SwitchMachine::WriteAs(Account owner, const std::string& path,
                            const std::string& content) const {
  CreateDirsAs(owner, base::ParentOf(path));
  std::ofstream(path) << content;
  ASSERT_EQ(chown(path.c_str(), owner.user, owner.group), 0) << path;
}

void SwitchMachine::AddFile(const std::string& path) {
  WriteAs({first.etcd.user, first.etcd.group}, path, NewContent(path));
}

std::string SwitchMachine::WalOf(const std::string& data_dir) const {
  return layout_.has_wal_dir ? first.etcd.wal_dir : data_dir + "/member/wal";
}

void SwitchMachine::WriteDataOfEtcd() {
  AddFile(first.etcd.data_dir + kDatabase);
  AddFile(first.etcd.data_dir + "/member/snap/1.snap");
  AddFile(WalOf(first.etcd.data_dir) + kSegment);
  wal_content_ = FirstLine(WalOf(first.etcd.data_dir) + kSegment);
}

// One stage of TakeOverEtcd, in which the rename of the database is final.
void SwitchMachine::Convert() {
  Unit& unit = units_[kEtcddUnit];
  if (unit.state != Service::kStarting || conversion == Conversion::kHangs) return;
  const std::string& data_dir = settings.at("ETCD_DATA_DIR");
  const std::string kept = data_dir + "/member/member.etcd";
  if (stdfs::is_regular_file(data_dir + kDatabase)) {
    EXPECT_FALSE(stdfs::exists(kept)) << "a take-over refuses that";
    if (conversion == Conversion::kExitsBefore) {
      unit.state = Service::kFailing;
    } else if (!stdfs::exists(kept + ".tmp")) {
      WriteAs(etcdd, kept + ".tmp/snap/1.snap", "a copy");
    } else {
      stdfs::rename(data_dir + kDatabase, data_dir + kTakenDatabase);
    }
  } else if (conversion == Conversion::kExitsAfter) {
    unit.state = Service::kFailing;
  } else if (stdfs::exists(data_dir + kTakenDatabase)) {
    WriteAs(etcdd, data_dir + kDatabase + "/etcdd.db/CURRENT", NewContent("CURRENT"));
    WriteAs(etcdd, data_dir + "/member/etcdd.version", "1");
    stdfs::rename(kept + ".tmp", kept);
    stdfs::rename(data_dir + kTakenDatabase, kept + "/snap/db");
  } else {
    unit.state = Service::kReady;
  }
}

bool SwitchMachine::IsConverted() const {
  const std::string& data_dir = settings.at("ETCD_DATA_DIR");
  return stdfs::is_directory(data_dir + kDatabase) || stdfs::exists(data_dir + kTakenDatabase);
}

SwitchMachine::Server SwitchMachine::Running() const {
  const auto runs = [this](const char* name) {
    return units_.at(name).can_start && units_.at(name).state != Service::kStopped;
  };
  if (runs(kEtcdUnit)) return Server::kEtcd;
  return runs(kEtcddUnit) ? Server::kEtcdd : Server::kNone;
}

void SwitchMachine::CheckData(const std::string& data_dir, Account owner) const {
  ASSERT_EQ(FirstLine(WalOf(data_dir) + kSegment), wal_content_);
  std::vector<std::string> paths = {data_dir,
                                    data_dir + "/member",
                                    data_dir + "/member/snap",
                                    data_dir + "/member/snap/1.snap",
                                    WalOf(data_dir),
                                    WalOf(data_dir) + kSegment};
  if (layout_.has_fixtures) paths.push_back(data_dir + kFixture);
  for (const std::string& path : paths) {
    struct stat found {};
    ASSERT_EQ(stat(path.c_str(), &found), 0) << path;
    ASSERT_TRUE(found.st_uid == owner.user && found.st_gid == owner.group) << path;
  }
}

void SwitchMachine::CheckServers() const {
  int active = 0;
  for (const auto& [name, unit] : units_) {
    if (!unit.can_start && unit.state == Service::kStopped) continue;
    ++active;
    if (name == kEtcddUnit) CheckData(settings.at("ETCD_DATA_DIR"), etcdd);
    if (name != kEtcdUnit) continue;
    ASSERT_TRUE(stdfs::is_regular_file(first.etcd.data_dir + kDatabase));
    CheckData(first.etcd.data_dir, {first.etcd.user, first.etcd.group});
  }
  ASSERT_LE(active, 1);
}

void SwitchMachine::CheckNoFileIsLost() const {
  std::set<std::string> lost = contents_;
  for (const auto& entry : stdfs::recursive_directory_iterator(dir_.path())) {
    if (entry.is_regular_file()) lost.erase(FirstLine(entry.path()));
  }
  ASSERT_TRUE(lost.empty()) << *lost.begin();
}

absl::StatusOr<MemberSwitch> SwitchMachine::OpenRecord() {
  return MemberSwitch::Open({this, this, &clock_, RecordPath(), settings, etcdd}, first);
}

void SwitchMachine::EndStep() {
  fault_ = Fault::kNone;
  has_crashed_ = false;
  CheckServers();
}

void SwitchMachine::Inject(Fault fault, int call) {
  fault_ = fault;
  calls_until_fault_ = call;
}

void SwitchMachine::Reboot() {
  for (auto& [name, unit] : units_) {
    unit.state = unit.can_start ? Service::kStarting : Service::kStopped;
  }
}

absl::Status SwitchMachine::BeforeRead() {
  const bool fails = fault_ == Fault::kFailure && calls_until_fault_-- == 0;
  has_injected_ |= fails;
  return fails || has_crashed_ ? absl::InternalError("an injected fault") : absl::OkStatus();
}

absl::Status SwitchMachine::BeforeChange() {
  if (fault_ == Fault::kCrash && calls_until_fault_-- == 0) has_injected_ = has_crashed_ = true;
  return BeforeRead();
}

absl::StatusOr<std::unique_ptr<base::File>> SwitchMachine::Open(const std::string& path,
                                                                base::OpenMode mode) {
  ETCDD_RETURN_IF_ERROR(mode == base::OpenMode::kRead ? BeforeRead() : BeforeChange());
  return disk_->Open(path, mode);
}

absl::Status SwitchMachine::Rename(const std::string& from, const std::string& to) {
  ETCDD_RETURN_IF_ERROR(BeforeChange());
  unsynced_.insert(base::ParentOf(to));
  return disk_->Rename(from, to);
}

absl::Status SwitchMachine::RemoveFile(const std::string& path) {
  ETCDD_RETURN_IF_ERROR(BeforeChange());
  return disk_->RemoveFile(path);
}

absl::Status SwitchMachine::RemoveTree(const std::string& path) {
  ETCDD_RETURN_IF_ERROR(BeforeChange());
  return disk_->RemoveTree(path);
}

absl::Status SwitchMachine::CreateDirs(const std::string& path) {
  ETCDD_RETURN_IF_ERROR(BeforeChange());
  return disk_->CreateDirs(path);
}

absl::StatusOr<std::vector<std::string>> SwitchMachine::List(const std::string& path) {
  ETCDD_RETURN_IF_ERROR(BeforeRead());
  return disk_->List(path);
}

bool SwitchMachine::Exists(const std::string& path) { return disk_->Exists(path); }

absl::Status SwitchMachine::SyncDir(const std::string& path) {
  ETCDD_RETURN_IF_ERROR(BeforeRead());
  unsynced_.erase(path);
  return disk_->SyncDir(path);
}

absl::Status SwitchMachine::CheckWritable(const std::string& path) {
  ETCDD_RETURN_IF_ERROR(BeforeRead());
  return disk_->CheckWritable(path);
}

bool SwitchMachine::IsVolume(const std::string& path) { return base::IsVolume(*disk_, path); }

absl::Status SwitchMachine::Block(const std::string& unit) {
  EXPECT_TRUE(has_crashed_ || Exists(RecordPath())) << "the record comes first";
  ETCDD_RETURN_IF_ERROR(BeforeChange());
  units_.at(unit).can_start = false;
  ETCDD_RETURN_IF_ERROR(BeforeChange());
  Convert();  // until the last moment
  units_.at(unit).state = Service::kStopped;
  return absl::OkStatus();
}

absl::Status SwitchMachine::Start(const std::string& unit) {
  EXPECT_TRUE(has_injected_ || unsynced_.empty()) << "a power cut could undo a rename";
  ETCDD_RETURN_IF_ERROR(BeforeChange());
  units_.at(unit).can_start = true;
  CheckServers();
  ETCDD_RETURN_IF_ERROR(BeforeChange());
  if (units_[unit].state != Service::kReady) units_[unit].state = Service::kStarting;
  return absl::OkStatus();
}

absl::Status SwitchMachine::RequireMounts(const std::vector<std::string>& paths) {
  ETCDD_RETURN_IF_ERROR(BeforeChange());
  required_mounts = paths;
  return absl::OkStatus();
}

absl::Status SwitchMachine::StartOnce(const std::string& unit, const EtcdService& etcd,
                                      const std::map<std::string, std::string>& variables) {
  ETCDD_RETURN_IF_ERROR(BeforeChange());
  EXPECT_EQ(units_[unit].state, Service::kStopped) << "systemd refuses a second one";
  EXPECT_EQ(etcd.program, first.etcd.program);
  // It may go on with what an interrupted join has left.
  const bool has_joined = stdfs::is_regular_file(etcd.data_dir + kDatabase);
  EXPECT_EQ(stdfs::exists(etcd.data_dir + kDatabase), has_joined);
  EXPECT_EQ(stdfs::exists(WalOf(etcd.data_dir) + kSegment), has_joined);
  EXPECT_FALSE(stdfs::exists(etcd.data_dir + "/member/etcdd.version"));
  joining_unit_ = unit;
  variables_to_join = variables;
  units_[unit].state = Service::kStarting;
  CheckServers();
  return absl::OkStatus();
}

absl::Status SwitchMachine::StopOnce(const std::string& unit) {
  ETCDD_RETURN_IF_ERROR(BeforeChange());
  units_.at(unit).state = Service::kStopped;
  return absl::OkStatus();
}

// The real one shows a failure of systemctl in the same way.
Service SwitchMachine::StateOf(const std::string& unit) {
  const bool may_fail = unit == kEtcddUnit || has_crashed_;
  return may_fail && !BeforeRead().ok() ? Service::kStopped : units_[unit].state;
}

std::string SwitchMachine::LastError(const std::string& unit) { return "the log of " + unit; }

void SwitchMachine::Pause() {
  clock_.AdvanceBy(absl::Seconds(1));
  if (!BeforeChange().ok()) return;
  Convert();
  if (joining_unit_.empty() || units_[joining_unit_].state != Service::kStarting) return;
  units_[joining_unit_].state = can_join ? Service::kReady : Service::kStopped;
  if (can_join && !stdfs::exists(first.etcd.data_dir + kDatabase)) WriteDataOfEtcd();
}

}  // namespace etcdd::utl::cluster
