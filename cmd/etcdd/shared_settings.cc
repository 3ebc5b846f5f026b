#include "cmd/etcdd/shared_settings.h"

#include <algorithm>
#include <array>
#include <set>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"

namespace etcdd::cmd {
namespace {

// A name that ends with a dash stands for all that begin with it. Values of other flags are sent to
// peers, so a flag that holds a secret belongs here.
constexpr auto kMayDiffer = std::to_array<std::string_view>(
    {// The member's name, place and role.
     "name", "config-file", "data-dir", "wal-dir", "backup-scratch-dir", "listen-", "socket-",
     "advertise-client-urls", "initial-advertise-peer-urls", "host-whitelist", "standby",
     "leader-priority",
     // Its machine.
     "io-threads", "memory-",
     // They count at one start. server/daemon/health/settings_report.h adds what a rejoin needs.
     "version", "initial-cluster", "initial-cluster-", "join-secret-file", "discovery-",
     "force-new-cluster", "force-new-cluster-", "take-over-etcd-data", "replaced-etcd-release",
     "experimental-join-etcd-cluster", "serve-bootstrap-id", "confirm-no-backup",
     // Operators turn them on to look at one member.
     "logger", "log-", "enable-log-rotation", "warning-", "metrics", "enable-pprof",
     "enable-distributed-tracing", "distributed-tracing-", "enable-console", "console-"});

bool MayDiffer(std::string_view flag) {
  return std::ranges::any_of(kMayDiffer, [flag](std::string_view name) {
    return name.ends_with('-') ? flag.starts_with(name) : flag == name;
  });
}

std::string SetOrNot(bool is_set) { return is_set ? "set" : "not set"; }

std::set<std::string> ItemsOf(const std::string& list) {
  std::set<std::string> items;
  for (const absl::string_view item : absl::StrSplit(list, ',', absl::SkipWhitespace())) {
    items.emplace(absl::StripAsciiWhitespace(item));
  }
  return items;
}

std::string Joined(const std::set<std::string>& items) {
  return items.empty() ? SetOrNot(false) : absl::StrJoin(items, ",");
}

std::string TextOf(const FlagRow& row, const FlagValues& values) {
  if (row.name.ends_with("-file") || row.name.ends_with("-path") || row.name.ends_with("-url")) {
    return SetOrNot(!values.Text(row.name).empty());
  }
  switch (row.type) {
    case FlagType::kBool:
      return SetOrNot(values.Bool(row.name));
    case FlagType::kUint:
    case FlagType::kUint32:
      return absl::StrCat(values.Uint(row.name));
    case FlagType::kInt:
      return absl::StrCat(values.Int(row.name));
    case FlagType::kDuration:
      return absl::FormatDuration(values.Duration(row.name));
    default:
      return Joined(ItemsOf(values.Text(row.name)));
  }
}

// Those of etcd with an effect. 1.5.0 does not list WriteWindow, and would seem to differ.
std::string EnabledGates(const server::FeatureGates& gates) {
  std::set<std::string> names;
  for (const auto& [name, is_on] : {std::pair("CompactHashCheck", gates.compact_hash_check),
                                    {"FastLeaseKeepAlive", gates.fast_lease_keep_alive},
                                    {"InitialCorruptCheck", gates.initial_corrupt_check},
                                    {"LeaseCheckpoint", gates.lease_checkpoint},
                                    {"LeaseCheckpointPersist", gates.lease_checkpoint_persist},
                                    {"PriorityRequest", gates.priority_request},
                                    {"SetMemberLocalAddr", gates.set_member_local_addr}}) {
    if (is_on) names.insert(name);
  }
  return Joined(names);
}

}  // namespace

std::map<std::string, std::string> SharedSettings(const FlagValues& values,
                                                  const server::Config& config) {
  using absl::FormatDuration;
  // Flags whose text is not their value, as when 0 means the default. etcdd 1.0 sends some of these
  // settings, so their texts must not change.
  std::map<std::string, std::string> settings = {
      {"--auth-token", config.auth_token.starts_with("jwt") ? "jwt" : "simple"},
      {"--auto-compaction-retention",
       config.auto_compaction_mode == server::CompactionMode::kPeriodic
           ? FormatDuration(config.auto_compaction_period)
           : absl::StrCat(config.auto_compaction_revisions)},
      {"--backup-base-interval", FormatDuration(config.backup.base_interval)},
      {"--compaction-batch-limit", absl::StrCat(config.compaction_batch_revisions)},
      {"--feature-gates", EnabledGates(config.features)},
      {"--raft-read-timeout", FormatDuration(config.raft_read_timeout)},
      {"--raft-write-timeout", FormatDuration(config.raft_write_timeout)},
      {"--snapshot-catchup-entries", absl::StrCat(config.snapshot_catchup_entries)},
      {"--snapshot-count", absl::StrCat(config.snapshot_count_entries)},
      {"--watch-progress-notify-interval", FormatDuration(config.watch_progress_notify_interval)}};
  if (config.auth_token.starts_with("jwt")) {
    std::set<std::string> options = ItemsOf(config.auth_token);
    std::erase_if(options, [](const std::string& option) {
      return !option.starts_with("sign-method=") && !option.starts_with("ttl=");
    });
    settings["--auth-token jwt"] = Joined(options);
  }
  for (const FlagRow& row : AllFlags()) {
    if (row.support != FlagSupport::kWorks || MayDiffer(row.name)) continue;
    settings.emplace("--" + std::string(row.name), TextOf(row, values));
  }
  return settings;
}

}  // namespace etcdd::cmd
