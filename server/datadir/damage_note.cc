#include "server/datadir/damage_note.h"

#include <utility>

#include "server/base/disk/files.h"
#include "server/base/json.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/file_names.h"
#include "server/membership/member.h"

namespace etcdd::server {
namespace {

constexpr char kStorage[] = "storage";
constexpr char kLog[] = "log";

constexpr char kMemberId[] = "member-id";
constexpr char kClusterId[] = "cluster-id";
constexpr char kAppliedIndex[] = "applied-index";
constexpr char kStaysLearner[] = "stays-learner";
constexpr char kNewId[] = "new-member-id";
constexpr char kCleared[] = "cleared";
constexpr char kAddedAgain[] = "added-again";
constexpr char kWasRemoved[] = "removed";
constexpr char kNewerTerm[] = "newer-term";
constexpr char kNewerRevision[] = "newer-revision";
// Only etcdd 0.2 writes these two.
constexpr char kFormerId[] = "former-member-id";
constexpr char kAskedToJoin[] = "asked-to-join";

const char* NameOf(DamagedPart part) { return part == DamagedPart::kStorage ? kStorage : kLog; }

std::vector<std::vector<std::string>> ParseUrls(const nlohmann::json& lists) {
  std::vector<std::vector<std::string>> result;
  if (!lists.is_array()) return result;
  for (const nlohmann::json& list : lists) {
    std::vector<std::string> urls;
    if (!list.is_array()) continue;
    for (const nlohmann::json& url : list) {
      if (url.is_string()) urls.push_back(url.get<std::string>());
    }
    if (!urls.empty()) result.push_back(std::move(urls));
  }
  return result;
}

uint64_t ParseId(const nlohmann::json& note, const char* key) {
  const auto id = note.find(key);
  const bool is_text = id != note.end() && id->is_string();
  return is_text ? membership::MemberIdFromText(id->get<std::string>()) : 0;
}

uint64_t ParseCount(const nlohmann::json& note, const char* key) {
  const auto count = note.value(key, nlohmann::json());
  return count.is_number_unsigned() ? count.get<uint64_t>() : 0;
}

}  // namespace

std::string DamageNotePath(const DataDir& dir) {
  return base::JoinPath(dir.MemberDir(), kDamageNoteName);
}

absl::StatusOr<std::optional<Damage>> ReadDamageNote(base::FileSystem& fs, const DataDir& dir) {
  if (!fs.Exists(DamageNotePath(dir))) return std::nullopt;
  ETCDD_ASSIGN_OR_RETURN(const std::string text, base::ReadFile(fs, DamageNotePath(dir)));
  const auto note = base::ParseJson(text);
  Damage damage;
  damage.part = DamagedPart::kLog;
  damage.found = DamageNotePath(dir) + ", the note about an unfinished repair, is damaged";
  if (!note.is_object()) return damage;
  if (note.value("part", nlohmann::json()) == kStorage) damage.part = DamagedPart::kStorage;
  const auto found = note.find("found");
  if (found != note.end() && found->is_string()) damage.found = found->get<std::string>();
  damage.others = ParseUrls(note.value("others", nlohmann::json()));
  const uint64_t former_id = ParseId(note, kFormerId);
  damage.member_id = former_id != 0 ? former_id : ParseId(note, kMemberId);
  damage.cluster_id = ParseId(note, kClusterId);
  damage.applied_index = ParseCount(note, kAppliedIndex);
  damage.removed = note.value(kWasRemoved, nlohmann::json()) == true;
  damage.newer_term = ParseCount(note, kNewerTerm);
  damage.newer_revision = static_cast<int64_t>(ParseCount(note, kNewerRevision));
  // etcdd 0.2 leaves out what is false.
  if (note.contains(kStaysLearner) || note.contains(kAskedToJoin) || former_id != 0) {
    damage.stays_learner = note.value(kStaysLearner, nlohmann::json()) == true;
  }
  damage.new_id = ParseId(note, kNewId);
  damage.added_again = note.value(kAddedAgain, nlohmann::json()) == true;
  damage.cleared = note.value(kCleared, nlohmann::json()) == true;
  return damage;
}

absl::Status WriteDamageNote(base::FileSystem& fs, const DataDir& dir, const Damage& damage) {
  nlohmann::ordered_json note;
  note["part"] = NameOf(damage.part);
  note["found"] = damage.found;
  note["others"] = damage.others;
  if (damage.member_id != 0) note[kMemberId] = base::LogId(damage.member_id);
  if (damage.cluster_id != 0) note[kClusterId] = base::LogId(damage.cluster_id);
  if (damage.applied_index != 0) note[kAppliedIndex] = damage.applied_index;
  if (damage.stays_learner.has_value()) note[kStaysLearner] = *damage.stays_learner;
  if (damage.new_id != 0) note[kNewId] = base::LogId(damage.new_id);
  if (damage.added_again) note[kAddedAgain] = true;
  if (damage.removed && !damage.added_again) {
    note[kWasRemoved] = true;
    note[kNewerTerm] = damage.newer_term;
    note[kNewerRevision] = damage.newer_revision;
  }
  if (damage.cleared) note[kCleared] = true;
  return base::WriteDurably(
      fs, DamageNotePath(dir),
      note.dump(2, ' ', false, nlohmann::ordered_json::error_handler_t::replace) + "\n");
}

absl::Status RemoveDamageNote(base::FileSystem& fs, const DataDir& dir) {
  return base::RemoveDurably(fs, DamageNotePath(dir));
}

}  // namespace etcdd::server
