#pragma once

// Wraps an object store, and encrypts its objects (--backup-key-file). Names and sizes stay
// visible.
//
// An object is a header and pieces of 64 KiB, each sealed with AES-256-GCM. Its key is derived from
// the key file, a random salt and its name. A piece's nonce holds its number and whether it is the
// last. So a reader detects a changed, reordered, truncated or renamed object, and returns only
// authenticated bytes. docs/spec/archive-format.md has the format.

#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "server/backup/objects/object_store.h"
#include "server/base/file_system.h"

namespace etcdd::objects {

struct EncryptionKey {
  std::string secret;  // 32 bytes
  // The secret that earlier releases derived from the same file, without trimming whitespace; empty
  // if it is the same. Once a store has read an object with this secret, it also writes with it.
  std::string untrimmed_secret = {};
};

// Reads a key file. In a text key it ignores surrounding whitespace and a byte order mark.
// InvalidArgument: the file cannot be read, or does not have 32 to 4096 bytes.
absl::StatusOr<EncryptionKey> ReadKeyFile(base::FileSystem& fs, const std::string& path);

// Without a key, it encrypts nothing, and reading an encrypted object gives FailedPrecondition.
std::unique_ptr<ObjectStore> NewEncryptedStore(std::unique_ptr<ObjectStore> store,
                                               std::optional<EncryptionKey> key);

}  // namespace etcdd::objects
