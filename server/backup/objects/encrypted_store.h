#pragma once

// A store that encrypts the objects of another one. Names and sizes stay visible.
//
// An object is a header and pieces of 64 KiB, each sealed with AES-256-GCM. Its key comes from the
// key file, a random salt and its name. A piece's nonce is its number, and says whether it is the
// last. So a reader gets no byte that was changed, moved or written under another name, and no end
// that is not the true one. docs/reference/backup-stores.md has the format.

#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "server/backup/objects/object_store.h"
#include "server/base/file_system.h"

namespace etcdd::objects {

struct EncryptionKey {
  std::string secret;  // 32 bytes
  // The secret that earlier releases made of the same file, with its blanks; empty if it is the
  // same. It opens their objects, and a store that has met one goes on writing with it.
  std::string untrimmed_secret = {};
};

// Blanks, line ends and a byte order mark around a key of text do not count.
// InvalidArgument when the file cannot be read, or has too few or too many bytes.
absl::StatusOr<EncryptionKey> ReadKeyFile(base::FileSystem& fs, const std::string& path);

// Without a key, objects pass as they are, and one that is encrypted is refused as such.
std::unique_ptr<ObjectStore> NewEncryptedStore(std::unique_ptr<ObjectStore> store,
                                               std::optional<EncryptionKey> key);

}  // namespace etcdd::objects
