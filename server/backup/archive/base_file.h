#pragma once

// Bases: a backup of etcd (server/backup/backup_stream.h) with its checksum, packed by zstd.
//
// Each object is used by one thread at a time. A reader blocks on the store.

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/backup/archive/header.h"
#include "server/backup/archive/names.h"
#include "server/backup/archive/zstd_stream.h"
#include "server/backup/objects/object_store.h"

namespace etcdd::archive {

// Makes the bytes of a base. The caller appends what each call returns to the object.
class BasePacker {
 public:
  // `file.bytes` is the length of the backup with its checksum.
  explicit BasePacker(const File& file) : out_(EncodeHeader(file, {})) {}

  std::string Add(std::string_view piece);
  std::string Finish();

 private:
  Compressor compressor_;
  std::string out_;
};

// Gives the backup in a base, with its checksum, in pieces of at most a MiB.
class BaseReader {
 public:
  // Fails as OpenFile does. The store must outlive the reader.
  static absl::StatusOr<std::unique_ptr<BaseReader>> Open(objects::ObjectStore& store,
                                                          const File& base);

  // Valid until the next call; empty at the end. Only the end shows that all was whole.
  // DataLoss names the file.
  absl::StatusOr<std::string_view> Next();

 private:
  BaseReader(const File& file, OpenedFile opened);

  const File file_;
  OpenedFile opened_;
  std::string_view input_;
  Decompressor decompressor_;
  std::string piece_;
  uint64_t bytes_ = 0;  // given so far
};

}  // namespace etcdd::archive
