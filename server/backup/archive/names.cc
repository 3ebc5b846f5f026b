#include "server/backup/archive/names.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "server/backup/archive/name_fields.h"
#include "server/base/abseil.h"

namespace etcdd::archive {
namespace {

constexpr std::string_view kCauseNames[] = {"first", "gap", "fork", "forced", "clock"};
constexpr std::string_view kKindFolders[] = {"base", "log", "hash", "proof", "heartbeat", "clock"};
constexpr std::string_view kKindEndings[] = {".db.zst", ".log.zst",   ".hash",
                                             ".proof",  ".heartbeat", ".clock"};

bool IsPossible(const File& file) {
  const uint64_t first = file.generation.first_index;
  if (first == 0 || file.end.index < first - 1 || file.end.index > INT64_MAX) return false;
  if (file.kind != FileKind::kLog) return file.previous_index <= file.end.index;
  return first - 1 <= file.previous_index && file.previous_index < file.end.index;
}

}  // namespace

std::string_view CauseName(Cause cause) { return kCauseNames[static_cast<size_t>(cause)]; }

std::string TimelineId::Name() const {
  return absl::StrFormat("%s-%016x-%08x",
                         absl::FormatTime(kTimelineTime, began, absl::UTCTimeZone()), cluster_id,
                         tag);
}

std::string GenerationId::Prefix() const {
  return absl::StrFormat("%s/%020d-%s/", timeline.Name(), first_index, CauseName(cause));
}

std::string File::Name() const {
  const auto kind_number = static_cast<size_t>(kind);
  std::string name =
      absl::StrFormat("%s%s/%020d-%016x-%d-%d", generation.Prefix(), kKindFolders[kind_number],
                      end.index, end.digest, end.revision, absl::ToUnixMicros(end.time));
  if (kind == FileKind::kLog || kind == FileKind::kProof) {
    absl::StrAppendFormat(&name, "-%d-%016x", previous_index, previous_digest);
  }
  if (kind == FileKind::kLog || kind == FileKind::kBase) {
    absl::StrAppend(&name, "-", bytes, "-", level);
  }
  if (kind == FileKind::kProof) {
    absl::StrAppendFormat(&name, "-%08x-%d", base_tag, absl::ToUnixMicros(proved));
  }
  if (kind == FileKind::kClockStep) absl::StrAppend(&name, "-", absl::ToUnixMicros(stepped_to));
  absl::StrAppendFormat(&name, "-%08x%s", tag, kKindEndings[kind_number]);
  return name;
}

std::optional<File> ParseName(std::string_view name) {
  const std::vector<std::string> parts = absl::StrSplit(Abseil(name), '/');
  if (parts.size() != 4) return std::nullopt;
  File file;
  NameFields generation(parts[1]);
  file.generation = {NameFields(parts[0]).Timeline(), generation.Take<uint64_t>(10),
                     generation.Named<Cause>(kCauseNames)};
  file.kind = NameFields(parts[2]).Named<FileKind>(kKindFolders);
  NameFields fields(parts[3]);
  file.end.index = fields.Take<uint64_t>(10);
  file.end.digest = fields.Take<uint64_t>(16);
  file.end.revision = fields.Take<int64_t>(10);
  file.end.time = fields.Time();
  if (file.kind == FileKind::kLog || file.kind == FileKind::kProof) {
    file.previous_index = fields.Take<uint64_t>(10);
    file.previous_digest = fields.Take<uint64_t>(16);
  }
  if (file.kind == FileKind::kLog || file.kind == FileKind::kBase) {
    file.bytes = fields.Take<uint64_t>(10);
    file.level = fields.Take<uint32_t>(10);
  }
  if (file.kind == FileKind::kProof) {
    file.base_tag = fields.Take<uint32_t>(16);
    file.proved = fields.Time();
  }
  if (file.kind == FileKind::kClockStep) file.stepped_to = fields.Time();
  file.tag = fields.Take<uint32_t>(16);
  if (!IsPossible(file) || file.Name() != name) return std::nullopt;
  return file;
}

std::string LogPrefix(const GenerationId& generation) { return generation.Prefix() + "log/"; }

std::string LogNamesFrom(const GenerationId& generation, uint64_t index) {
  return absl::StrFormat("%s%020d", LogPrefix(generation), index);
}

absl::Time WholeMicroseconds(absl::Time time) {
  return absl::FromUnixMicros(std::max<int64_t>(absl::ToUnixMicros(time), 0));
}

}  // namespace etcdd::archive
