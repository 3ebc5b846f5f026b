#include "server/datadir/failover_record.h"

#include <array>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "server/base/abseil.h"
#include "server/base/disk/files.h"
#include "server/base/status_macros.h"
#include "server/datadir/file_names.h"

namespace etcdd::server {
namespace {

// The first line of the file. The second has the removed ids, and each further one a member's URLs.
// The parser ignores numbers that a later release appends.
using RecordNumbers = std::array<uint64_t, 11>;

}  // namespace

bool FailoverRecord::IsInEffect(const LogFacts& log) const {
  const bool is_alone = log.others.empty() && (log.knows_all_others || log.last_index > log_index);
  return is_alone && log.member_id == member_id && log.raft_term <= raft_term;
}

std::string EncodeFailoverRecord(const FailoverRecord& record) {
  const RecordNumbers numbers = {static_cast<uint64_t>(record.stage),
                                 record.bump_revisions,
                                 static_cast<uint64_t>(record.asks_peers),
                                 record.member_id,
                                 record.cluster_id,
                                 record.bootstrap_id,
                                 record.raft_term,
                                 record.log_term,
                                 record.log_index,
                                 static_cast<uint64_t>(record.last_revision),
                                 static_cast<uint64_t>(record.archived_revision)};
  std::string text =
      absl::StrCat(absl::StrJoin(numbers, " "), "\n", absl::StrJoin(record.removed_ids, " "));
  for (const auto& urls : record.others) absl::StrAppend(&text, "\n", absl::StrJoin(urls, ","));
  return text;
}

std::optional<FailoverRecord> ParseFailoverRecord(std::string_view text) {
  const std::vector<absl::string_view> lines = absl::StrSplit(Abseil(text), '\n');
  if (lines.size() < 2) return std::nullopt;
  const std::vector<absl::string_view> words = absl::StrSplit(lines[0], ' ');
  RecordNumbers numbers = {};
  for (size_t i = 0; i < numbers.size(); ++i) {
    if (i >= words.size() || !absl::SimpleAtoi(words[i], &numbers[i])) return std::nullopt;
  }
  const auto [stage, bump, asks, member, cluster, bootstrap, raft_term, log_term, log_index, last,
              archived] = numbers;
  if (stage > static_cast<uint64_t>(FailoverRecord::Stage::kClaimed)) return std::nullopt;
  FailoverRecord record{static_cast<FailoverRecord::Stage>(stage),
                        bump,
                        asks != 0,
                        member,
                        cluster,
                        bootstrap,
                        {},
                        {},
                        raft_term,
                        log_term,
                        log_index,
                        static_cast<int64_t>(last),
                        static_cast<int64_t>(archived)};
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
