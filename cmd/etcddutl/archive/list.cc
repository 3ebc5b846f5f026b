// etcddutl backup list: what the names of an archive's files say can be restored.

#include <cstdio>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/archive/commands.h"
#include "cmd/etcddutl/output.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {
namespace {

using replay::PositionText;
using replay::TimeText;

const char* WhyBegun(archive::Cause cause) {
  switch (cause) {
    case archive::Cause::kFirst:
      return "with this cluster's first backup";
    case archive::Cause::kGap:
      return "after a gap";
    case archive::Cause::kFork:
      return "from a restored or copied directory";
    case archive::Cause::kForced:
      return "by --force-new-cluster";
    case archive::Cause::kClock:
      return "after a jump of the clock";
  }
  return "";
}

std::string TimelineText(const archive::Timeline& timeline) {
  std::string text = absl::StrCat(
      "timeline ", timeline.id.Name(), "\n  cluster     ", base::LogId(timeline.id.cluster_id),
      ", begun ", WhyBegun(timeline.cause), "\n  size        ", ShortSize(timeline.stored_bytes),
      " in ", GroupedNumber(timeline.files), " files\n");
  if (timeline.spans.empty()) absl::StrAppend(&text, "  restorable  nothing: there is no base\n");
  for (const archive::Span& span : timeline.spans) {
    absl::StrAppend(&text, "  restorable  from ", PositionText(span.first), " to ",
                    PositionText(span.last), "\n");
  }
  for (const archive::Gap& gap : timeline.gaps) {
    absl::StrAppend(&text, "  gap         ", replay::GapText(timeline, gap), "\n");
  }
  for (const archive::Chain& chain : timeline.chains) {
    absl::StrAppend(
        &text, "  base        ", PositionText(chain.base.end), ", ",
        ShortSize(chain.base.stored_bytes), ", ",
        chain.proof.has_value() ? "proved at " + TimeText(chain.proof->proved) : "not proved yet",
        "\n");
  }
  return text;
}

std::string ProofJson(const std::optional<archive::File>& proof) {
  if (!proof.has_value()) return "null";
  return absl::StrCat(R"({"time":")", TimeText(proof->proved), R"(","upTo":)",
                      PositionJson(proof->end), "}");
}

std::string TimelineJson(const archive::Timeline* timeline) {
  const auto span_json = [](const archive::Span& span) {
    return absl::StrCat(R"({"from":)", PositionJson(span.first), R"(,"to":)",
                        PositionJson(span.last), "}");
  };
  const auto gap_json = [](const archive::Gap& gap) {
    const bool is_missing = gap.kind == archive::Gap::Kind::kFilesMissing;
    return absl::StrCat(R"({"after":)", PositionJson(gap.after), R"(,"before":)",
                        PositionJson(gap.before), R"(,"cause":)",
                        JsonText(is_missing ? "files missing" : "not shipped"), "}");
  };
  const auto base_json = [](const archive::Chain& chain) {
    return absl::StrCat(R"({"name":)", JsonText(chain.base.Name()), R"(,"at":)",
                        PositionJson(chain.base.end), R"(,"bytes":)", chain.base.stored_bytes,
                        R"(,"unpackedBytes":)", chain.base.bytes, R"(,"proof":)",
                        ProofJson(chain.proof), "}");
  };
  return absl::StrCat(R"({"name":)", JsonText(timeline->id.Name()), R"(,"clusterId":)",
                      JsonText(base::LogId(timeline->id.cluster_id)), R"(,"cause":)",
                      JsonText(archive::CauseName(timeline->cause)), R"(,"files":)",
                      timeline->files, R"(,"bytes":)", timeline->stored_bytes, R"(,"restorable":)",
                      JsonList(timeline->spans, span_json), R"(,"gaps":)",
                      JsonList(timeline->gaps, gap_json), R"(,"bases":)",
                      JsonList(timeline->chains, base_json), R"(,"lastProof":)",
                      ProofJson(timeline->last_proof), "}");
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
    for (const archive::Timeline* timeline : opened.timelines) text += TimelineText(*timeline);
    text += ForeignFilesText(opened);
  }
  std::fputs(text.c_str(), stdout);
  std::fflush(stdout);
  return status;
}

}  // namespace etcdd::utl
