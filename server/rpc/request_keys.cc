#include "server/rpc/request_keys.h"

#include <optional>

#include "proto/parse.h"
#include "server/base/wire_fields.h"

namespace etcdd::rpc {
namespace {

// Of Txns in Txns. No deeper one is served.
constexpr int kWalkedDepthMax = proto::kDepthMax / 2;

// Fields of rpc.proto.
constexpr uint32_t kRangeEndField = 2;
constexpr uint32_t kCompareRangeEndField = 64;
constexpr uint32_t kLastWatchChoiceField = 3;
enum TxnField : uint32_t { kCompareField = 1, kSuccessField, kFailureField };
enum OpField : uint32_t { kRangeOp = 1, kPutOp, kDeleteOp, kTxnOp };

// The library cuts a tag to 32 bits, and it parses the Txns and watches that a member serves. Keys
// behind such a tag must be found too.
uint32_t LibraryNumber(const base::Field& field) { return static_cast<uint32_t>(field.tag) >> 3; }

// Leaves in `use` what the message does not have: a message that occurs twice is merged.
bool MergeKeys(std::string_view message, KeyUse* use) {
  const uint32_t end_field = use->act == KeyAct::kCompare ? kCompareRangeEndField : kRangeEndField;
  const uint32_t key_field = use->act == KeyAct::kCompare ? 3 : 1;
  const bool has_end = use->act != KeyAct::kPut && use->act != KeyAct::kQueue;
  use->bytes += message.size();
  for (WireField field; TakeField(&message, &field);) {
    if (!field.has_bytes) continue;
    if (field.number == key_field) use->key = field.bytes;
    if (field.number == end_field && has_end) use->range_end = field.bytes;
    if (field.number == 2 && use->act == KeyAct::kQueue) use->leader_key = field.bytes;
  }
  return message.empty();
}

bool VisitOne(KeyAct act, std::string_view message, KeyVisitor visit) {
  KeyUse use{act, {}, {}};
  const bool whole = MergeKeys(message, &use);
  // The queue without a name is the keys below "/".
  if (!use.key.empty() || act == KeyAct::kQueue) visit(use);
  return whole;
}

// The keys of the message in field 1, as in a WatchRequest.
bool MergeInnerKeys(std::string_view message, std::optional<KeyUse>* use, KeyAct act) {
  bool whole = true;
  for (WireField field; TakeField(&message, &field);) {
    if (!field.has_bytes) continue;
    // Of a oneof the last field counts, and the parser forgets those before it.
    const bool is_other_choice = field.number > 1 && field.number <= kLastWatchChoiceField;
    if (act == KeyAct::kWatch && is_other_choice) use->reset();
    if (field.number != 1) continue;
    if (!use->has_value()) *use = KeyUse{act, {}, {}};
    whole &= MergeKeys(field.bytes, &**use);
  }
  return whole && message.empty();
}

class TxnWalk {
 public:
  TxnWalk(KeyVisitor visit, const std::vector<bool>* path) : visit_(visit), path_(path) {}

  bool Txn(std::string_view txn, int depth) {
    if (depth > kWalkedDepthMax) return false;
    uint32_t skipped = 0;
    if (path_ != nullptr && position_ < path_->size()) {
      skipped = (*path_)[position_++] ? kFailureField : kSuccessField;
    }
    for (WireField field; TakeField(&txn, &field);) {
      if (!field.has_bytes || field.number == skipped || field.number > kFailureField) continue;
      const bool whole = field.number == kCompareField
                             ? VisitOne(KeyAct::kCompare, field.bytes, visit_)
                             : Op(field.bytes, depth);
      if (!whole) return false;
    }
    return txn.empty();
  }

 private:
  bool Op(std::string_view op, int depth) {
    KeyUse use;
    uint32_t kind = 0;
    for (WireField field; TakeField(&op, &field);) {
      if (!field.has_bytes || field.number > kTxnOp) continue;
      if (field.number != kind) {
        kind = field.number;
        const KeyAct write = kind == kPutOp ? KeyAct::kPut : KeyAct::kDelete;
        use = {kind == kRangeOp ? KeyAct::kGet : write, {}, {}};
      }
      if (!(kind == kTxnOp ? Txn(field.bytes, depth + 1) : MergeKeys(field.bytes, &use))) {
        return false;
      }
    }
    if (!use.key.empty()) visit_(use);
    return op.empty();
  }

  const KeyVisitor visit_;
  const std::vector<bool>* const path_;
  size_t position_ = 0;
};

}  // namespace

bool TakeField(std::string_view* message, WireField* field) {
  const auto has_number = [](const base::Field& inner, size_t /*depth*/) {
    return LibraryNumber(inner) != 0;
  };
  base::Field next;
  for (std::string_view rest = *message; base::TakeAnyField(&rest, &next);) {
    if (LibraryNumber(next) == 0 || next.type() == base::WireType::kEndGroup) return false;
    // An ill-formed group passes: etcd up to 3.6 writes such requests into the log.
    if (next.is_group_tag() && !base::SkipGroup(&rest, has_number)) return false;
    *message = rest;
    if (!next.is_varint() && !next.is_bytes()) continue;
    const uint64_t value = next.is_bytes() ? next.content.size() : next.varint;
    *field = {LibraryNumber(next), next.is_bytes(), value, next.content};
    return true;
  }
  return false;
}

bool ForEachKey(Keys keys, std::string_view request, KeyVisitor visit,
                const std::vector<bool>* path) {
  if (keys == Keys::kPut) return VisitOne(KeyAct::kPut, request, visit);
  if (keys == Keys::kDeleteRange) return VisitOne(KeyAct::kDelete, request, visit);
  if (keys == Keys::kTxn) return TxnWalk(visit, path).Txn(request, 0);
  if (keys == Keys::kRange || keys == Keys::kRangeStream) {
    return VisitOne(KeyAct::kGet, request, visit);
  }
  return true;
}

bool ForEachKey(const Method& method, std::string_view request, KeyVisitor visit) {
  const bool is_watch = method.permission == Permission::kReadWatchedRange;
  if (!is_watch && !method.is_recipe()) return ForEachKey(method.keys, request, visit);
  const bool has_leader_key =
      method.path.ends_with("/Proclaim") || method.path.ends_with("/Resign");
  if (!is_watch && !has_leader_key) return VisitOne(KeyAct::kQueue, request, visit);
  std::optional<KeyUse> use;
  const bool whole = MergeInnerKeys(request, &use, is_watch ? KeyAct::kWatch : KeyAct::kQueue);
  if (use.has_value()) visit(*use);
  return whole;
}

}  // namespace etcdd::rpc
