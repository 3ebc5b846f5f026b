#include "server/healing/owner.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "proto/wal_metadata.pb.h"
#include "server/base/crc32c.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/healing/damage_note.h"
#include "server/membership/member.h"
#include "server/start/damage.h"
#include "wal/replay.h"

namespace etcdd::healing {
namespace {

std::string Checksummed(const std::string& text) {
  return absl::StrCat(absl::Hex(base::Crc32c(0, text), absl::kZeroPad8), " ", text);
}

std::string EncodeOwner(const Owner& owner) {
  nlohmann::ordered_json object;
  object["member-id"] = base::LogId(owner.member_id);
  object["cluster-id"] = base::LogId(owner.cluster_id);
  object["peer-urls"] = owner.peer_urls;
  // A path need not be UTF-8, as JSON must.
  return Checksummed(
      absl::StrCat(object.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace),
                   "\n", owner.data_dir));
}

// nullopt: the file is missing or damaged.
absl::StatusOr<std::optional<Owner>> ReadOwnerFile(base::FileSystem& fs,
                                                   const server::DataDir& dir) {
  if (!fs.Exists(OwnerPath(dir))) return std::nullopt;
  const absl::StatusOr<std::string> content = base::ReadFile(fs, OwnerPath(dir));
  if (absl::IsDataLoss(content.status())) return std::nullopt;
  ETCDD_RETURN_IF_ERROR(content.status());
  const std::string text = content->substr(content->find(' ') + 1);
  const size_t line_end = text.find('\n');
  const auto object = nlohmann::json::parse(text.substr(0, line_end), nullptr, false);
  if (*content != Checksummed(text) || !object.is_object()) return std::nullopt;
  return Owner{membership::MemberIdFromText(object.value("member-id", "")),
               membership::MemberIdFromText(object.value("cluster-id", "")),
               text.substr(line_end + 1), object.value("peer-urls", std::vector<std::string>())};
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
  return absl::StrCat("member ", base::LogId(owner.member_id), " of cluster ",
                      base::LogId(owner.cluster_id));
}

}  // namespace

std::string OwnerPath(const server::DataDir& dir) {
  return base::JoinPath(dir.SnapDir(), "etcdd.owner");
}

absl::Status RecordOwner(base::FileSystem& fs, const server::DataDir& dir, const Owner& owner) {
  const std::string text = EncodeOwner(owner);
  if (base::ReadFile(fs, OwnerPath(dir)).value_or("") == text) return absl::OkStatus();
  return WriteDurably(fs, OwnerPath(dir), text);
}

absl::StatusOr<std::optional<Owner>> FindOwner(base::FileSystem& fs, const server::DataDir& dir) {
  ETCDD_ASSIGN_OR_RETURN(std::optional<Owner> owner, ReadOwnerFile(fs, dir));
  std::string source = OwnerPath(dir);
  const auto names = wal::ListSegments(fs, dir.WalDir());
  if (absl::IsNotFound(names.status())) return owner;
  ETCDD_RETURN_IF_ERROR(names.status());
  for (const wal::SegmentName& name : *names) {
    ETCDD_ASSIGN_OR_RETURN(const auto logged, ReadSegmentOwner(fs, dir.WalDir(), name));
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
  const auto reply = host.Ask(owner.peer_urls, {"GET", "/members", {}, {}, {}},
                              config.timeouts().QuestionAtStart());
  if (!reply.ok() || reply->status != 200 ||
      membership::MemberIdFromText(reply->cluster_id) != owner.cluster_id) {
    return absl::OkStatus();
  }
  // The URLs may have gone to another member.
  const auto is_owner = [&owner](const membership::Member& member) {
    return member.id == owner.member_id &&
           std::ranges::is_permutation(member.peer_urls, owner.peer_urls);
  };
  const auto members = membership::MembersFromJson(reply->body);
  if (!members.ok() || std::ranges::none_of(*members, is_owner)) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      DescribeOwner(owner), " runs already, at ", absl::StrJoin(owner.peer_urls, ","), ", so ",
      config.data_dir,
      " is a copy of its directory. To add a member, run `etcdctl member add` and ",
      "start with an empty directory. To read the copy, run `etcddutl snapshot export ",
      config.data_dir, " FILE` and restore that"));
}

}  // namespace etcdd::healing
