#include "server/datadir/owner.h"

#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "proto/wal_metadata.pb.h"
#include "server/base/disk/files.h"
#include "server/base/json.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/file_names.h"
#include "server/membership/member.h"
#include "server/start/damage.h"
#include "wal/replay.h"

namespace etcdd::server {
namespace {

std::string EncodeOwner(const Owner& owner) {
  nlohmann::ordered_json object;
  object["member-id"] = base::LogId(owner.member_id);
  object["cluster-id"] = base::LogId(owner.cluster_id);
  object["peer-urls"] = owner.peer_urls;
  // A path need not be UTF-8, as JSON must.
  object["data-dir"] = absl::CEscape(owner.place.data_dir);
  object["wal-dir"] = absl::CEscape(owner.place.wal_dir);
  object["wal-has-device"] = owner.place.wal_has_device;
  return base::WithChecksum(
      object.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace));
}

// nullopt: its first records are damaged.
absl::StatusOr<std::optional<Owner>> ReadSegmentOwner(base::FileSystem& fs, const std::string& dir,
                                                      const wal::SegmentName& name) {
  ETCDD_ASSIGN_OR_RETURN(auto segment,
                         wal::OpenSegments(fs, dir, {name}, wal::SegmentAccess::kRead));
  etcdserverpb::Metadata metadata;
  const auto visit = [&metadata](const wal::Record& record, const wal::RecordPlace& /*place*/) {
    if (record.type != wal::RecordType::kMetadata) return absl::OkStatus();
    if (!metadata.ParseFromString(std::string(record.data))) metadata.Clear();
    return absl::CancelledError("enough");
  };
  const absl::Status end =
      LogDamage(wal::ScanSegments(absl::MakeSpan(segment), /*ends_log=*/true, visit).status());
  if (metadata.nodeid() != 0) return Owner{metadata.nodeid(), metadata.clusterid(), {}, {}};
  if (end.ok() || absl::IsCancelled(end) || PartDamagedBy(end)) return std::nullopt;
  return end;
}

std::string DescribeOwner(const Owner& owner) {
  return absl::StrCat("member ", base::LogId(owner.member_id), " of cluster ",
                      base::LogId(owner.cluster_id));
}

std::string DescribeLogPlace(const FileLocation& place) {
  return absl::StrCat(place.wal_dir.empty() ? "the data directory" : place.wal_dir,
                      place.wal_has_device ? ", on another disk than" : ", on the same disk as",
                      " the storage");
}

// Checks that all segments belong to `owner`. Without one, the first segment names it.
absl::StatusOr<std::optional<Owner>> MatchSegments(base::FileSystem& fs, const DataDir& dir,
                                                   std::optional<Owner> owner) {
  std::string source = OwnerPath(dir);
  const auto names = wal::ListSegments(fs, dir.WalDir());
  if (absl::IsNotFound(names.status())) return owner;
  ETCDD_RETURN_IF_ERROR(names.status());
  for (const wal::SegmentName& name : *names) {
    const auto read = ReadSegmentOwner(fs, dir.WalDir(), name);
    // A start may not need an older segment. If it does, it fails when it reads the log.
    if (!read.ok() && &name == &names->back()) return read.status();
    const std::optional<Owner> logged = read.value_or(std::nullopt);
    if (!logged.has_value()) continue;
    const std::string path = base::JoinPath(dir.WalDir(), wal::FormatSegmentName(name));
    if (!owner.has_value()) {
      owner = logged;
      source = path;
    } else if (logged->member_id != owner->member_id || logged->cluster_id != owner->cluster_id) {
      return absl::FailedPreconditionError(
          absl::StrCat(path, " belongs to ", DescribeOwner(*logged), ", but ", source, " to ",
                       DescribeOwner(*owner),
                       ". Nothing was changed. Give --data-dir and --wal-dir of the same ",
                       "member, and check which disks are mounted there"));
    }
  }
  return owner;
}

// A directory that does not exist would be made on the disk of its parent.
Host::Location LocateOrPredict(Host& host, const std::string& path) {
  const std::string parent = base::ParentOf(path);
  if (host.fs().Exists(path) || parent == path) return host.Locate(path);
  Host::Location location = LocateOrPredict(host, parent);
  location.path = base::JoinPath(location.path, path.substr(path.rfind('/') + 1));
  return location;
}

}  // namespace

FileLocation LocateFiles(Host& host, const DataDir& dir) {
  const std::string root = host.Locate(dir.root()).path;
  const Host::Location wal = LocateOrPredict(host, base::WithoutLastSlashes(dir.WalDir()));
  return {root, wal.path == DataDir(root).WalDir() ? "" : wal.path,
          wal.device != host.Locate(dir.SnapDir()).device};
}

absl::Status CheckLogPlace(Host& host, const DataDir& dir, const Owner& owner) {
  const FileLocation& last = owner.place;
  const FileLocation here = LocateFiles(host, dir);
  const bool same = last.wal_dir == here.wal_dir && last.wal_has_device == here.wal_has_device;
  if (same || last.data_dir.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("This may be an old log: it is in ", DescribeLogPlace(here),
                   ", but the member last had it in ", DescribeLogPlace(last)));
}

std::string OwnerPath(const DataDir& dir) { return base::JoinPath(dir.SnapDir(), kOwnerFileName); }

absl::Status RecordOwner(base::FileSystem& fs, const DataDir& dir, const Owner& owner) {
  const std::string text = EncodeOwner(owner);
  if (base::ReadFile(fs, OwnerPath(dir)).value_or("") == text) return absl::OkStatus();
  return base::WriteDurably(fs, OwnerPath(dir), text);
}

absl::StatusOr<std::optional<Owner>> FindOwner(base::FileSystem& fs, const DataDir& dir) {
  ETCDD_ASSIGN_OR_RETURN(std::optional<Owner> owner, FindStorageOwner(fs, dir));
  return MatchSegments(fs, dir, std::move(owner));
}

absl::StatusOr<std::optional<Owner>> FindStorageOwner(base::FileSystem& fs, const DataDir& dir) {
  if (!fs.Exists(OwnerPath(dir))) return std::nullopt;
  const absl::StatusOr<std::string> content = base::ReadFile(fs, OwnerPath(dir));
  if (absl::IsDataLoss(content.status())) return std::nullopt;
  ETCDD_RETURN_IF_ERROR(content.status());
  const std::string text = base::WithoutChecksum(*content).value_or("");
  const auto object = base::ParseJson(text);
  if (!object.is_object()) return std::nullopt;
  FileLocation place;
  absl::CUnescape(object.value("data-dir", ""), &place.data_dir);
  absl::CUnescape(object.value("wal-dir", ""), &place.wal_dir);
  place.wal_has_device = object.value("wal-has-device", false);
  return Owner{membership::MemberIdFromText(object.value("member-id", "")),
               membership::MemberIdFromText(object.value("cluster-id", "")), std::move(place),
               object.value("peer-urls", std::vector<std::string>())};
}

absl::StatusOr<std::optional<Owner>> FindLogOwner(base::FileSystem& fs, const DataDir& dir) {
  return MatchSegments(fs, dir, std::nullopt);
}

}  // namespace etcdd::server
