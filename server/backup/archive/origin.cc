#include "server/backup/archive/origin.h"

#include <vector>

#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "server/backup/archive/name_fields.h"

namespace etcdd::archive {
namespace {

constexpr std::string_view kReasonNames[] = {"first",  "gap",     "clock", "merge",
                                             "forced", "restore", "copy",  "fork"};
constexpr std::string_view kNoParent = "none";

}  // namespace

std::string_view ReasonName(Origin::Reason reason) {
  return kReasonNames[static_cast<size_t>(reason)];
}

std::string Origin::Name() const {
  const std::string branch =
      !parent.has_value() ? std::string(kNoParent)
                          : absl::StrFormat("%s-%d-%d-%d-%d-%d", parent->Name(), branch_index,
                                            branch_revision, first_own_revision, parent_end_index,
                                            absl::ToUnixMicros(parent_end_time));
  return absl::StrFormat("%s/origin/%s-%016x-%d-%08x-%s.origin", timeline.Name(),
                         ReasonName(reason), bootstrap_id, absl::ToInt64Microseconds(retention),
                         tag, branch);
}

std::optional<Origin> ParseOriginName(std::string_view name) {
  const std::vector<std::string> parts = absl::StrSplit(Abseil(name), '/');
  if (parts.size() != 3) return std::nullopt;
  Origin origin;
  origin.timeline = NameFields(parts[0]).Timeline();
  NameFields fields(parts[2]);
  origin.reason = fields.Named<Origin::Reason>(kReasonNames);
  origin.bootstrap_id = fields.Take<uint64_t>(16);
  origin.retention = absl::Microseconds(fields.Take<int64_t>(10));
  origin.tag = fields.Take<uint32_t>(16);
  if (origin.Name() == name) return origin;
  origin.parent = fields.Timeline();
  origin.branch_index = fields.Take<uint64_t>(10);
  origin.branch_revision = fields.Take<int64_t>(10);
  origin.first_own_revision = fields.Take<int64_t>(10);
  origin.parent_end_index = fields.Take<uint64_t>(10);
  origin.parent_end_time = fields.Time();
  if (origin.Name() != name || origin.parent == origin.timeline) return std::nullopt;
  return origin;
}

}  // namespace etcdd::archive
