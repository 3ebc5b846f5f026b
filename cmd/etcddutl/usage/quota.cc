#include <unistd.h>

#include <cstdio>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "cmd/etcddutl/connection.h"
#include "cmd/etcddutl/number_flags.h"
#include "cmd/etcddutl/output.h"
#include "cmd/etcddutl/subcommands.h"
#include "cmd/etcddutl/terminal.h"
#include "cmd/etcddutl/usage/levels.h"
#include "cmd/etcddutl/usage/rows.h"
#include "proto/usage.grpc.pb.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {
namespace {

// The first quota waits for an answer of every member, or for its timeout.
constexpr absl::Duration kQuotaTimeout = absl::Seconds(30);
// The feature level of quotas that have no reserve for deletions.
constexpr uint32_t kFirstQuotaLevel = 2;

struct QuotaFlags {
  std::string prefix;
  int64_t bytes = 0;
  int64_t keys = 0;
  int64_t history_bytes = 0;
  bool warn_only = false;
  bool yes = false;
};

template <typename Request, typename Response>
absl::StatusOr<Response> CallQuota(const Connection& connection, client::Client& client,
                                   grpc::Status (v1::Quota::Stub::*method)(grpc::ClientContext*,
                                                                           const Request&,
                                                                           Response*),
                                   const Request& request) {
  const absl::Duration timeout =
      connection.IsGiven("command-timeout") ? client.options().request_timeout : kQuotaTimeout;
  Response response;
  ETCDD_RETURN_IF_ERROR(ExplainMissingService(client.Call(method, request, &response, timeout),
                                              "for quotas all members must run this release"));
  return response;
}

auto ListQuotas(const Connection& connection, client::Client& client) {
  return CallQuota(connection, client, &v1::Quota::Stub::List, v1::QuotaListRequest());
}

std::string LimitFields(const v1::QuotaLimits& limits) {
  return absl::StrCat("\"keys_limit\":", limits.keys(), ",\"bytes_limit\":", limits.bytes(),
                      ",\"history_bytes_limit\":", limits.history_bytes(),
                      ",\"warn_only\":", limits.warn_only() ? "true" : "false");
}

std::string KeysCell(uint64_t use, uint64_t limit) {
  return GroupedNumber(use) + (limit == 0 ? "" : " of " + GroupedNumber(limit));
}

// `step` is 1000 or 1024.
std::string SizeInSteps(uint64_t bytes, uint32_t step) {
  auto size = static_cast<double>(bytes);
  size_t power = 0;
  for (; size >= step; ++power) size /= step;
  if (power == 0) return absl::StrCat(bytes, " B");
  if (step == 1000) return absl::StrFormat("%.4g %cB", size, "kMGTPE"[power - 1]);
  return absl::StrFormat("%.4g %ciB", size, "KMGTPE"[power - 1]);
}

// In the units in which the limit is the rounder number, as it was probably typed.
std::string BytesCell(uint64_t use, uint64_t limit) {
  if (limit == 0) return ShortSize(use);
  const auto in_largest_unit = [limit](uint32_t step) {
    uint64_t number = limit;
    while (number % step == 0) number /= step;
    return number;
  };
  const uint32_t step = in_largest_unit(1024) < in_largest_unit(1000) ? 1024 : 1000;
  return absl::StrCat(SizeInSteps(use, step), " of ", SizeInSteps(limit, step));
}

void WarnIfExceeded(const v1::QuotaStatus& quota) {
  const v1::QuotaLimits& limits = quota.limits();
  const auto warn = [&](const char* flag, uint64_t use, uint64_t limit, auto cell) {
    if (limit == 0 || use <= limit) return;
    std::fprintf(stderr, "Warning: %s is above %s already: %s%s\n",
                 PrefixCell(quota.prefix()).c_str(), flag, cell(use, limit).c_str(),
                 limits.warn_only() ? "" : ". Writes that add to it are refused");
  };
  warn("--keys", quota.keys(), limits.keys(), KeysCell);
  warn("--bytes", quota.bytes(), limits.bytes(), BytesCell);
  warn("--history-bytes", quota.history_bytes(), limits.history_bytes(), BytesCell);
}

void WarnIfNoReserves(const v1::QuotaListResponse& list) {
  if (list.quotas().empty() || list.feature_level() > kFirstQuotaLevel) return;
  std::fputs(
      "Warning: at feature level 2 Kubernetes cannot finish a deletion at a limit. When all "
      "members are upgraded and running, set any quota again to raise the level\n",
      stderr);
}

// Asks before a rise of the feature level. Without a terminal, only --yes agrees. An error: there
// is no agreement, and no quota can be set without the rise.
absl::StatusOr<bool> AgreeToRise(const v1::QuotaListResponse& list, bool yes) {
  const bool is_first = list.feature_level() < kFirstQuotaLevel && list.quotas().empty();
  if (!is_first && list.feature_level() != kFirstQuotaLevel) return false;
  const std::string warning = absl::StrCat(
      "Warning: this raises the cluster's feature level",
      is_first ? "" : " from 2 to 3, if all members support it",
      ". That cannot be undone: ", "etcd and older releases of etcdd can no longer be members");
  if (yes) {
    std::fprintf(stderr, "%s\n", warning.c_str());
    return true;
  }
  if (isatty(STDIN_FILENO) == 0) {
    if (is_first) {
      return absl::FailedPreconditionError(
          "the first quota raises the cluster's feature level. That cannot be undone: etcd and "
          "older releases of etcdd can no longer be members. Nothing was changed; add --yes to "
          "agree");
    }
    std::fputs("The feature level stays at 2. Add --yes to raise it to 3\n", stderr);
    return false;
  }
  if (!is_first) return AskForYes(warning + ". Answer no to set the quota at level 2", stderr);
  if (AskForYes(warning, stderr)) return true;
  return absl::CancelledError("nothing was changed");
}

absl::Status QuotaSet(const QuotaFlags& flags, const Connection& connection) {
  ETCDD_ASSIGN_OR_RETURN(const bool json, WantsJson(connection.Form()));
  if (flags.bytes == 0 && flags.keys == 0 && flags.history_bytes == 0) {
    return absl::InvalidArgumentError("quota set needs --bytes, --keys or --history-bytes");
  }
  v1::QuotaSetRequest request;
  request.set_prefix(flags.prefix);
  v1::QuotaLimits& limits = *request.mutable_limits();
  limits.set_bytes(static_cast<uint64_t>(flags.bytes));
  limits.set_keys(static_cast<uint64_t>(flags.keys));
  limits.set_history_bytes(static_cast<uint64_t>(flags.history_bytes));
  limits.set_warn_only(flags.warn_only);
  ETCDD_ASSIGN_OR_RETURN(const auto client, connection.Connect(/*changes_data=*/true));
  ETCDD_ASSIGN_OR_RETURN(const v1::QuotaListResponse before, ListQuotas(connection, *client));
  ETCDD_ASSIGN_OR_RETURN(const bool rises, AgreeToRise(before, flags.yes));
  request.set_raise_feature_level(rises);
  ETCDD_RETURN_IF_ERROR(CallQuota(connection, *client, &v1::Quota::Stub::Set, request).status());
  if (json) {
    std::printf("{%s,%s}\n", PrefixFields(flags.prefix).c_str(), LimitFields(limits).c_str());
  } else {
    std::printf("Quota of %s set\n", PrefixCell(flags.prefix).c_str());
  }
  std::fflush(stdout);
  if (flags.history_bytes == 0 && !flags.warn_only) {
    std::fputs("Warning: its history has no limit and can fill the store; add --history-bytes\n",
               stderr);
  }
  v1::QuotaListResponse list;
  // The quota is set, whatever becomes of this.
  client->Call(&v1::Quota::Stub::List, v1::QuotaListRequest(), &list).IgnoreError();
  for (const v1::QuotaStatus& quota : list.quotas()) {
    if (quota.prefix() == flags.prefix) WarnIfExceeded(quota);
  }
  WarnIfNoReserves(list);
  return absl::OkStatus();
}

absl::Status QuotaRemove(const QuotaFlags& flags, const Connection& connection) {
  ETCDD_ASSIGN_OR_RETURN(const bool json, WantsJson(connection.Form()));
  v1::QuotaRemoveRequest request;
  request.set_prefix(flags.prefix);
  ETCDD_ASSIGN_OR_RETURN(const auto client, connection.Connect(/*changes_data=*/true));
  ETCDD_RETURN_IF_ERROR(CallQuota(connection, *client, &v1::Quota::Stub::Remove, request).status());
  if (json) {
    std::printf("{%s}\n", PrefixFields(flags.prefix).c_str());
  } else {
    std::printf("Quota of %s removed\n", PrefixCell(flags.prefix).c_str());
  }
  return absl::OkStatus();
}

absl::Status QuotaList(const Connection& connection) {
  ETCDD_ASSIGN_OR_RETURN(const bool json, WantsJson(connection.Form()));
  ETCDD_ASSIGN_OR_RETURN(const auto client, connection.Connect());
  ETCDD_ASSIGN_OR_RETURN(const v1::QuotaListResponse list, ListQuotas(connection, *client));
  std::vector<std::string> objects;
  std::vector<std::vector<std::string>> cells = {{"KEYS", "BYTES", "HISTORY", "MODE", "PREFIX"}};
  for (const v1::QuotaStatus& quota : list.quotas()) {
    const v1::QuotaLimits& limits = quota.limits();
    objects.push_back(absl::StrCat(
        PrefixFields(quota.prefix()), ",\"keys\":", quota.keys(), ",\"bytes\":", quota.bytes(),
        ",\"history_bytes\":", quota.history_bytes(), ",", LimitFields(limits)));
    cells.push_back(
        {KeysCell(quota.keys(), limits.keys()), BytesCell(quota.bytes(), limits.bytes()),
         limits.history_bytes() == 0 ? "-"
                                     : BytesCell(quota.history_bytes(), limits.history_bytes()),
         limits.warn_only() ? "warn" : "refuse", PrefixCell(quota.prefix())});
  }
  json ? PrintJsonList(objects) : PrintColumns(cells);
  WarnIfNoReserves(list);
  return absl::OkStatus();
}

}  // namespace

void AddQuotaCommands(CLI::App& app, std::function<absl::Status()>& run) {
  const auto flags = std::make_shared<QuotaFlags>();
  CLI::App& quota = *app.add_subcommand("quota", "Manage the quotas of key prefixes");
  const Connection connection(quota);
  const auto positive = CLI::Range(int64_t{1}, int64_t{INT64_MAX}).description("");
  const auto size = DecimalSize();

  CLI::App& set = *quota.add_subcommand("set", "Set a prefix's quota, replacing all its limits");
  set.add_option("PREFIX", flags->prefix, "Key prefix; '' for all keys")->required();
  set.add_option("--bytes", flags->bytes, "Maximum size of keys and values, such as 2GiB or 500MB")
      ->transform(size)
      ->check(positive)
      ->type_name("SIZE");
  set.add_option("--keys", flags->keys, "Maximum number of keys")
      ->transform(Decimal())
      ->check(positive);
  set.add_option("--history-bytes", flags->history_bytes,
                 "Maximum size of old revisions. At the limit, puts fail until a compaction")
      ->transform(size)
      ->check(positive)
      ->type_name("SIZE");
  set.add_flag("--warn-only", flags->warn_only,
               "Only warn in the log and metrics; allow all writes");
  set.add_flag("--yes", flags->yes, "Do not ask before raising the cluster's feature level");
  set.callback([=, &run] { run = [=] { return QuotaSet(*flags, connection); }; });

  quota.add_subcommand("list", "List the quotas and their usage")->callback([=, &run] {
    run = [=] { return QuotaList(connection); };
  });

  CLI::App& remove = *quota.add_subcommand("remove", "Remove the quota of a prefix");
  remove.add_option("PREFIX", flags->prefix, "Key prefix of the quota")->required();
  remove.callback([=, &run] { run = [=] { return QuotaRemove(*flags, connection); }; });
}

}  // namespace etcdd::utl
