#include "cmd/etcddutl/restore_loss.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace etcdd::utl {
namespace {

// The step of a restore or a failover.
constexpr int64_t kUsualBump = 1'000'000'000;

std::string Counted(int64_t count, const char* unit) {
  return absl::StrCat(count, " ", unit, count == 1 ? "" : "s");
}

}  // namespace

std::string LossText(const RestoreLoss& loss) {
  const bool knows_cluster = loss.cluster_revision > 1;
  const int64_t last = std::max(loss.cluster_revision, loss.archived_revision);
  if (last <= 1) return "all later writes; no member tells how many there are";
  const int64_t count = std::max<int64_t>(last - loss.restored_revision, 0);
  std::string text = absl::StrCat(loss.is_exact ? "" : "about ", Counted(count, "revision"));
  if (loss.age.has_value()) {
    const absl::Duration age = std::max(*loss.age, absl::ZeroDuration());
    const int64_t minutes = absl::ToInt64Minutes(absl::Ceil(age, absl::Minutes(1)));
    absl::StrAppend(&text, " and ", Counted(minutes, "minute"));
  }
  if (count > 0) absl::StrAppend(&text, ", up to revision ", last);
  if (count >= kUsualBump) absl::StrAppend(&text, ", which includes a bump");
  return knows_cluster ? text : text + ", and any writes that the archive lacks";
}

}  // namespace etcdd::utl
