#include "server/backup/backup_file.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/data_dir.h"

namespace etcdd::backup {
namespace {

constexpr uint64_t kPieceBytes = 1 << 20;
// Pages are a multiple of this, so what is left over is the hash.
constexpr uint64_t kPageBytesMin = 512;
constexpr char kUseAnother[] = ". Copy it again, or use another backup";

bool EndsWithHash(uint64_t size) { return size % kPageBytesMin == kSha256Bytes; }

// Of the first `bytes` of the file.
absl::StatusOr<std::string> HashOf(base::File& file, uint64_t bytes, const std::string& path) {
  Sha256 hash;
  std::string piece;
  for (uint64_t at = 0; at < bytes; at += piece.size()) {
    ETCDD_RETURN_IF_ERROR(file.ReadAt(at, std::min(kPieceBytes, bytes - at), &piece));
    if (piece.empty()) return absl::DataLossError(absl::StrCat(path, " became shorter"));
    hash.Add(piece);
  }
  return hash.Finish();
}

absl::Status CheckHash(base::File& file, uint64_t size, const std::string& path) {
  ETCDD_ASSIGN_OR_RETURN(const std::string found, HashOf(file, size - kSha256Bytes, path));
  std::string expected;
  ETCDD_RETURN_IF_ERROR(file.ReadAt(size - kSha256Bytes, kSha256Bytes, &expected));
  if (found == expected) return absl::OkStatus();
  std::string text =
      absl::StrCat(path, " is damaged: expected sha256 ", absl::BytesToHexString(expected),
                   ", got ", absl::BytesToHexString(found), kUseAnother);
  if (path.ends_with("/snap/db")) {
    absl::StrAppend(&text, ". If etcd has run on this backup since it was copied here, cut off ",
                    "the old checksum: truncate -s -32 ", path);
  }
  return absl::DataLossError(text);
}

// Whether the metas are those that only a backup has. Each commit of etcd puts an even transaction
// into the first one or an odd one into the second, and etcdd's backups have 2 and 1.
absl::StatusOr<bool> HasMetasOfBackup(base::File& file, uint64_t page_bytes) {
  std::string page;
  ETCDD_RETURN_IF_ERROR(file.ReadAt(0, page_bytes, &page));
  const std::optional<bolt::Meta> first = bolt::ReadMeta(page);
  ETCDD_RETURN_IF_ERROR(file.ReadAt(page_bytes, page_bytes, &page));
  const std::optional<bolt::Meta> second = bolt::ReadMeta(page);
  return first.has_value() && second.has_value() && first->transaction == second->transaction + 1 &&
         (first->transaction % 2 == 1 || first->transaction == 2);
}

// Whether more than pages follows the database. Behind the pages that etcd uses there are zeros,
// or whatever pages a crash has left.
absl::StatusOr<bool> HasWrongEnd(base::File& file, const bolt::FileReader& reader,
                                 const std::string& path) {
  if (reader.file_bytes() % reader.page_bytes() != 0) return true;
  std::string page;
  ETCDD_RETURN_IF_ERROR(file.ReadAt(reader.data_bytes(), reader.page_bytes(), &page));
  const size_t last = page.find_last_not_of('\0');
  if (last == std::string::npos || page.size() < kSha256Bytes ||
      bolt::ReadPageHeader(page).id == reader.data_bytes() / reader.page_bytes()) {
    return false;
  }
  if (last < kSha256Bytes) return true;  // a checksum, padded to a block
  // A crash leaves other bytes here than a page's header or zeros only when a commit follows it.
  ETCDD_ASSIGN_OR_RETURN(const bool is_backup, HasMetasOfBackup(file, reader.page_bytes()));
  if (is_backup && page.find_first_not_of('\0') < kSha256Bytes) return true;
  ETCDD_ASSIGN_OR_RETURN(const std::string hash, HashOf(file, reader.data_bytes(), path));
  return page.starts_with(hash);
}

absl::Status CheckEnd(base::File& file, const bolt::FileReader& reader, const std::string& path) {
  ETCDD_ASSIGN_OR_RETURN(const bool wrong, HasWrongEnd(file, reader, path));
  if (!wrong) return absl::OkStatus();
  const uint64_t rest = reader.file_bytes() - reader.data_bytes();
  return absl::DataLossError(absl::StrCat(
      path, " is damaged: ", rest, " bytes follow the database, and a checksum has ", kSha256Bytes,
      rest < kSha256Bytes ? ": the file is cut short" : ": bytes were appended", kUseAnother));
}

enum class Checksum { kRequired, kIfThere, kIgnored };

absl::StatusOr<DatabaseFile> OpenChecked(base::FileSystem& fs, const std::string& path,
                                         Checksum wanted) {
  ETCDD_ASSIGN_OR_RETURN(auto owned, fs.Open(path, base::OpenMode::kRead));
  base::File& file = *owned;
  ETCDD_ASSIGN_OR_RETURN(const uint64_t size, file.Size());
  if (size == 0) {
    return absl::DataLossError(absl::StrCat(
        path, " is empty, or is a pipe. A backup must be a file: save it as one first"));
  }
  if (wanted == Checksum::kRequired && !EndsWithHash(size)) {
    return absl::FailedPreconditionError(
        absl::StrCat("snapshot missing hash but --skip-hash-check=false: ", path,
                     " is no file that `snapshot save` has written whole"));
  }
  DatabaseFile opened;
  opened.has_checksum = wanted != Checksum::kIgnored && EndsWithHash(size);
  if (EndsWithHash(size)) {
    const absl::Status checked = CheckHash(file, size, path);
    if (!checked.ok() && opened.has_checksum) return checked;
    if (!checked.ok()) {
      ETCDD_LOG(kWarn, "--skip-hash-check accepts a wrong checksum; keys or values may be changed",
                {{"path", path}});
    }
  }
  ETCDD_ASSIGN_OR_RETURN(opened.reader, bolt::FileReader::Open(std::move(owned), path));
  if (wanted == Checksum::kIfThere && !opened.has_checksum) {
    ETCDD_RETURN_IF_ERROR(CheckEnd(file, *opened.reader, path));
  }
  return opened;
}

absl::Status WriteTo(base::File& file, BackupStream& stream, const Progress& progress) {
  while (true) {
    ETCDD_ASSIGN_OR_RETURN(const bool measured, stream.Measure());
    if (measured) break;
    ETCDD_RETURN_IF_ERROR(progress(0, 0));
  }
  uint64_t at = 0;
  while (true) {
    ETCDD_ASSIGN_OR_RETURN(const std::string piece, stream.Next());
    if (piece.empty()) break;
    ETCDD_RETURN_IF_ERROR(file.WriteAt(at, piece));
    at += piece.size();
    ETCDD_RETURN_IF_ERROR(progress(at, stream.bytes()));
  }
  ETCDD_RETURN_IF_ERROR(file.WriteAt(at, stream.Checksum()));
  return file.Sync();
}

}  // namespace

absl::StatusOr<std::unique_ptr<bolt::FileReader>> OpenBackup(base::FileSystem& fs,
                                                             const std::string& path,
                                                             bool skip_hash_check) {
  const Checksum wanted = skip_hash_check ? Checksum::kIgnored : Checksum::kRequired;
  ETCDD_ASSIGN_OR_RETURN(DatabaseFile opened, OpenChecked(fs, path, wanted));
  return std::move(opened.reader);
}

absl::StatusOr<DatabaseFile> OpenDatabaseFile(base::FileSystem& fs, const std::string& path) {
  return OpenChecked(fs, path, Checksum::kIfThere);
}

absl::Status SaveBackup(base::FileSystem& fs, BackupStream& stream, const std::string& path,
                        const Progress& progress) {
  const std::string draft = path + ".part";
  absl::Status status;
  {
    ETCDD_ASSIGN_OR_RETURN(auto file, fs.Open(draft, base::OpenMode::kTruncate));
    status = WriteTo(*file, stream, progress);
  }
  if (status.ok()) status = fs.Rename(draft, path);
  if (!status.ok()) {
    (void)fs.RemoveFile(draft);
    return status;
  }
  return fs.SyncDir(server::ParentOf(path));
}

}  // namespace etcdd::backup
