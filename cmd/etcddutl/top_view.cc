#include "cmd/etcddutl/top_view.h"

#include <algorithm>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "cmd/etcddutl/output.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/log.h"
#include "server/base/text/json_string.h"

namespace etcdd::utl {
namespace {

using TopOrder = v1::TopRequest::Order;

struct NamedTopTable {
  const char* heading;
  const char* json_name;
  const char* json_key;  // null: its rows are callers
  const v1::TopTable& table;
};

std::vector<NamedTopTable> TablesOf(const v1::TopResponse& top) {
  return {{"CALLER", "callers", nullptr, top.callers()},
          {"CONNECTION", "connections", nullptr, top.connections()},
          {"PREFIX", "prefixes", "prefix", top.prefixes()},
          {"GROUP", "groups", "prefix", top.groups()},
          {"KEY", "keys", "key", top.keys()}};
}

// --- Text ----------------------------------------------------------------------------------------

uint64_t MeasureOf(const v1::TopAmount& amount, TopOrder order) {
  if (order == v1::TopRequest::BYTES) return amount.bytes();
  return order == v1::TopRequest::TIME ? amount.microseconds() : amount.requests();
}

std::string MeasureText(const v1::TopAmount& amount, TopOrder order) {
  if (order == v1::TopRequest::BYTES) return ShortSize(amount.bytes());
  if (order != v1::TopRequest::TIME) return GroupedNumber(amount.requests());
  const double ms = static_cast<double>(amount.microseconds()) / 1000;
  return ms < 1000 ? absl::StrFormat("%.1f ms", ms) : absl::StrFormat("%.1f s", ms / 1000);
}

std::string CallerText(const v1::TopCaller& caller) {
  if (caller.address().empty() && caller.user().empty()) return "the member itself";
  return ForTerminal(absl::StrCat(caller.user().empty() ? "-" : caller.user(), " ",
                                  caller.address(), " ", caller.user_agent()));
}

std::string MemberText(const v1::TopResponse& top, uint64_t id) {
  for (const v1::TopMember& member : top.members()) {
    if (member.id() == id && !member.name().empty()) return ForTerminal(member.name());
  }
  return base::LogId(id);
}

void AppendTopHead(const v1::TopResponse& top, std::string* out) {
  const auto included = std::count_if(top.members().begin(), top.members().end(),
                                      [](const auto& member) { return member.error().empty(); });
  absl::StrAppendFormat(out, "Last %d s, %d of %d members: %s requests, %s, %s\n", top.seconds(),
                        included, top.members_size(),
                        MeasureText(top.total(), v1::TopRequest::REQUESTS),
                        MeasureText(top.total(), v1::TopRequest::BYTES),
                        MeasureText(top.total(), v1::TopRequest::TIME));
  absl::StrAppend(out, top.is_sampled() ? "Requests were sampled: a row is off by at most its "
                                          "ERROR, 99 times in 100.\n"
                                        : "Every request was counted: a row is too low by at most "
                                          "its ERROR.\n");
  for (const v1::TopMember& member : top.members()) {
    if (member.error().empty()) continue;
    absl::StrAppend(out, "Member ", MemberText(top, member.id()),
                    " is missing: ", ForTerminal(member.error()), ".\n");
  }
}

void AppendTopTable(const NamedTopTable& named, uint64_t total, TopOrder order, std::string* out) {
  static constexpr char kRow[] = "%5s %12s %8s %9s %9s  %s\n";
  if (named.table.rows().empty()) return;
  out->push_back('\n');
  absl::StrAppendFormat(out, kRow, "SHARE", "REQUESTS", "BYTES", "TIME", "ERROR", named.heading);
  for (const v1::TopRow& row : named.table.rows()) {
    const double share = static_cast<double>(MeasureOf(row.amount(), order)) /
                         static_cast<double>(std::max<uint64_t>(total, 1));
    const std::string name = named.json_key == nullptr
                                 ? CallerText(row.caller())
                                 : absl::StrCat(ForTerminal(row.key()), row.is_cut() ? "..." : "",
                                                row.is_range() ? " (range)" : "");
    absl::StrAppendFormat(out, kRow, absl::StrFormat("%.0f%%", 100 * share),
                          MeasureText(row.amount(), v1::TopRequest::REQUESTS),
                          MeasureText(row.amount(), v1::TopRequest::BYTES),
                          MeasureText(row.amount(), v1::TopRequest::TIME),
                          MeasureText(row.error(), order), name);
  }
  if (MeasureOf(named.table.unlisted_max(), order) == 0) return;
  absl::StrAppend(out, "      any other: at most ", MeasureText(named.table.unlisted_max(), order),
                  "\n");
}

void AppendTopHolders(const v1::TopResponse& top, std::string* out) {
  static constexpr char kRow[] = "%12s %9s  %s\n";
  if (top.holders().empty()) return;
  out->push_back('\n');
  absl::StrAppendFormat(out, kRow, "MEMORY", "OF USER", "HOLDER");
  for (const v1::TopHolder& holder : top.holders()) {
    absl::StrAppendFormat(
        out, kRow, ShortSize(holder.bytes()), ShortSize(holder.user_bytes()),
        absl::StrCat(CallerText(holder.caller()), "on ", MemberText(top, holder.member_id())));
  }
}

void AppendTopWatchers(const v1::TopResponse& top, std::string* out) {
  static constexpr char kRow[] = "%12s %9s  %-11s  %s\n";
  if (top.watchers().empty()) return absl::StrAppend(out, "\nNo watcher is behind.\n");
  out->push_back('\n');
  absl::StrAppendFormat(out, kRow, "BEHIND", "SEEN", "STATE", "WATCHER");
  for (const v1::TopWatcher& watcher : top.watchers()) {
    absl::StrAppendFormat(
        out, kRow, GroupedNumber(static_cast<uint64_t>(watcher.revisions_behind())),
        watcher.seconds_ago() == 0 ? "now" : absl::StrCat(watcher.seconds_ago(), " s ago"),
        watcher.is_blocked() ? "not reading" : "catching up",
        absl::StrCat(ForTerminal(watcher.key()), watcher.range_end().empty() ? "" : " (range)",
                     " on ", MemberText(top, watcher.member_id()), " by ",
                     CallerText(watcher.caller())));
  }
}

// --- JSON ----------------------------------------------------------------------------------------

std::string Quoted(std::string_view text) {
  std::string json;
  base::AppendExactJsonString(text, &json);
  return json;
}

const char* JsonTruth(bool value) { return value ? "true" : "false"; }

std::string AmountFields(const v1::TopAmount& amount) {
  return absl::StrFormat(R"("requests":%d,"bytes":%d,"seconds":%.6f)", amount.requests(),
                         amount.bytes(), static_cast<double>(amount.microseconds()) / 1e6);
}

std::string CallerFields(const v1::TopCaller& caller) {
  return absl::StrFormat(R"("user":%s,"address":%s,"user_agent":%s)", Quoted(caller.user()),
                         Quoted(caller.address()), Quoted(caller.user_agent()));
}

std::string RowJson(const NamedTopTable& named, const v1::TopRow& row) {
  const std::string name =
      named.json_key == nullptr
          ? CallerFields(row.caller())
          : absl::StrFormat(R"("%s":%s,"range":%s,"cut":%s)", named.json_key, Quoted(row.key()),
                            JsonTruth(row.is_range()), JsonTruth(row.is_cut()));
  return absl::StrFormat(R"({%s,%s,"error":{%s}})", name, AmountFields(row.amount()),
                         AmountFields(row.error()));
}

std::string WatcherJson(const v1::TopWatcher& watcher) {
  return absl::StrFormat(
      R"({"member":"%s",%s,"watch_id":%d,"key":%s,"range_end":%s,"revisions_behind":%d,)"
      R"("seconds_ago":%d,"blocked":%s})",
      base::LogId(watcher.member_id()), CallerFields(watcher.caller()), watcher.watch_id(),
      Quoted(watcher.key()), Quoted(watcher.range_end()), watcher.revisions_behind(),
      watcher.seconds_ago(), JsonTruth(watcher.is_blocked()));
}

std::string HolderJson(const v1::TopHolder& holder) {
  return absl::StrFormat(R"({"member":"%s",%s,"bytes":%d,"user_bytes":%d})",
                         base::LogId(holder.member_id()), CallerFields(holder.caller()),
                         holder.bytes(), holder.user_bytes());
}

std::string MemberJson(const v1::TopMember& member) {
  return absl::StrFormat(R"({"id":"%s","name":%s,"error":%s,"window_seconds":%d,"total":{%s}})",
                         base::LogId(member.id()), Quoted(member.name()), Quoted(member.error()),
                         member.seconds(), AmountFields(member.total()));
}

}  // namespace

std::string TopAsText(const v1::TopResponse& top, TopOrder order) {
  std::string text;
  AppendTopHead(top, &text);
  for (const NamedTopTable& named : TablesOf(top)) {
    AppendTopTable(named, MeasureOf(top.total(), order), order, &text);
  }
  AppendTopHolders(top, &text);
  AppendTopWatchers(top, &text);
  return text;
}

std::string TopAsJson(const v1::TopResponse& top) {
  std::string json =
      absl::StrFormat(R"({"window_seconds":%d,"sampled":%s,"total":{%s})", top.seconds(),
                      JsonTruth(top.is_sampled()), AmountFields(top.total()));
  std::vector<std::string> unlisted;
  for (const NamedTopTable& named : TablesOf(top)) {
    const auto row_json = [&named](const v1::TopRow& row) { return RowJson(named, row); };
    absl::StrAppendFormat(&json, R"(,"%s":%s)", named.json_name,
                          JsonList(named.table.rows(), row_json));
    unlisted.push_back(
        absl::StrFormat(R"("%s":{%s})", named.json_name, AmountFields(named.table.unlisted_max())));
  }
  absl::StrAppendFormat(&json, R"(,"unlisted_max":{%s},"watchers":%s,"holders":%s,"members":%s})",
                        absl::StrJoin(unlisted, ","), JsonList(top.watchers(), WatcherJson),
                        JsonList(top.holders(), HolderJson), JsonList(top.members(), MemberJson));
  return json + "\n";
}

}  // namespace etcdd::utl
