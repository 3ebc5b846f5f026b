#include "server/backup/archive/shipping/encryption_check.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "server/backup/archive/header.h"
#include "server/base/status_macros.h"

namespace etcdd::archive {
namespace {

// A file that is damaged, gone or refused says nothing about the key file. An origin lives as long
// as its timeline, so it outlasts the KMS key and the storage class that it was written with.
bool SaysNothing(const absl::Status& status) {
  return absl::IsDataLoss(status) || absl::IsNotFound(status) || absl::IsPermissionDenied(status) ||
         objects::IsInColdStorage(status);
}

absl::Status WithRemedy(const absl::Status& status) {
  if (!absl::IsFailedPrecondition(status) || objects::IsInColdStorage(status)) return status;
  return absl::FailedPreconditionError(absl::StrCat(
      status.message(), ". This member uploads nothing. Give it the archive's --backup-key-file; ",
      "to change the key, give all members a new --backup-url"));
}

}  // namespace

absl::Status CheckEncryption(objects::ObjectStore& store, const Catalog& catalog) {
  bool has_read = false;
  for (const Origin& origin : catalog.origins) {
    const std::string name = origin.Name();
    const absl::StatusOr<std::string> bytes = store.Get(name, kHeaderBytesMax);
    if (!bytes.ok() && !SaysNothing(bytes.status())) return WithRemedy(bytes.status());
    has_read |= bytes.ok() && *bytes == EncodeHeader(name, {});
  }
  if (has_read || catalog.timelines.empty()) return absl::OkStatus();
  absl::Status status = absl::DataLossError(
      absl::StrCat("timeline ", catalog.timelines.back().id.Name(), " has no file; delete it"));
  for (const std::vector<File>* files : catalog.timelines.back().generations.back().Lists()) {
    if (files->empty()) continue;
    status = ReadHeader(store, files->back(), 0).status();
    if (!SaysNothing(status)) break;
  }
  return WithRemedy(status);
}

absl::Status WriteOrigin(objects::ObjectStore& store, const Origin& origin) {
  const std::string name = origin.Name();
  ETCDD_RETURN_IF_ERROR(store.Put(name, EncodeHeader(name, {})));
  ETCDD_ASSIGN_OR_RETURN(const Catalog catalog, ReadCatalog(store));
  absl::Status status = CheckEncryption(store, catalog);
  if (absl::IsFailedPrecondition(status)) store.Delete(name).IgnoreError();
  return status;
}

}  // namespace etcdd::archive
