#include "server/healing/damage_note.h"

#include <nlohmann/json.hpp>
#include <string_view>
#include <utility>

#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/membership/member.h"

namespace etcdd::healing {
namespace {

using server::DamagedPart;

constexpr char kStorage[] = "storage";
constexpr char kLog[] = "log";

constexpr char kFormerId[] = "former-member-id";
constexpr char kOwnUrls[] = "own-peer-urls";
constexpr char kAskedToJoin[] = "asked-to-join";
constexpr char kStaysLearner[] = "stays-learner";
constexpr char kNewId[] = "new-member-id";
constexpr char kCleared[] = "cleared";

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

}  // namespace

std::string NotePath(const server::DataDir& dir) {
  return base::JoinPath(dir.MemberDir(), "etcdd.damaged");
}

absl::StatusOr<std::optional<Damage>> ReadNote(base::FileSystem& fs, const server::DataDir& dir) {
  if (!fs.Exists(NotePath(dir))) return std::nullopt;
  ETCDD_ASSIGN_OR_RETURN(const std::string text, base::ReadFile(fs, NotePath(dir)));
  const auto note = nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
  Damage damage;
  damage.part = DamagedPart::kLog;
  damage.found = NotePath(dir) + ", the note about an unfinished repair, is damaged";
  if (!note.is_object()) return damage;
  if (note.value("part", nlohmann::json()) == kStorage) damage.part = DamagedPart::kStorage;
  const auto found = note.find("found");
  if (found != note.end() && found->is_string()) damage.found = found->get<std::string>();
  damage.others = ParseUrls(note.value("others", nlohmann::json()));
  damage.former_id = ParseId(note, kFormerId);
  const auto own = ParseUrls(nlohmann::json::array({note.value(kOwnUrls, nlohmann::json())}));
  if (!own.empty()) damage.own_urls = own.front();
  damage.asked_to_join = note.value(kAskedToJoin, nlohmann::json()) == true;
  damage.stays_learner = note.value(kStaysLearner, nlohmann::json()) == true;
  damage.new_id = ParseId(note, kNewId);
  damage.cleared = note.value(kCleared, nlohmann::json()) == true;
  return damage;
}

absl::Status WriteNote(base::FileSystem& fs, const server::DataDir& dir, const Damage& damage) {
  nlohmann::ordered_json note;
  note["part"] = NameOf(damage.part);
  note["found"] = damage.found;
  note["others"] = damage.others;
  if (damage.former_id != 0) note[kFormerId] = base::LogId(damage.former_id);
  if (!damage.own_urls.empty()) note[kOwnUrls] = damage.own_urls;
  if (damage.asked_to_join) note[kAskedToJoin] = true;
  if (damage.stays_learner) note[kStaysLearner] = true;
  if (damage.new_id != 0) note[kNewId] = base::LogId(damage.new_id);
  if (damage.cleared) note[kCleared] = true;
  const std::string draft = NotePath(dir) + ".tmp";
  {
    ETCDD_ASSIGN_OR_RETURN(const auto file, fs.Open(draft, base::OpenMode::kTruncate));
    const std::string text =
        note.dump(2, ' ', false, nlohmann::ordered_json::error_handler_t::replace) + "\n";
    ETCDD_RETURN_IF_ERROR(file->WriteAt(0, text));
    ETCDD_RETURN_IF_ERROR(file->Sync());
  }
  ETCDD_RETURN_IF_ERROR(fs.Rename(draft, NotePath(dir)));
  return fs.SyncDir(dir.MemberDir());
}

absl::Status RemoveNote(base::FileSystem& fs, const server::DataDir& dir) {
  if (!fs.Exists(NotePath(dir))) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(fs.RemoveFile(NotePath(dir)));
  return fs.SyncDir(dir.MemberDir());
}

}  // namespace etcdd::healing
