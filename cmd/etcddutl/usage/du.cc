#include <cstdio>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/connection.h"
#include "cmd/etcddutl/number_flags.h"
#include "cmd/etcddutl/output.h"
#include "cmd/etcddutl/subcommands.h"
#include "cmd/etcddutl/terminal.h"
#include "cmd/etcddutl/usage/levels.h"
#include "cmd/etcddutl/usage/rows.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {
namespace {

struct DuFlags {
  std::string prefix;
  int depth = -1;  // not given
  LevelOptions level;
  std::string consistency = "l";
  std::string data_dir;
  std::string backup;
};

struct DuRow {
  mvcc::LevelEntry entry;
  int depth = 0;
};

// The asked prefix first, and behind each prefix what is below it.
absl::StatusOr<std::vector<DuRow>> CollectRows(const DuFlags& flags, const Levels& levels) {
  int depth_max = flags.depth < 0 ? 1 : flags.depth;
  std::vector<DuRow> rows;
  std::vector<DuRow> left = {{{flags.prefix}, 0}};
  while (!left.empty()) {
    const bool is_first = rows.empty();
    DuRow& row = rows.emplace_back(std::move(left.back()));
    left.pop_back();
    if (!is_first && (row.entry.is_key || row.depth >= depth_max)) continue;
    ETCDD_ASSIGN_OR_RETURN(Level level, levels(row.entry.name, row.depth < depth_max));
    row.entry.usage = level.total;
    if (is_first && level.partial) {
      std::fputs("only the keys that you may read are counted\n", stderr);
    }
    // Such as "/" and "/registry/" for all keys of Kubernetes: by itself it would tell nothing.
    const bool is_passage = level.entries.size() == 1 && row.entry.name.empty();
    if (flags.depth < 0 && is_passage) ++depth_max;
    for (auto entry = level.entries.rbegin(); entry != level.entries.rend(); ++entry) {
      left.push_back({std::move(*entry), row.depth + 1});
    }
  }
  return rows;
}

void PrintDuAsJson(const std::vector<DuRow>& rows) {
  std::vector<std::string> objects;
  objects.reserve(rows.size());
  for (const auto& [entry, depth] : rows) {
    objects.push_back(absl::StrCat(
        PrefixFields(entry.name), ",\"keys\":", entry.usage.keys, ",\"bytes\":", entry.usage.bytes,
        ",\"history_bytes\":", entry.usage.history_bytes, entry.is_key ? ",\"is_key\":true" : ""));
  }
  PrintJsonList(objects);
}

void PrintDuInColumns(const std::vector<DuRow>& rows) {
  std::vector<std::vector<std::string>> cells = {{"KEYS", "BYTES", "HISTORY", "PREFIX"}};
  for (const auto& [entry, depth] : rows) {
    cells.push_back({GroupedNumber(entry.usage.keys), ShortSize(entry.usage.bytes),
                     ShortSize(entry.usage.history_bytes),
                     std::string(2 * static_cast<size_t>(depth), ' ') + PrefixCell(entry.name)});
  }
  PrintColumns(cells);
}

absl::Status Du(const DuFlags& flags, const Connection& connection, bool is_offline) {
  ETCDD_ASSIGN_OR_RETURN(const bool json, WantsJson(connection.Form()));
  if (flags.level.separator.empty()) return absl::InvalidArgumentError("--separator is empty");
  const std::string path = flags.data_dir + flags.backup;  // they exclude each other
  if (is_offline && path.empty()) return absl::InvalidArgumentError("the path is empty");
  if (absl::StrContains(flags.backup, "://")) {
    return absl::InvalidArgumentError(
        "--backup takes a file, not a URL. `etcddutl backup restore URL --to-file FILE "
        "--keep-revision` makes one from an archive");
  }
  ETCDD_ASSIGN_OR_RETURN(const auto levels, is_offline ? LevelsOfFile(path, flags.level)
                                                       : LevelsOfMember(connection, flags.level,
                                                                        flags.consistency == "s"));
  ETCDD_ASSIGN_OR_RETURN(const std::vector<DuRow> rows, CollectRows(flags, levels));
  json ? PrintDuAsJson(rows) : PrintDuInColumns(rows);
  return absl::OkStatus();
}

}  // namespace

void AddDuCommand(CLI::App& app, std::function<absl::Status()>& run) {
  const auto flags = std::make_shared<DuFlags>();
  CLI::App& du = *app.add_subcommand("du", "Show the key count, size and history size by prefix");
  const CLI::Range not_negative(0, INT32_MAX);
  du.add_option("PREFIX", flags->prefix, "Key prefix (default: all keys)");
  du.add_option("--depth", flags->depth, "Levels to show below the prefix (default: 1)")
      ->transform(Decimal())
      ->check(not_negative);
  du.add_option("--limit", flags->level.limit, "Show only the N largest of each level; 0 shows all")
      ->transform(Decimal())
      ->check(not_negative);
  du.add_flag("-a,--all", flags->level.with_keys, "Also list individual keys");
  du.add_option("--separator", flags->level.separator, "Separator of levels")
      ->capture_default_str();
  du.add_option("--consistency", flags->consistency,
                "l: linearizable; s: serializable, which works without a quorum")
      ->check(CLI::IsMember({"l", "s"}));
  CLI::Option* const data_dir = du.add_option(
      "--data-dir", flags->data_dir, "Read this data directory of a stopped etcdd or etcd member");
  CLI::Option* const backup =
      du.add_option("--backup", flags->backup, "Read this snapshot file of etcdd or etcd")
          ->excludes(data_dir);
  const Connection connection(du);
  du.callback([=, &run] {
    const bool is_offline = data_dir->count() + backup->count() > 0;
    run = [=] { return Du(*flags, connection, is_offline); };
  });
}

}  // namespace etcdd::utl
