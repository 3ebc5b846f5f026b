#pragma once

// RocksDB's errors as ours. Private to this folder.

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "rocksdb/status.h"

namespace etcdd::mvcc {

// A block that the disk cannot read, or a file of the store that is gone: as damaged as one whose
// checksum is wrong. RocksDB names the former in its text only. A failed change damages nothing
// that was stored, and may hit all members of one storage at once.
inline bool IsLost(const rocksdb::Status& status) {
  if (!status.IsIOError() || status.IsPathNotFound()) return status.IsPathNotFound();
  const std::string text = status.ToString();
  const auto failed = [&text](const char* act) {
    return absl::StrContains(text, absl::StrCat("IO error: ", act, " "));
  };
  return absl::StrContains(text, "Input/output error") &&
         (failed("read") || failed("open") || failed("stat") || failed("list"));
}

inline absl::Status ToStatus(std::string_view what, const rocksdb::Status& status) {
  if (status.ok()) return absl::OkStatus();
  const std::string text = absl::StrCat(std::string(what), ": ", status.ToString());
  if (status.IsNotFound()) return absl::NotFoundError(text);
  if (status.IsCorruption() || IsLost(status)) return absl::DataLossError(text);
  if (status.IsNoSpace()) return absl::ResourceExhaustedError(text);
  return absl::InternalError(text);
}

}  // namespace etcdd::mvcc
