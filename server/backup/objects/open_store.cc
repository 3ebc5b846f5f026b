// Implements OpenObjectStore: a directory or S3 store, wrapped for cancellation and encryption.

#include <cstdlib>
#include <optional>
#include <utility>

#include "server/backup/objects/detached_store.h"
#include "server/backup/objects/directory_store.h"
#include "server/backup/objects/encrypted_store.h"
#include "server/backup/objects/object_store.h"
#include "server/backup/objects/s3/s3_store.h"
#include "server/backup/objects/store_url.h"
#include "server/base/disk/held_paths.h"
#include "server/base/status_macros.h"

namespace etcdd::objects {
namespace {

std::string Variable(const char* name) {
  const char* const value = std::getenv(name);
  return value == nullptr ? "" : value;
}

}  // namespace

absl::StatusOr<std::unique_ptr<ObjectStore>> OpenObjectStore(std::string_view url,
                                                             const StoreOptions& options) {
  ETCDD_ASSIGN_OR_RETURN(const StoreUrl parsed, ParseStoreUrl(url));
  std::optional<EncryptionKey> key;
  if (!options.key_file.empty()) {
    ETCDD_ASSIGN_OR_RETURN(key, ReadKeyFile(*base::NewPosixFileSystem(), options.key_file));
  }
  std::unique_ptr<ObjectStore> place;
  if (parsed.kind == StoreUrl::Kind::kDirectory) {
    const auto is_held = [root = parsed.path, wanted = options.keeps_owner](std::string_view path) {
      return wanted && path == root;
    };
    auto held = std::make_shared<base::HeldPaths>(is_held, /*may_act_as_owner=*/true);
    place = NewDirectoryStore(parsed.path, base::NewPosixFileSystem(std::move(held)),
                              base::NewSystemClock(), base::NewSystemRandom(), options.must_exist);
  } else {
    ETCDD_ASSIGN_OR_RETURN(S3Settings settings, ResolveS3Settings(parsed, Variable));
    place = NewS3Store(std::move(settings), options);
  }
  return NewEncryptedStore(NewDetachedStore(std::move(place)), std::move(key));
}

}  // namespace etcdd::objects
