#include "snap/snapshot_file.h"

#include "absl/status/status.h"
#include "absl/strings/str_format.h"
#include "server/base/check.h"
#include "server/base/coding.h"
#include "server/base/crc32c.h"
#include "server/base/disk/files.h"
#include "server/base/strict_fields.h"

namespace etcdd::snap {
namespace {

constexpr size_t kDigits = 16;

}  // namespace

std::string FormatSnapshotName(const SnapshotId& id) {
  return absl::StrFormat("%016x-%016x.snap", id.term, id.index);
}

std::optional<SnapshotId> ParseSnapshotName(std::string_view file_name) {
  const SnapshotId id{base::HexAt(file_name, 0), base::HexAt(file_name, kDigits + 1)};
  return FormatSnapshotName(id) == file_name ? std::optional(id) : std::nullopt;
}

std::string EncodeSnapshotFile(const Snapshot& snapshot) {
  ETCDD_CHECK(snapshot.id.index > 0);
  std::string metadata;
  base::AppendBytesField(1, snapshot.conf_state, &metadata);
  base::AppendNumberField(2, snapshot.id.index, &metadata);
  base::AppendNumberField(3, snapshot.id.term, &metadata);
  std::string message;
  if (!snapshot.data.empty()) base::AppendBytesField(1, snapshot.data, &message);
  base::AppendBytesField(2, metadata, &message);
  std::string content;
  base::AppendNumberField(1, base::Crc32c(0, message), &content);
  base::AppendBytesField(2, message, &content);
  return content;
}

absl::StatusOr<Snapshot> DecodeSnapshotFile(std::string_view content) {
  if (content.empty()) return absl::DataLossError("empty snapshot file");
  uint32_t crc = 0;
  std::string_view message;  // raftpb.Snapshot
  if (!base::TakeFields(content, {&crc, &message})) {
    return absl::DataLossError("malformed snapshot file");
  }
  // etcd takes a zero checksum for an unwritten one.
  if (message.empty() || crc == 0) return absl::DataLossError("snapshot file without content");
  if (base::Crc32c(0, message) != crc) return absl::DataLossError("checksum mismatch");
  SnapshotId id;
  std::string_view data;
  std::string_view metadata;  // raftpb.SnapshotMetadata
  std::string_view conf_state;
  if (!base::TakeFields(message, {&data, &metadata}) ||
      !base::TakeFields(metadata, {&conf_state, &id.index, &id.term}) || id.index == 0) {
    return absl::DataLossError("malformed snapshot");
  }
  return Snapshot{id, std::string(conf_state), std::string(data)};
}

}  // namespace etcdd::snap
