#include "server/datadir/failover_record.h"

#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "server/base/abseil.h"
#include "server/base/disk/files.h"
#include "server/base/status_macros.h"
#include "server/config/file_names.h"

namespace etcdd::server {
namespace {

// The first line of the file. The second has the removed ids, and each further one a member's URLs.
// The parser ignores numbers that a later release appends.
template <typename Record, typename Visit>
void ForEachNumber(Record& record, const Visit& visit) {
  const auto visit_all = [&visit](auto&... numbers) { (visit(numbers), ...); };
  visit_all(record.stage, record.bump_revisions, record.asks_peers, record.member_id,
            record.cluster_id, record.bootstrap_id, record.raft_term, record.log_term,
            record.log_index, record.last_revision, record.archived_revision,
            record.last_removal_index, record.bump_step, record.highest_revision, record.seen_term,
            record.seen_index, record.seen_other_entries, record.accepts_later_writes,
            record.written_at_seconds, record.has_heard_all);
}
// 1.2.0 writes only so many.
constexpr size_t kRecordNumbersMin = 11;

}  // namespace

bool FailoverRecord::IsInEffect(const LogFacts& log) const {
  const bool is_alone = log.others.empty() && (log.knows_all_others || log.last_index > log_index);
  return is_alone && log.member_id == member_id && log.raft_term <= raft_term;
}

std::string EncodeFailoverRecord(const FailoverRecord& record) {
  std::vector<uint64_t> numbers;
  ForEachNumber(record, [&](auto number) { numbers.push_back(static_cast<uint64_t>(number)); });
  std::string text =
      absl::StrCat(absl::StrJoin(numbers, " "), "\n", absl::StrJoin(record.removed_ids, " "));
  for (const auto& urls : record.others) absl::StrAppend(&text, "\n", absl::StrJoin(urls, ","));
  return text;
}

std::optional<FailoverRecord> ParseFailoverRecord(std::string_view text) {
  const std::vector<absl::string_view> lines = absl::StrSplit(Abseil(text), '\n');
  if (lines.size() < 2) return std::nullopt;
  const std::vector<absl::string_view> words = absl::StrSplit(lines[0], ' ');
  FailoverRecord record;
  bool is_valid = words.size() >= kRecordNumbersMin;
  size_t at = 0;
  ForEachNumber(record, [&]<typename Field>(Field& field) {
    uint64_t number = 0;
    if (at < words.size()) is_valid &= absl::SimpleAtoi(words[at++], &number);
    field = static_cast<Field>(number);
    is_valid &= static_cast<uint64_t>(field) == number;
  });
  if (!is_valid || record.stage > FailoverRecord::Stage::kClaimed) return std::nullopt;
  if (words.size() == kRecordNumbersMin) record.bump_step = record.bump_revisions;
  for (const absl::string_view word : absl::StrSplit(lines[1], ' ', absl::SkipEmpty())) {
    uint64_t id = 0;
    if (!absl::SimpleAtoi(word, &id)) return std::nullopt;
    record.removed_ids.insert(id);
  }
  for (size_t i = 2; i < lines.size(); ++i) record.others.push_back(absl::StrSplit(lines[i], ','));
  return record;
}

std::string FailoverRecordPath(const DataDir& dir) {
  return base::JoinPath(dir.SnapDir(), kFailoverRecordName);
}

absl::StatusOr<std::optional<FailoverRecord>> ReadFailoverRecord(base::FileSystem& fs,
                                                                 const DataDir& dir) {
  const std::string path = FailoverRecordPath(dir);
  if (!fs.Exists(path)) return std::nullopt;
  ETCDD_ASSIGN_OR_RETURN(const std::string content, base::ReadFile(fs, path));
  std::optional<FailoverRecord> record =
      ParseFailoverRecord(base::WithoutChecksum(content).value_or(""));
  if (!record.has_value()) return absl::DataLossError(path + " is corrupt");
  return record;
}

absl::Status WriteFailoverRecord(base::FileSystem& fs, const DataDir& dir,
                                 const FailoverRecord& record) {
  return base::WriteDurably(fs, FailoverRecordPath(dir),
                            base::WithChecksum(EncodeFailoverRecord(record)));
}

}  // namespace etcdd::server
