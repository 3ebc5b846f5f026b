#include "cmd/etcdd-bench/kubernetes/resource.h"

#include <algorithm>
#include <cmath>
#include <numeric>

#include "proto/rpc.pb.h"

namespace etcdd::bench::kubernetes {
namespace {

constexpr size_t kSlotDigits = 8;
// A pod is created, updated three times and deleted.
constexpr uint64_t kWritesPerPod = 5;
// kube-apiserver gives a lease to this many events, or to those of this long a time.
constexpr double kEventsPerLeaseMax = 1000;
constexpr double kLeaseReuse_s = 60;
// Multiples of the golden ratio spread most evenly.
constexpr double kStrideShare = 0.618;

}  // namespace

Resource::Shape Resource::ShapeOf(Kind kind) {
  switch (kind) {
    case Kind::kNodes:
      return {"/registry/minions/", "/registry/minions/node-", 5000, 1, 0};
    case Kind::kLeases:
      return {"/registry/leases/", "/registry/leases/kube-node-lease/node-", 500, 1, 0.1};
    case Kind::kPods:
      return {"/registry/pods/", "/registry/pods/default/pod-", 10000, 3, 1. / 130};
    case Kind::kEvents:
      break;
  }
  return {"/registry/events/", "/registry/events/default/event-", 700, 2.7, 1. / 1300};
}

Resource::Resource(Kind kind, const Plan& plan)
    : kind_(kind),
      shape_(ShapeOf(kind)),
      values_({{shape_.value_bytes, 1}}, ValueText::kObjects),
      writes_per_s_(shape_.writes_per_node_s * plan.nodes),
      loaded_objects_(static_cast<uint32_t>(std::lround(shape_.objects_per_node * plan.nodes))),
      writes_(static_cast<uint64_t>(std::llround(writes_per_s_ * plan.seconds))) {
  uint64_t slots = loaded_objects_;
  // A slot stays empty for minutes, so a late copy of a creation cannot bring a deleted pod back.
  if (kind == Kind::kPods) slots += loaded_objects_ / 4;
  if (kind == Kind::kEvents) {
    slots += writes_;
    objects_per_lease_ =
        static_cast<uint32_t>(std::clamp(writes_per_s_ * kLeaseReuse_s, 1., kEventsPerLeaseMax));
  }
  stride_ = static_cast<uint64_t>(static_cast<double>(slots) * kStrideShare);
  while (std::gcd(stride_, slots) != 1) ++stride_;
  positions_.resize(slots);
  for (uint32_t position = 0; position < slots; ++position) positions_[SlotAt(position)] = position;
}

std::string Resource::prefix_end() const {
  std::string end(shape_.prefix);
  ++end.back();
  return end;
}

uint32_t Resource::SlotAt(uint64_t position) const {
  return static_cast<uint32_t>(position * stride_ % slots());
}

PlannedWrite Resource::WriteAt(uint64_t number) const {
  const auto time_ns = static_cast<uint64_t>(static_cast<double>(number) / writes_per_s_ * 1e9);
  if (kind_ == Kind::kEvents) return {SlotAt(loaded_objects_ + number), false, time_ns};
  if (kind_ != Kind::kPods) return {SlotAt(number), false, time_ns};
  // The living pods are a window of positions. Each round creates a pod at its front, updates
  // three inside it, and deletes the oldest.
  const uint64_t oldest = number / kWritesPerPod;
  const uint64_t steps_left = kWritesPerPod - 1 - number % kWritesPerPod;
  return {SlotAt(oldest + loaded_objects_ * steps_left / (kWritesPerPod - 1)), steps_left == 0,
          time_ns};
}

void Resource::AppendKey(uint32_t slot, std::string* out) const {
  char digits[kSlotDigits];
  for (size_t i = kSlotDigits; i-- > 0; slot /= 10) digits[i] = static_cast<char>('0' + slot % 10);
  out->append(shape_.stem).append(digits, kSlotDigits);
}

std::optional<uint32_t> Resource::SlotOf(std::string_view key) const {
  if (key.size() != shape_.stem.size() + kSlotDigits || !key.starts_with(shape_.stem)) {
    return std::nullopt;
  }
  uint32_t slot = 0;
  for (const char digit : key.substr(shape_.stem.size())) {
    if (digit < '0' || digit > '9') return std::nullopt;
    slot = slot * 10 + static_cast<uint32_t>(digit - '0');
  }
  return slot < slots() ? std::optional(slot) : std::nullopt;
}

void Resource::AppendValue(uint32_t slot, uint32_t serial, std::string* out) const {
  const uint64_t stamp = MakeStamp(slot, serial);
  out->append(reinterpret_cast<const char*>(&stamp), kStampBytes).append(values_.Of(stamp).tail);
}

bool Resource::IsValue(uint32_t slot, uint32_t serial, std::string_view value) const {
  const uint64_t stamp = MakeStamp(slot, serial);
  return value.starts_with(std::string_view(reinterpret_cast<const char*>(&stamp), kStampBytes)) &&
         values_.IsWhole(value);
}

int64_t Resource::leases() const {
  return objects_per_lease_ == 0 ? 0 : (slots() - 1) / objects_per_lease_ + 1;
}

int64_t Resource::LeaseOf(uint32_t slot) const {
  return objects_per_lease_ == 0 ? 0 : positions_[slot] / objects_per_lease_ + 1;
}

std::string Resource::TxnOf(std::span<const Write> writes) const {
  etcdserverpb::TxnRequest txn;
  etcdserverpb::Compare& compare = *txn.add_compare();
  compare.set_target(etcdserverpb::Compare::MOD);
  compare.set_mod_revision(writes.front().mod_revision);
  AppendKey(writes.front().slot, compare.mutable_key());
  for (const Write& write : writes) {
    if (write.remove) {
      AppendKey(write.slot, txn.add_success()->mutable_request_delete_range()->mutable_key());
      continue;
    }
    etcdserverpb::PutRequest& put = *txn.add_success()->mutable_request_put();
    AppendKey(write.slot, put.mutable_key());
    AppendValue(write.slot, write.serial, put.mutable_value());
    put.set_lease(LeaseOf(write.slot));
  }
  txn.add_failure()->mutable_request_range()->set_key(compare.key());
  return txn.SerializeAsString();
}

}  // namespace etcdd::bench::kubernetes
