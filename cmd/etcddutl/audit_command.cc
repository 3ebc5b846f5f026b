#include <algorithm>
#include <cstdio>
#include <memory>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "cmd/etcddutl/member_settings.h"
#include "cmd/etcddutl/subcommands.h"
#include "server/base/status_macros.h"
#include "server/rpc/audit/verify.h"

namespace etcdd::utl {
namespace {

struct AuditFlags {
  std::vector<std::string> paths;
  std::string hash;
};

std::string ChainAsText(const audit::Verdict& verdict) {
  std::string text = absl::StrFormat("The chain is whole: seq %d to %d in %d %s.\nLast hash: %s\n",
                                     verdict.first_seq, verdict.last.seq, verdict.files,
                                     verdict.files == 1 ? "file" : "files", verdict.last.hash);
  if (verdict.first_seq > 1) text += "Earlier lines are not in these files.\n";
  const auto tell = [&text](const char* what, uint64_t count, const char* more) {
    if (count > 0) absl::StrAppend(&text, what, ": ", count, ".", more, "\n");
  };
  tell("Lines that the member dropped", verdict.dropped_lines, "");
  tell("Lines of callers without a login that were only counted", verdict.omitted_lines, "");
  tell("Starts after a crash", verdict.crashes, " The last lines before each may be missing.");
  tell("Gaps", verdict.gaps, " Look for their entries in the logs of the other members.");
  if (verdict.has_torn_end) text += "The last line is unfinished, and was not checked.\n";
  return text;
}

std::string ChainAsJson(const audit::Verdict& verdict) {
  return absl::StrFormat(R"({"files":%d,"lines":%d,"first_seq":%d,"last_seq":%d,"last_hash":"%s",)"
                         R"("dropped_lines":%d,"crashes":%d,"torn_end":%s,)"
                         R"("omitted_lines":%d,"gaps":%d}%s)",
                         verdict.files, verdict.lines, verdict.first_seq, verdict.last.seq,
                         verdict.last.hash, verdict.dropped_lines, verdict.crashes,
                         verdict.has_torn_end ? "true" : "false", verdict.omitted_lines,
                         verdict.gaps, "\n");
}

bool IsEachWhole(base::FileSystem& fs, const std::vector<std::string>& paths) {
  return std::all_of(paths.begin(), paths.end(),
                     [&fs](const std::string& path) { return audit::Verify(fs, {path}).ok(); });
}

absl::Status VerifyAuditLog(const AuditFlags& flags, const std::string& form) {
  if (form != "simple" && form != "json") {
    return absl::InvalidArgumentError("audit verify prints simple or json");
  }
  const std::unique_ptr<base::FileSystem> fs = base::NewPosixFileSystem();
  const std::vector<std::string>& paths = flags.paths;
  const auto pause = [] { absl::SleepFor(absl::Milliseconds(10)); };
  const absl::StatusOr<audit::Verdict> checked =
      paths.size() == 1 ? audit::VerifyWithRotatedFiles(*fs, paths.front(), pause, flags.hash)
                        : audit::Verify(*fs, paths, flags.hash);
  if (absl::IsDataLoss(checked.status()) && paths.size() > 1 && IsEachWhole(*fs, paths)) {
    return absl::DataLossError(absl::StrCat(
        "each file is whole, but they are not one chain. Each member has a chain of its own: check "
        "each member's log alone.\nIf these are one member's files, oldest first: ",
        checked.status().message()));
  }
  ETCDD_RETURN_IF_ERROR(checked.status());
  const audit::Verdict& verdict = *checked;
  if (verdict.lines == 0) {
    return absl::DataLossError(absl::StrCat(paths.back(), " holds no line of an audit log"));
  }
  if (!flags.hash.empty() && !verdict.has_wanted_hash) {
    return absl::DataLossError(
        "no line has the hash of --hash: the log was cut or written anew, or that line's file "
        "was rotated away");
  }
  const auto print = form == "json" ? ChainAsJson : ChainAsText;
  std::fputs(print(verdict).c_str(), stdout);
  return absl::OkStatus();
}

}  // namespace

void AddAuditCommand(CLI::App& app, const std::string& form, std::function<absl::Status()>& run) {
  CLI::App& verify = *app.add_subcommand("audit", "Verify an audit log")
                          ->add_subcommand("verify", "Verify the hash chain of an audit log");
  const auto flags = std::make_shared<AuditFlags>();
  verify
      .add_option(
          "FILE", flags->paths,
          "Audit log, read with its rotated files; or several files of one member, oldest first")
      ->required()
      ->multi_option_policy(CLI::MultiOptionPolicy::TakeAll);
  verify.add_option("--hash", flags->hash, "Require this hash, printed by an earlier verify");
  AddSettingsFlags(verify);
  RequireUnlessSettings(verify, "FILE");
  const auto work = [&verify, &form, flags]() -> absl::Status {
    if (flags->paths.empty()) {
      ETCDD_ASSIGN_OR_RETURN(const server::Config config, ReadSettings(verify));
      if (!config.audit_log.path.starts_with('/')) {
        return absl::FailedPreconditionError(
            "the member's settings name no audit log by its full path. Give FILE");
      }
      flags->paths = {config.audit_log.path};
    }
    return VerifyAuditLog(*flags, form);
  };
  verify.callback([&run, work] { run = work; });
}

}  // namespace etcdd::utl
