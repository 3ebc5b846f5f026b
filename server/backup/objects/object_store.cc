#include "server/backup/objects/object_store.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/backup/objects/messages.h"
#include "server/base/abseil.h"
#include "server/base/status_macros.h"

namespace etcdd::objects {

absl::StatusOr<std::string> ObjectStore::Get(std::string_view name, uint64_t bytes_max) {
  ETCDD_ASSIGN_OR_RETURN(const auto reader, NewReader(name));
  std::string bytes;
  while (true) {
    ETCDD_ASSIGN_OR_RETURN(const std::string_view piece, reader->Next());
    if (piece.empty()) return bytes;
    if (piece.size() > bytes_max - bytes.size()) {
      return absl::DataLossError(absl::StrCat("the object ", Printable(name), " has more than the ",
                                              bytes_max, " bytes that it may have"));
    }
    bytes.append(piece);
  }
}

absl::Status ObjectStore::Put(std::string_view name, std::string_view bytes) {
  ETCDD_ASSIGN_OR_RETURN(const auto writer, NewWriter(name));
  ETCDD_RETURN_IF_ERROR(writer->Append(bytes));
  return writer->Commit();
}

bool IsInColdStorage(const absl::Status& status) {
  return status.GetPayload(kColdStoragePayload).has_value();
}

bool LacksKmsKey(const absl::Status& status) {
  return status.GetPayload(kKmsKeyPayload).has_value();
}

absl::Status CheckName(std::string_view name) {
  for (const absl::string_view part : absl::StrSplit(Abseil(name), '/')) {
    if (part.empty() || part[0] == '.' || part.find('\0') != absl::string_view::npos) {
      return absl::InvalidArgumentError(absl::StrCat(
          "\"", Printable(name), "\" cannot name an object: a part is empty or begins with a dot"));
    }
  }
  return absl::OkStatus();
}

}  // namespace etcdd::objects
