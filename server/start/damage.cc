#include "server/start/damage.h"

#include <cerrno>
#include <utility>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "server/base/disk/error_number.h"

namespace etcdd::server {
namespace {

constexpr char kPayload[] = "etcdd/damaged-part";
constexpr char kStorage[] = "storage";
constexpr char kLog[] = "log";

}  // namespace

absl::Status DamageOf(DamagedPart part, absl::Status status) {
  if (part == DamagedPart::kLog && base::HasErrno(status, EIO)) {
    return absl::InternalError(absl::StrCat(
        status.message(), ". The disk may be away for a while: see `dmesg`, and start the member ",
        "again. If the error stays, replace the member: see docs/damage.md"));
  }
  status.SetPayload(kPayload, absl::Cord(part == DamagedPart::kStorage ? kStorage : kLog));
  return status;
}

absl::Status LogDamage(absl::Status status) {
  const bool damaged = absl::IsDataLoss(status) || absl::IsNotFound(status);
  return damaged ? DamageOf(DamagedPart::kLog, std::move(status)) : status;
}

std::optional<DamagedPart> PartDamagedBy(const absl::Status& status) {
  if (status.ok()) return std::nullopt;
  const auto part = status.GetPayload(kPayload);
  if (part.has_value()) return *part == kLog ? DamagedPart::kLog : DamagedPart::kStorage;
  if (absl::IsDataLoss(status)) return DamagedPart::kStorage;
  return std::nullopt;
}

}  // namespace etcdd::server
