#include "server/config/data_dir.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/base/disk/error_number.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/config/file_names.h"
#include "server/config/version.h"

namespace etcdd::server {
namespace {

using base::JoinPath;
using base::WithChecksum;
using base::WriteDurably;

// Names in the directory; none when it is absent.
absl::StatusOr<std::vector<std::string>> NamesIn(base::FileSystem& fs, const std::string& path) {
  absl::StatusOr<std::vector<std::string>> names = fs.List(path);
  if (absl::IsNotFound(names.status())) return std::vector<std::string>();
  if (!names.ok()) {
    return absl::Status(names.status().code(), absl::StrCat("cannot access data directory: ",
                                                            names.status().message()));
  }
  return names;
}

// The number behind "format" of the one JSON object that the file holds. Other keys may follow in
// later versions and are skipped.
absl::StatusOr<int> ReadFormat(base::FileSystem& fs, const std::string& path) {
  ETCDD_ASSIGN_OR_RETURN(const std::string text, base::ReadFile(fs, path));
  constexpr absl::string_view kKey = "\"format\"";
  absl::string_view body = absl::StripAsciiWhitespace(text);
  if (absl::ConsumePrefix(&body, "{") && absl::ConsumeSuffix(&body, "}") &&
      absl::StrContains(body, kKey)) {
    absl::string_view value = body.substr(body.find(kKey) + kKey.size());
    value = absl::StripLeadingAsciiWhitespace(value);
    int format = 0;
    if (absl::ConsumePrefix(&value, ":") &&
        absl::SimpleAtoi(value.substr(0, value.find(',')), &format) && format > 0) {
      return format;
    }
  }
  return absl::DataLossError(
      absl::StrCat(path, " is damaged: it does not name the format of the data directory. A start ",
                   "repairs it if the storage opens; else use `etcddutl check` and `salvage`"));
}

bool HasWal(const std::vector<std::string>& names) {
  return std::any_of(names.begin(), names.end(),
                     [](const std::string& name) { return absl::EndsWith(name, ".wal"); });
}

// Of a cluster of etcd 3.4, when that was the only one to join.
constexpr char kLevelOfEmptyFile[] = "3.4";

// In the place of etcd's database file; for people who look for that.
constexpr char kNotEtcdName[] = "README";
constexpr char kNotEtcdText[] =
    "This is a data directory of etcdd, not of etcd: its database is in ../etcdd.db, and no copy\n"
    "of that is a backup. Take one with\n\n"
    "    etcdctl snapshot save FILE                      # from a running member\n"
    "    etcddutl snapshot export DATA-DIR FILE          # from a stopped one\n\n"
    "which etcd reads as well.\n";

absl::Status KeepEtcdAway(base::FileSystem& fs, const DataDir& dir) {
  const std::string path = JoinPath(dir.EtcdDbFile(), kNotEtcdName);
  if (fs.Exists(path)) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(fs.CreateDirs(dir.EtcdDbFile()));
  ETCDD_ASSIGN_OR_RETURN(auto file, fs.Open(path, base::OpenMode::kTruncate));
  ETCDD_RETURN_IF_ERROR(file->WriteAt(0, kNotEtcdText));
  return fs.SyncDir(dir.SnapDir());
}

// Decides about a member directory without a version file.
absl::StatusOr<DataDirKind> KindWithoutVersion(base::FileSystem& fs, const DataDir& dir) {
  const bool ours = fs.Exists(JoinPath(dir.EtcdDbFile(), kNotEtcdName));
  if (!ours && fs.Exists(dir.EtcdDbFile())) return DataDirKind::kEtcd;
  ETCDD_ASSIGN_OR_RETURN(const BackendDir backend, CurrentBackendDir(fs, dir.SnapDir()));
  if (backend.exists) return DataDirKind::kUnknown;
  ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> inside,
                         NamesIn(fs, JoinPath(dir.MemberDir(), "wal")));
  ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> used, NamesIn(fs, dir.WalDir()));
  return HasWal(inside) || HasWal(used) ? DataDirKind::kUnknown : DataDirKind::kEmpty;
}

}  // namespace

DataDir::DataDir(std::string root, std::string dedicated_wal_dir)
    : root_(base::WithoutLastSlashes(std::move(root))),
      dedicated_wal_dir_(std::move(dedicated_wal_dir)) {}

DataDir FindDataDir(base::FileSystem& fs, const std::string& path, std::string dedicated_wal_dir) {
  DataDir dir(path, std::move(dedicated_wal_dir));
  dir.is_set_aside_ = fs.Exists(JoinPath(path, kVersionFileName)) ||
                      (fs.Exists(JoinPath(path, "snap/db")) && !fs.Exists(dir.MemberDir()));
  return dir;
}

std::string DataDir::MemberDir() const { return is_set_aside_ ? root_ : JoinPath(root_, "member"); }
std::string DataDir::WalDir() const {
  return dedicated_wal_dir_.empty() ? JoinPath(MemberDir(), "wal") : dedicated_wal_dir_;
}
std::string DataDir::SnapDir() const { return JoinPath(MemberDir(), "snap"); }
std::string DataDir::WalEndFile() const { return JoinPath(SnapDir(), kWalEndName); }
std::string DataDir::BackendDir() const { return BackendDirPath(SnapDir(), 0); }
std::string DataDir::LockFile() const { return JoinPath(MemberDir(), kLockFileName); }
std::string DataDir::VersionFile() const { return JoinPath(MemberDir(), kVersionFileName); }
std::string DataDir::EtcdClusterFile() const { return JoinPath(MemberDir(), kEtcdClusterName); }
std::string DataDir::EtcdLogEndFile() const { return JoinPath(MemberDir(), kEtcdLogEndName); }
std::string DataDir::EtcdDbFile() const { return JoinPath(SnapDir(), "db"); }

absl::StatusOr<DataDirFindings> InspectDataDir(base::FileSystem& fs, const DataDir& dir) {
  if (fs.Exists(UnfinishedMarkPath(dir))) {
    return absl::FailedPreconditionError(absl::StrCat(
        "a restore, import or salvage into ", dir.root(), " has not finished. Run it again, or ",
        "set-aside if that was interrupted. If you have put a member's files there since, delete ",
        UnfinishedMarkPath(dir)));
  }
  DataDirFindings findings;
  ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> names, NamesIn(fs, dir.root()));
  for (const std::string& name : names) {
    if (name == "member" || name == "proxy" || name == kKeptMemberName) continue;
    if (name == kBackupScratchName || name == kRemovedMemberName) continue;
    if (name == "fixtures" || name.starts_with(kReplacedMemberPrefix)) continue;
    if (name.starts_with(kUnusedMemberPrefix)) continue;
    findings.unknown_names.push_back(name);
  }
  const bool member = absl::c_linear_search(names, "member") || dir.MemberDir() == dir.root();
  if (absl::c_linear_search(names, "proxy")) {
    findings.kind = member ? DataDirKind::kMemberAndProxy : DataDirKind::kProxy;
    return findings;
  }
  if (!member && !fs.Exists(dir.WalDir())) return findings;
  if (!fs.Exists(dir.VersionFile())) {
    ETCDD_ASSIGN_OR_RETURN(findings.kind, KindWithoutVersion(fs, dir));
    return findings;
  }
  ETCDD_ASSIGN_OR_RETURN(findings.format, ReadFormat(fs, dir.VersionFile()));
  findings.kind =
      findings.format > kDataDirFormat ? DataDirKind::kEtcddNewer : DataDirKind::kEtcdd;
  return findings;
}

absl::Status CheckUsable(const DataDirFindings& findings, const DataDir& dir) {
  switch (findings.kind) {
    case DataDirKind::kEmpty:
    case DataDirKind::kEtcdd:
      return absl::OkStatus();
    case DataDirKind::kEtcddNewer:
      return absl::FailedPreconditionError(absl::StrCat(
          "data directory ", dir.root(), " has format ", findings.format,
          ", this version of etcdd knows formats up to ", kDataDirFormat,
          ": it was written by a newer etcdd. Start that version, or a later one"));
    case DataDirKind::kEtcd:
      return absl::FailedPreconditionError(absl::StrCat(
          "data directory ", dir.root(), " belongs to etcd (it holds ", dir.EtcdDbFile(),
          "). Nothing in it was changed. To go on with it, start etcdd with --take-over-etcd-data, "
          "which keeps etcd's files aside, or make another directory of it by `etcddutl import`"));
    case DataDirKind::kUnknown:
      return absl::FailedPreconditionError(absl::StrCat(
          "data directory ", dir.root(), " (WAL in ", dir.WalDir(), ") holds a member's files, but "
          "neither ", dir.VersionFile(), " nor etcd's ", dir.EtcdDbFile(),
          ". Part of it is missing: check that its disks are mounted. If that part is lost, see "
          R"(docs/membership.md, "Replace a member", or restore the cluster (docs/backup.md))"));
    case DataDirKind::kProxy:
      return absl::FailedPreconditionError(absl::StrCat(
          "data directory ", dir.root(), " belongs to an etcd v2 proxy, which no longer exists. ",
          "Give a --data-dir of its own"));
    case DataDirKind::kMemberAndProxy:
      return absl::FailedPreconditionError(
          absl::StrCat("invalid datadir; both member and proxy directories exist in ", dir.root(),
                       ". Move the one that is not meant away"));
  }
  return absl::InternalError("unknown kind of data directory");
}

absl::Status WriteVersionFile(base::FileSystem& fs, const DataDir& dir) {
  return base::WriteWhole(fs, dir.VersionFile(),
                          absl::StrCat("{\"format\":", kDataDirFormat, ",\"created-by\":\"etcdd ",
                                       std::string(kEtcddVersion), "\"}\n"));
}

absl::Status InitDataDir(base::FileSystem& fs, const DataDir& dir) {
  // A name is durable once its directory is synced: remember which directories get a new one.
  std::vector<std::string> to_sync;
  for (std::string path = dir.root(); !fs.Exists(path) && path != "."; path = ParentOf(path)) {
    to_sync.push_back(ParentOf(path));
  }
  ETCDD_RETURN_IF_ERROR(fs.CreateDirs(dir.MemberDir()));
  if (!fs.Exists(dir.VersionFile())) ETCDD_RETURN_IF_ERROR(WriteVersionFile(fs, dir));
  ETCDD_RETURN_IF_ERROR(fs.SyncDir(dir.MemberDir()));
  ETCDD_RETURN_IF_ERROR(fs.CreateDirs(dir.SnapDir()));
  ETCDD_RETURN_IF_ERROR(KeepEtcdAway(fs, dir));
  ETCDD_RETURN_IF_ERROR(fs.SyncDir(dir.MemberDir()));
  ETCDD_RETURN_IF_ERROR(fs.SyncDir(dir.root()));
  for (const std::string& path : to_sync) ETCDD_RETURN_IF_ERROR(fs.SyncDir(path));
  return absl::OkStatus();
}

absl::StatusOr<std::string> ClusterRelease(base::FileSystem& fs, const DataDir& dir) {
  if (!fs.Exists(dir.EtcdClusterFile())) return "";
  ETCDD_ASSIGN_OR_RETURN(const std::string text, base::ReadFile(fs, dir.EtcdClusterFile()));
  if (text.empty()) return kLevelOfEmptyFile;
  const bool has_no_checksum =
      text.starts_with("3.") && text.find_first_not_of("0123456789.") == std::string::npos;
  if (has_no_checksum) return text;
  if (const auto release = base::WithoutChecksum(text)) return *release;
  return absl::DataLossError(absl::StrCat(dir.EtcdClusterFile(), " is damaged"));
}

absl::Status SetClusterRelease(base::FileSystem& fs, const DataDir& dir,
                               const std::string& release) {
  const absl::StatusOr<std::string> now = ClusterRelease(fs, dir);
  if (now.ok() && *now == release) return absl::OkStatus();
  if (release.empty()) return base::RemoveDurably(fs, dir.EtcdClusterFile());
  return WriteDurably(fs, dir.EtcdClusterFile(), WithChecksum(release));
}

absl::Status NoteLogOfEtcd(base::FileSystem& fs, const DataDir& dir) {
  return WriteDurably(fs, dir.EtcdLogEndFile(), "");
}

absl::StatusOr<uint64_t> EtcdLogEnd(base::FileSystem& fs, const DataDir& dir, uint64_t last_index) {
  if (fs.Exists(dir.EtcdLogEndFile())) {
    ETCDD_ASSIGN_OR_RETURN(const std::string text, base::ReadFile(fs, dir.EtcdLogEndFile()));
    uint64_t end = 0;
    if (absl::SimpleAtoi(base::WithoutChecksum(text).value_or(""), &end)) return end;
  } else if (!fs.Exists(JoinPath(dir.root(), kKeptMemberName))) {
    return uint64_t{0};  // the first release left only that directory as a sign of its take-over
  }
  ETCDD_RETURN_IF_ERROR(
      WriteDurably(fs, dir.EtcdLogEndFile(), WithChecksum(std::to_string(last_index))));
  return last_index;
}

absl::StatusOr<std::unique_ptr<base::File>> TryLockDataDir(base::FileSystem& fs,
                                                           const DataDir& dir) {
  auto opened = fs.Open(dir.LockFile(), base::OpenMode::kCreate);
  if (base::HasErrno(opened.status(), EROFS)) {
    return absl::FailedPreconditionError(absl::StrCat(
        opened.status().message(), ". Check the mount, and see `dmesg`. If the disk has failed, ",
        "copy the directory to another one, and use the copy"));
  }
  ETCDD_ASSIGN_OR_RETURN(auto file, std::move(opened));
  ETCDD_ASSIGN_OR_RETURN(const bool locked, file->TryLock());
  if (!locked) file.reset();
  return file;
}

}  // namespace etcdd::server
