#include "server/lifecycle/repair/owner.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "proto/wal_metadata.pb.h"
#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/member/replacement.h"
#include "server/membership/member.h"
#include "server/start/damage.h"
#include "wal/replay.h"

namespace etcdd::repair {
namespace {

// Behind some routers a member does not reach its own peer URLs, and waits so long at each start.
constexpr absl::Duration kTwinWaitInOwnDirectory = absl::Milliseconds(250);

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

// nullopt: the file is missing or damaged.
absl::StatusOr<std::optional<Owner>> ReadOwnerFile(base::FileSystem& fs,
                                                   const server::DataDir& dir) {
  if (!fs.Exists(OwnerPath(dir))) return std::nullopt;
  const absl::StatusOr<std::string> content = base::ReadFile(fs, OwnerPath(dir));
  if (absl::IsDataLoss(content.status())) return std::nullopt;
  ETCDD_RETURN_IF_ERROR(content.status());
  const std::string text = base::WithoutChecksum(*content).value_or("");
  const auto object = nlohmann::json::parse(text, nullptr, false);
  if (!object.is_object()) return std::nullopt;
  Place place;
  absl::CUnescape(object.value("data-dir", ""), &place.data_dir);
  absl::CUnescape(object.value("wal-dir", ""), &place.wal_dir);
  place.wal_has_device = object.value("wal-has-device", false);
  return Owner{membership::MemberIdFromText(object.value("member-id", "")),
               membership::MemberIdFromText(object.value("cluster-id", "")), std::move(place),
               object.value("peer-urls", std::vector<std::string>())};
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
  const absl::Status end = server::LogDamage(
      wal::ScanSegments(absl::MakeSpan(segment), /*ends_log=*/true, visit).status());
  if (metadata.nodeid() != 0) return Owner{metadata.nodeid(), metadata.clusterid(), {}, {}};
  if (end.ok() || absl::IsCancelled(end) || server::PartDamagedBy(end)) return std::nullopt;
  return end;
}

std::string DescribeOwner(const Owner& owner) {
  return server::IdentityText(owner.cluster_id, owner.member_id);
}

std::string DescribeLogPlace(const Place& place) {
  return absl::StrCat(place.wal_dir.empty() ? "the data directory" : place.wal_dir,
                      place.wal_has_device ? ", on another disk than" : ", on the same disk as",
                      " the storage");
}

// All that etcd and etcdd 0.2 tell: whether some member of the owner's cluster answers at URLs
// that it lists as the owner's.
bool MayAnswerAsOwner(server::Host& host, const Owner& owner, absl::Duration timeout) {
  const auto reply = host.Ask(owner.peer_urls, {"GET", "/members", {}, {}, {}}, timeout);
  if (!reply.ok() || reply->status != 200 ||
      membership::MemberIdFromText(reply->cluster_id) != owner.cluster_id) {
    return false;
  }
  const auto is_owner = [&owner](const membership::Member& member) {
    return member.id == owner.member_id &&
           std::ranges::is_permutation(member.peer_urls, owner.peer_urls);
  };
  const auto members = membership::MembersFromJson(reply->body);
  return members.ok() && std::ranges::any_of(*members, is_owner);
}

}  // namespace

Place FindPlace(server::Host& host, const server::DataDir& dir) {
  const std::string root = host.Locate(dir.root()).path;
  const server::Host::Location wal = host.Locate(dir.WalDir());
  return {root, wal.path == server::DataDir(root).WalDir() ? "" : wal.path,
          wal.device != host.Locate(dir.SnapDir()).device};
}

absl::Status CheckLogPlace(server::Host& host, const server::DataDir& dir, const Owner& owner) {
  const Place& last = owner.place;
  const Place here = FindPlace(host, dir);
  const bool same = last.wal_dir == here.wal_dir && last.wal_has_device == here.wal_has_device;
  if (same || last.data_dir.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("This may be an old log: it is in ", DescribeLogPlace(here),
                   ", but the member last had it in ", DescribeLogPlace(last),
                   ". Correct --wal-dir or mount the disk, and start the member again. ",
                   "If you have moved the log, run `rm ", OwnerPath(dir), "` first"));
}

std::string OwnerPath(const server::DataDir& dir) {
  return base::JoinPath(dir.SnapDir(), "etcdd.owner");
}

absl::Status RecordOwner(base::FileSystem& fs, const server::DataDir& dir, const Owner& owner) {
  const std::string text = EncodeOwner(owner);
  if (base::ReadFile(fs, OwnerPath(dir)).value_or("") == text) return absl::OkStatus();
  return base::WriteDurably(fs, OwnerPath(dir), text);
}

absl::StatusOr<std::optional<Owner>> FindOwner(base::FileSystem& fs, const server::DataDir& dir) {
  ETCDD_ASSIGN_OR_RETURN(std::optional<Owner> owner, ReadOwnerFile(fs, dir));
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

absl::Status CheckNoTwin(server::Host& host, const server::Config& config, const Owner& owner) {
  if (owner.peer_urls.empty()) return absl::OkStatus();
  const bool in_own_directory =
      owner.place.data_dir == host.Locate(server::DataDir(config.data_dir).root()).path;
  const absl::Duration timeout =
      in_own_directory ? kTwinWaitInOwnDirectory : config.timeouts().QuestionAtStart();
  const auto reply = host.Ask(owner.peer_urls, {"GET", server::kIdentityPath, {}, {}, {}}, timeout);
  if (!reply.ok()) return absl::OkStatus();
  if (reply->status != 404) {
    // The URLs may have gone to another member.
    if (reply->body != DescribeOwner(owner)) return absl::OkStatus();
  } else if (!MayAnswerAsOwner(host, owner, timeout)) {
    return absl::OkStatus();
  } else if (in_own_directory) {
    ETCDD_LOG(kWarn,
              "another process of this cluster answers at the peer URLs of this member; if it is "
              "the same member, stop one of the two",
              {{"peer-urls", owner.peer_urls}});
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(absl::StrCat(
      DescribeOwner(owner), " runs already, at ", absl::StrJoin(owner.peer_urls, ","), ", so ",
      config.data_dir,
      " is a copy of its directory. To add a member, run `etcdctl member add` and ",
      "start with an empty directory. To read the copy, run `etcddutl snapshot export ",
      config.data_dir, " FILE` and restore that"));
}

}  // namespace etcdd::repair
