#include "cmd/etcddutl/undo/report.h"

#include <cstdio>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "cmd/etcddutl/output.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/text/utf8.h"

namespace etcdd::undo {
namespace {

// By Outcome.
constexpr const char* kOutcomeTexts[] = {
    "", "it was changed after it was shown", "its lease ended after it was shown",
    "with its compare it is too large for the server", "a controller has made it anew"};

void Put(const std::string& text) { std::fputs(text.c_str(), stdout); }

// As etcdctl prints it.
std::string LeaseText(int64_t id) { return absl::StrFormat("%016x", static_cast<uint64_t>(id)); }

std::string KeyJson(const std::string& key) {
  return absl::StrCat(R"("key":)", utl::JsonText(key),
                      base::IsUtf8(key) ? "" : R"(,"keyBase64":)" + utl::JsonBytes(key));
}

std::string UndoReason(const Difference& one) {
  const std::string then = utl::ShortSize(one.value.size());
  const std::string now = utl::ShortSize(one.bytes_now);
  if (one.action == Action::kRestore) return "deleted since; " + then;
  if (one.action != Action::kRevert) return "created since; " + now;
  return absl::StrCat("changed at revision ", one.mod_revision, "; ", then, " then, ", now, " now");
}

std::string Reason(const Difference& one, const Wording& wording) {
  if (one.gone_lease == 0)
    return one.why_skipped != nullptr ? one.why_skipped : wording.reason(one);
  std::string gone = absl::StrCat("its lease ", LeaseText(one.gone_lease), " is gone");
  return one.is_write() ? absl::StrCat(wording.reason(one), "; ", gone, ", so it gets none") : gone;
}

std::string DifferenceJson(const Difference& one, const Wording& wording) {
  std::string json =
      absl::StrCat(R"({"action":")", wording.actions[static_cast<size_t>(one.action)], "\",",
                   KeyJson(one.key), R"(,"modRevision":)", one.mod_revision);
  if (one.gone_lease != 0)
    absl::StrAppend(&json, R"(,"goneLease":")", LeaseText(one.gone_lease), "\"");
  if (one.why_skipped != nullptr) json += R"(,"reason":)" + utl::JsonText(one.why_skipped);
  return json + "}";
}

std::string SummaryText(const Comparison& comparison) {
  const Plan& plan = comparison.plan;
  const auto count = [&](Action action) { return utl::GroupedNumber(plan.count(action)); };
  std::string text = absl::StrCat(
      "back to revision ", comparison.revision, ", from ",
      comparison.timeline.empty() ? "the history" : "timeline " + comparison.timeline, ": ",
      count(Action::kRestore), " to restore, ", count(Action::kRevert), " to revert, ",
      count(Action::kDelete), " to delete, ", count(Action::kKeep), " to keep\n");
  if (plan.count(Action::kDelete) > 0)
    text += "--keep-new keeps the keys that were created since\n";
  text += GoneLeasesText(plan);
  if (plan.is_range_empty())
    text += "the prefix had no keys then, and has none now; check --prefix\n";
  if (plan.writes() == 0) text += "nothing to put back\n";
  return text;
}

}  // namespace

Wording UndoWording(const Flags& flags, const Comparison& comparison) {
  const std::string& name = flags.namespace_name;
  const bool is_history = comparison.timeline.empty();
  return {{"restore", "revert", "delete", "keep", "skip"},
          UndoReason,
          absl::StrCat(R"("prefix":)", utl::JsonText(flags.prefix),
                       name.empty() ? "" : R"(,"namespace":)" + utl::JsonText(name),
                       R"(,"revision":)", comparison.revision, R"(,"source":)",
                       is_history ? R"("history")" : R"("archive")",
                       is_history ? "" : R"(,"timeline":)" + utl::JsonText(comparison.timeline)),
          SummaryText(comparison)};
}

absl::Status Report::ShowPlan(Plan& plan, const Wording& wording,
                              const std::vector<std::string>& warnings) {
  if (is_json_) Put(absl::StrCat("{", wording.json_fields, R"(,"differences":[)"));
  const char* comma = "";
  absl::Status status = plan.ForEach([&](const Difference& one) {
    Put(is_json_
            ? std::exchange(comma, ",") + DifferenceJson(one, wording)
            : absl::StrFormat("%-8s %s  (%s)\n", wording.actions[static_cast<size_t>(one.action)],
                              utl::ForTerminal(one.key), Reason(one, wording)));
    return absl::OkStatus();
  });
  if (is_json_) {
    Put(R"(],"counts":{)");
    for (size_t i = 0; i < kActionCount; ++i) {
      Put(absl::StrCat(i == 0 ? "\"" : ",\"", wording.actions[i],
                       "\":", plan.count(static_cast<Action>(i))));
    }
    const auto quote = [](std::string* out, const std::string& one) { *out += utl::JsonText(one); };
    Put(absl::StrCat(R"(},"warnings":[)", absl::StrJoin(warnings, ",", quote), R"(],"failed":[)"));
  } else {
    Put(wording.summary);
    for (const std::string& warning : warnings) Put("Warning: " + utl::ForTerminal(warning) + "\n");
  }
  if (std::fflush(stdout) != 0 || std::ferror(stdout) != 0) {
    status.Update(absl::InternalError("cannot print the differences, so nothing was changed"));
  }
  return status;
}

absl::Status Report::Write(Plan& plan, const std::vector<int64_t>& object_order, Cluster& cluster) {
  utl::ProgressBar bar("putting back", utl::ProgressBar::Unit::kItems);
  return PutBack(plan, object_order, cluster, [&](const Difference& write, Outcome outcome) {
    if (outcome != Outcome::kWritten) bar.Wipe();
    Tell(write, outcome);
    bar.Show(written_ + failed_, plan.writes());
  });
}

void Report::Tell(const Difference& write, Outcome outcome) {
  if (outcome == Outcome::kWritten) {
    ++written_;
    return;
  }
  const char* const why = kOutcomeTexts[static_cast<size_t>(outcome)];
  if (outcome == Outcome::kMadeAnew) {
    if (!is_json_) Put(absl::StrCat("kept: ", utl::ForTerminal(write.key), "  (", why, ")\n"));
    return;
  }
  Put(is_json_ ? absl::StrCat(failed_ == 0 ? "{" : ",{", KeyJson(write.key), R"(,"reason":")", why,
                              "\"}")
               : absl::StrCat("not put back: ", utl::ForTerminal(write.key), "  (", why, ")\n"));
  ++failed_;
}

void Report::End(bool is_applied) const {
  if (is_json_) {
    Put(absl::StrCat(R"(],"applied":)", is_applied ? "true" : "false", R"(,"written":)", written_,
                     "}\n"));
  } else if (is_applied) {
    Put(absl::StrCat("put back ", KeyCount(written_), "\n"));
  }
  std::fflush(stdout);
}

std::string GoneLeasesText(const Plan& plan) {
  if (plan.gone_leases() == 0) return "";
  return absl::StrCat(KeyCount(plan.gone_leases()), " skipped because the lease ",
                      "is gone; --without-lease puts such keys back, and they never expire\n");
}

std::string KeyCount(uint64_t count) {
  return absl::StrCat(utl::GroupedNumber(count), count == 1 ? " key" : " keys");
}

}  // namespace etcdd::undo
