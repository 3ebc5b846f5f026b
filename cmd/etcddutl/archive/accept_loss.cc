// etcddutl backup accept-loss: records that the operator knows what a timeline lacks.

#include <cstdio>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "cmd/etcddutl/archive/commands.h"
#include "cmd/etcddutl/source.h"
#include "cmd/etcddutl/terminal.h"
#include "server/backup/archive/expiry.h"
#include "server/backup/archive/header.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {

namespace {

absl::Status AcceptLoss(const BackupFlags& flags, const std::string& form) {
  ETCDD_ASSIGN_OR_RETURN(const bool is_json, IsJson(form));
  ETCDD_ASSIGN_OR_RETURN(const OpenedArchive opened, OpenArchive(flags.archive));
  ETCDD_RETURN_IF_ERROR(CheckNotEmpty(opened));
  const replay::RecoveryRequest request{
      flags.archive.timeline, {}, ThisMachine().clock->Wall(), absl::InfiniteDuration()};
  ETCDD_ASSIGN_OR_RETURN(const replay::RecoveryPlan plan, PlanRecovery(opened, request));
  objects::ObjectStore& store = *opened.store;
  // A record with another encryption would stop the members' uploads.
  ETCDD_RETURN_IF_ERROR(archive::OpenFile(store, plan.chain->base, 0).status());

  std::vector<std::string> accepted;
  const archive::Chain* after_gap = nullptr;
  std::vector<std::string> records;
  for (const archive::Chain& chain : plan.timeline->chains) {
    if (plan.gap.empty() || chain.base.end != plan.window.first) continue;
    after_gap = &chain;
    accepted.push_back(plan.gap);
    break;
  }
  for (const archive::Origin& record : archive::AcceptingOrigins(opened.catalog, *plan.timeline)) {
    // Whoever accepts a gap may not mean to have these writes deleted.
    if (!plan.gap.empty()) {
      std::fprintf(stderr,
                   "Warning: timeline %s has writes that this one lacks. `etcddutl backup "
                   "lost-writes` lists them. Run the command again to "
                   "give them up too\n",
                   record.parent->Name().c_str());
      continue;
    }
    records.push_back(record.Name());
    accepted.push_back(absl::StrCat("the writes of timeline ", record.parent->Name(),
                                    " after revision ", record.branch_revision, " expire with it"));
  }

  // "Nothing is lost" would mislead an operator who has named the old timeline.
  if (accepted.empty() && !flags.accept_loss && opened.catalog.IsSuperseded(*plan.timeline)) {
    return absl::FailedPreconditionError(
        absl::StrCat("a later timeline has replaced ", plan.timeline->id.Name(),
                     ". Give the timeline of the cluster that goes on as --keep-timeline"));
  }

  if (!flags.dry_run && !accepted.empty()) {
    if (after_gap != nullptr) {
      ETCDD_RETURN_IF_ERROR(archive::WriteRetentionMark(store, *plan.timeline, *after_gap));
    }
    for (const std::string& name : records) {
      ETCDD_RETURN_IF_ERROR(store.Put(name, archive::EncodeHeader(name, {})));
    }
  }

  std::string text = accepted.empty() ? "nothing is lost\n" : "";
  for (const std::string& one : accepted) {
    absl::StrAppend(&text, flags.dry_run ? "would accept: " : "accepted: ", one, "\n");
  }
  if (is_json) {
    text = absl::StrCat(R"({"dryRun":)", flags.dry_run ? "true" : "false", R"(,"accepted":)",
                        JsonList(accepted, JsonText), "}\n");
  }
  std::fputs(text.c_str(), stdout);
  return absl::OkStatus();
}

}  // namespace

absl::Status BackupAcceptLoss(const BackupFlags& flags, const std::string& form) {
  absl::Status status = AcceptLoss(flags, form);
  if (status.ok() || flags.accept_loss) return status;
  // The errors about the choice of a timeline name the flag that all other commands have.
  return {status.code(),
          absl::StrReplaceAll(status.message(), {{"--timeline", "--keep-timeline"}})};
}

}  // namespace etcdd::utl
