// What the stores of backups read: URLs, the answers of S3, and encrypted objects.

#include <string>
#include <string_view>

#include "server/backup/objects/encrypted_store.h"
#include "server/backup/objects/s3/documents.h"
#include "server/backup/objects/s3/settings.h"
#include "server/base/check.h"
#include "tests/fuzz/driver.h"
#include "tests/server/backup/objects/memory_store.h"

namespace etcdd::objects {
namespace {

bool FuzzStoreUrl(std::string_view input) {
  // Whatever stands before an @ is taken for a credential.
  ETCDD_CHECK(RedactUrl("s3://" + std::string(input) + "@bucket") == RedactUrl("bad"));
  const auto url = ParseStoreUrl(input);
  if (!url.ok()) return false;
  if (url->kind == StoreUrl::Kind::kDirectory) return true;
  const auto settings = ResolveS3Settings(*url, [](const char*) { return std::string(); });
  ETCDD_CHECK(!settings.ok() || IsMadeOf(settings->bucket.ToString(), ":/.-_~[]"));
  return settings.ok();
}

bool FuzzS3Documents(std::string_view input) {
  return ParseServiceError(input).has_value() || ParseObjectPage(input).ok() ||
         ParseUploadPage(input).ok() || ParseUploadId(input).ok() || CheckCompletion(input).ok() ||
         ParseAssumedRole(input).ok() || ParseRoleJson(input).ok() ||
         !ParseSharedFile(input, "default").access_key.empty();
}

// The input as a stored object, as the bytes of one, and as a change to that one.
bool FuzzEncryptedObject(std::string_view input) {
  MemoryBucket bucket;
  const auto store = NewEncryptedStore(bucket.Open(7), EncryptionKey{std::string(32, 'k')});
  bucket.Set("a", std::string(input));
  ETCDD_CHECK(!store->Get("a", input.size()).ok());
  ETCDD_CHECK(store->Put("a", input).ok());
  ETCDD_CHECK(store->Get("a", input.size()).value() == input);
  const std::string sealed = bucket.Objects()["a"];
  std::string changed = sealed;
  for (size_t i = 0; i < input.size(); ++i) changed[i] = static_cast<char>(changed[i] ^ input[i]);
  bucket.Set("a", changed);
  ETCDD_CHECK(store->Get("a", input.size()).ok() == (changed == sealed));
  return true;
}

const testing::Target kStoreUrlTarget("store_url", FuzzStoreUrl);
const testing::Target kS3DocumentsTarget("s3_documents", FuzzS3Documents);
const testing::Target kEncryptedObjectTarget("encrypted_object", FuzzEncryptedObject);

}  // namespace
}  // namespace etcdd::objects
