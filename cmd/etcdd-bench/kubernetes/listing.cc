#include "cmd/etcdd-bench/kubernetes/listing.h"

#include <algorithm>
#include <functional>

#include "absl/strings/str_cat.h"
#include "cmd/etcdd-bench/messages.h"
#include "proto/rpc.pb.h"

namespace etcdd::bench::kubernetes {

Listing::Listing(HistoryChecker* checker)
    : resource_(checker->resource()),
      revision_(checker->CompleteRevision()),
      objects_(checker->objects()),
      remaining_(static_cast<uint64_t>(
          std::count_if(objects_.begin(), objects_.end(), std::mem_fn(&Object::exists)))) {}

std::string Listing::NextRequest() const {
  etcdserverpb::RangeRequest request;
  if (next_slot_ == 0) {
    request.set_key(std::string(resource_.prefix()));
  } else {
    resource_.AppendKey(next_slot_ - 1, request.mutable_key());
    request.mutable_key()->push_back('\0');
  }
  request.set_range_end(resource_.prefix_end());
  request.set_limit(kPageObjects);
  request.set_revision(revision_);
  return request.SerializeAsString();
}

absl::Status Listing::OnPage(std::string_view message) {
  const uint64_t remaining_before = remaining_;
  const uint32_t first_slot = next_slot_;
  const auto wrong = [&](const char* what) {
    return absl::DataLossError(absl::StrCat("the page of ", std::string(resource_.prefix()),
                                            " from number ", first_slot, " at revision ", revision_,
                                            " ", what));
  };
  const auto page = LastFields<4>(message);
  if (!page.has_value()) return wrong("is malformed");
  const auto& [header, last_kv, more, count] = *page;
  if (HeaderRevision(message).value_or(0) < revision_) return wrong("has an older header");
  bool right = true;
  VisitFields(message, [&](const base::Field& field) {
    if (field.number == 2) right = right && TakeObject(field.content);
  });
  if (!right) return wrong("has a wrong object, or lacks one");
  if (remaining_before - remaining_ != std::min<uint64_t>(remaining_before, kPageObjects)) {
    return wrong("has a wrong length");
  }
  const bool knows_rest = count.varint == remaining_before && (more.varint == 0) == done();
  return knows_rest ? absl::OkStatus() : wrong("is wrong about what follows");
}

bool Listing::TakeObject(std::string_view kv) {
  if (done()) return false;
  while (!objects_[next_slot_].exists()) ++next_slot_;
  const uint32_t slot = next_slot_++;
  --remaining_;
  return IsObject(resource_, slot, objects_[slot], kv);
}

}  // namespace etcdd::bench::kubernetes
