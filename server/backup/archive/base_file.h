#pragma once

// Bases: a backup of etcd (server/backup/backup_stream.h) with its checksum, packed by zstd.
//
// A packer is used by one thread at a time. Reading blocks on the store.

#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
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

// Gives `take` the backup in a base, with its checksum, in pieces of at most a MiB. Only OK shows
// that all was whole. DataLoss names the file. Other errors are those of OpenFile and of `take`.
absl::Status ReadBasePieces(objects::ObjectStore& store, const File& base,
                            absl::FunctionRef<absl::Status(std::string_view piece)> take);

}  // namespace etcdd::archive
