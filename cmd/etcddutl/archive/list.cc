// etcddutl backup list: what the names of an archive's files say can be restored.

#include <array>
#include <cstdio>
#include <string>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/archive/commands.h"
#include "cmd/etcddutl/output.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/abseil.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {
namespace {

using replay::PositionText;
using replay::TimeText;

// By archive::Cause.
constexpr std::array kCauseTexts = {"with this cluster's first backup", "after a gap",
                                    "beside a timeline with another history",
                                    "by --force-new-cluster", "after a jump of the clock"};

const char* WhyBegun(const archive::Timeline& timeline) {
  using Reason = archive::Origin::Reason;
  const Reason reason = timeline.origins.empty() ? Reason::kFirst : timeline.origins.front().reason;
  if (reason == Reason::kRestore) return "by a restore";
  if (reason == Reason::kCopy) return "from a copied or moved directory";
  return kCauseTexts.at(static_cast<size_t>(timeline.cause));
}

std::string ProofText(const std::optional<archive::File>& proof) {
  if (!proof.has_value()) return "not proved yet";
  return (proof->IsOnlyRead() ? "read but not replayed at " : "proved at ") +
         TimeText(proof->proved);
}

std::string TimelineText(const OpenedArchive& opened, const archive::Timeline& timeline) {
  std::string text =
      absl::StrCat("timeline ", timeline.id.Name(), "\n  cluster     ",
                   base::LogId(timeline.id.cluster_id), ", begun ", WhyBegun(timeline), "\n");
  if (timeline.BootstrapId() != 0) {
    absl::StrAppend(&text, "  bootstrap   ", base::LogId(timeline.BootstrapId()), "\n");
  }
  for (const archive::Origin& origin : timeline.origins) {
    if (!origin.parent.has_value()) continue;
    const std::string line =
        absl::StrCat("  parent      ", origin.parent->Name(), " up to revision ",
                     origin.branch_revision, " (", Abseil(ReasonName(origin.reason)), ")\n");
    if (text.find(line) == std::string::npos) text += line;  // records repeat each other
  }
  absl::StrAppend(
      &text, "  last seen   ", TimeText(timeline.last_seen),
      opened.catalog.IsSuperseded(timeline) ? "; a later timeline has taken its place" : "",
      "\n  holds       ", KeysText(*opened.store, timeline), "\n  size        ",
      timeline.has_unlisted_files ? "more than " : "", ShortSize(timeline.stored_bytes), " in ",
      GroupedNumber(timeline.files), " files\n");
  for (const archive::File& step : timeline.clock_steps) {
    absl::StrAppend(&text, "  clock       went ", step.StepsForward() ? "forward" : "back",
                    " from ", TimeText(step.end.time), " to ", TimeText(step.stepped_to), "\n");
  }
  if (timeline.spans.empty()) absl::StrAppend(&text, "  restorable  nothing: there is no base\n");
  for (const archive::Span& span : timeline.spans) {
    absl::StrAppend(&text, "  restorable  from ", PositionText(span.first), " to ",
                    PositionText(span.last), "\n");
  }
  for (const archive::Gap& gap : timeline.gaps) {
    absl::StrAppend(&text, "  gap         ", replay::GapText(timeline, gap), "\n");
  }
  for (const archive::Chain& chain : timeline.chains) {
    absl::StrAppend(&text, "  base        ", PositionText(chain.base.end), ", ",
                    ShortSize(chain.base.stored_bytes), ", ", ProofText(chain.proof), "\n");
  }
  return text;
}

std::string ProofJson(const std::optional<archive::File>& proof) {
  if (!proof.has_value()) return "null";
  return absl::StrCat(R"({"time":")", TimeText(proof->proved), R"(","upTo":)",
                      PositionJson(proof->end), R"(,"replayed":)",
                      proof->IsOnlyRead() ? "false" : "true", "}");
}

std::string OriginJson(const archive::Origin& origin) {
  return absl::StrCat(R"({"reason":)", JsonText(ReasonName(origin.reason)), R"(,"parent":)",
                      origin.parent.has_value() ? JsonText(origin.parent->Name()) : "null",
                      R"(,"branchRevision":)", origin.branch_revision, R"(,"branchLogIndex":)",
                      origin.branch_index, "}");
}

std::string TimelineJson(const archive::Timeline* timeline) {
  const auto span_json = [](const archive::Span& span) {
    return absl::StrCat(R"({"from":)", PositionJson(span.first), R"(,"to":)",
                        PositionJson(span.last), "}");
  };
  const auto gap_json = [](const archive::Gap& gap) {
    constexpr std::array kCauses = {"not shipped", "files missing", "expired"};  // by Gap::Kind
    return absl::StrCat(R"({"after":)", PositionJson(gap.after), R"(,"before":)",
                        PositionJson(gap.before), R"(,"cause":)",
                        JsonText(kCauses.at(static_cast<size_t>(gap.kind))), "}");
  };
  const auto base_json = [](const archive::Chain& chain) {
    return absl::StrCat(R"({"name":)", JsonText(chain.base.Name()), R"(,"at":)",
                        PositionJson(chain.base.end), R"(,"bytes":)", chain.base.stored_bytes,
                        R"(,"unpackedBytes":)", chain.base.bytes, R"(,"proof":)",
                        ProofJson(chain.proof), "}");
  };
  return absl::StrCat(
      R"({"name":)", JsonText(timeline->id.Name()), R"(,"clusterId":)",
      JsonText(base::LogId(timeline->id.cluster_id)), R"(,"cause":)",
      JsonText(archive::CauseName(timeline->cause)), R"(,"files":)", timeline->files,
      R"(,"bytes":)", timeline->stored_bytes, R"(,"restorable":)",
      JsonList(timeline->spans, span_json), R"(,"gaps":)", JsonList(timeline->gaps, gap_json),
      R"(,"bases":)", JsonList(timeline->chains, base_json), R"(,"lastProof":)",
      ProofJson(timeline->last_proof), R"(,"bootstrapId":)",
      timeline->BootstrapId() == 0 ? "null" : JsonText(base::LogId(timeline->BootstrapId())),
      R"(,"origins":)", JsonList(timeline->origins, OriginJson), R"(,"lastSeen":)",
      JsonText(TimeText(timeline->last_seen)), R"(,"hasUnlistedFiles":)",
      timeline->has_unlisted_files ? "true" : "false", "}");
}

}  // namespace

absl::Status BackupList(const BackupFlags& flags, const std::string& form) {
  ETCDD_ASSIGN_OR_RETURN(const bool is_json, IsJson(form));
  ETCDD_ASSIGN_OR_RETURN(const OpenedArchive opened, OpenArchive(flags.archive));
  const std::string url = opened.store->Description();
  // An empty place may await its first base. One with other files alone is the wrong place.
  absl::Status status = opened.catalog.foreign.empty() ? absl::OkStatus() : CheckNotEmpty(opened);
  std::string text;
  if (is_json) {
    const auto name_json = [](const objects::ObjectInfo& file) { return JsonText(file.name); };
    text = absl::StrCat(R"({"url":)", JsonText(url), R"(,"timelines":)",
                        JsonList(opened.timelines, TimelineJson), R"(,"foreignFiles":)",
                        JsonList(opened.catalog.foreign, name_json), "}\n");
  } else {
    if (opened.timelines.empty() && status.ok()) {
      text = absl::StrCat(ForTerminal(url), " holds no archive\n");
    }
    for (const archive::Timeline* timeline : opened.timelines) {
      text += TimelineText(opened, *timeline);
    }
    text += ForeignFilesText(opened);
  }
  std::fputs(text.c_str(), stdout);
  std::fflush(stdout);
  return status;
}

}  // namespace etcdd::utl
