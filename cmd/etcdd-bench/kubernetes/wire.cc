#include "cmd/etcdd-bench/kubernetes/wire.h"

#include "cmd/etcdd-bench/fields.h"
#include "cmd/etcdd-bench/messages.h"
#include "proto/rpc.pb.h"
#include "server/base/coding.h"

namespace etcdd::bench::kubernetes {
namespace {

using etcdserverpb::Compare;
using etcdserverpb::PutRequest;
using etcdserverpb::RequestOp;
using etcdserverpb::ResponseOp;
using etcdserverpb::TxnRequest;
using etcdserverpb::TxnResponse;

// Of range, put and deletion alike.
constexpr uint32_t kKeyField = 1;

// Requires: a field number below 16, whose tag is one byte.
size_t BytesFieldSize(size_t content_bytes) {
  return 1 + base::VarintSize(content_bytes) + content_bytes;
}

void BeginBytesField(uint32_t field, size_t content_bytes, std::string* out) {
  base::AppendVarint(base::BytesTag(field), out);
  base::AppendVarint(content_bytes, out);
}

// The head of a RequestOp in `branch`, up to the end of its key. `more_bytes` follow the key.
void BeginOp(uint32_t branch, uint32_t op, std::string_view key, size_t more_bytes,
             std::string* out) {
  const size_t request_bytes = BytesFieldSize(key.size()) + more_bytes;
  BeginBytesField(branch, BytesFieldSize(request_bytes), out);
  BeginBytesField(op, request_bytes, out);
  base::AppendBytesField(kKeyField, key, out);
}

void AppendCompare(std::string_view key, uint64_t mod_revision, std::string* out) {
  BeginBytesField(TxnRequest::kCompareFieldNumber,
                  2 + BytesFieldSize(key.size()) + 1 + base::VarintSize(mod_revision), out);
  base::AppendVarintField(Compare::kTargetFieldNumber, Compare::MOD, out);
  base::AppendBytesField(Compare::kKeyFieldNumber, key, out);
  // Part of a oneof, so it is written when it is 0 too.
  base::AppendVarint(base::VarintTag(Compare::kModRevisionFieldNumber), out);
  base::AppendVarint(mod_revision, out);
}

void AppendWrite(const Resource& resource, const Write& write, std::string_view key,
                 std::string* out) {
  if (write.remove) {
    return BeginOp(TxnRequest::kSuccessFieldNumber, RequestOp::kRequestDeleteRangeFieldNumber, key,
                   0, out);
  }
  const auto lease = static_cast<uint64_t>(resource.LeaseOf(write.slot));
  const size_t lease_bytes = lease == 0 ? 0 : 1 + base::VarintSize(lease);
  BeginOp(TxnRequest::kSuccessFieldNumber, RequestOp::kRequestPutFieldNumber, key,
          BytesFieldSize(resource.value_bytes()) + lease_bytes, out);
  BeginBytesField(PutRequest::kValueFieldNumber, resource.value_bytes(), out);
  resource.AppendValue(write.slot, write.serial, out);
  base::AppendVarintField(PutRequest::kLeaseFieldNumber, lease, out);
}

bool AddResponse(std::string_view message, TxnReply* reply) {
  const auto op = TakeField(&message);
  if (!op.has_value() || !message.empty()) return false;
  switch (op->number) {
    case ResponseOp::kResponsePutFieldNumber:
      ++reply->puts;
      return true;
    case ResponseOp::kResponseDeleteRangeFieldNumber:
      return VisitFields(op->content, [reply](const Field& field) {
        if (field.number != etcdserverpb::DeleteRangeResponse::kDeletedFieldNumber) return;
        reply->removed_keys += field.varint;
      });
    case ResponseOp::kResponseRangeFieldNumber: {
      ++reply->gets;
      const auto kv = FindContent(op->content, etcdserverpb::RangeResponse::kKvsFieldNumber);
      if (kv.has_value()) reply->found = ParseKeyValue(*kv);
      return kv.has_value() == reply->found.has_value();
    }
    default:
      return false;
  }
}

}  // namespace

void AppendTxn(const Resource& resource, std::span<const Write> writes, std::string* out) {
  std::string key;
  const auto key_of = [&](const Write& write) -> std::string_view {
    key.clear();
    resource.AppendKey(write.slot, &key);
    return key;
  };
  AppendCompare(key_of(writes.front()), static_cast<uint64_t>(writes.front().mod_revision), out);
  for (const Write& write : writes) AppendWrite(resource, write, key_of(write), out);
  BeginOp(TxnRequest::kFailureFieldNumber, RequestOp::kRequestRangeFieldNumber,
          key_of(writes.front()), 0, out);
}

std::optional<KeyValue> ParseKeyValue(std::string_view message) {
  using Kv = mvccpb::KeyValue;
  KeyValue kv;
  const bool whole = VisitFields(message, [&kv](const Field& field) {
    const auto number = static_cast<int64_t>(field.varint);
    if (field.number == Kv::kKeyFieldNumber) kv.key = field.content;
    if (field.number == Kv::kCreateRevisionFieldNumber) kv.create_revision = number;
    if (field.number == Kv::kModRevisionFieldNumber) kv.mod_revision = number;
    if (field.number == Kv::kVersionFieldNumber) kv.version = number;
    if (field.number == Kv::kValueFieldNumber) kv.value = field.content;
    if (field.number == Kv::kLeaseFieldNumber) kv.lease = number;
  });
  return whole ? std::optional(kv) : std::nullopt;
}

std::optional<Event> ParseEvent(std::string_view message) {
  Event event;
  std::optional<KeyValue> kv;
  bool previous_whole = true;
  const bool whole = VisitFields(message, [&](const Field& field) {
    if (field.number == mvccpb::Event::kTypeFieldNumber) event.removed = field.varint != 0;
    if (field.number == mvccpb::Event::kKvFieldNumber) kv = ParseKeyValue(field.content);
    if (field.number == mvccpb::Event::kPrevKvFieldNumber) {
      event.previous = ParseKeyValue(field.content);
      previous_whole = event.previous.has_value();
    }
  });
  if (!whole || !previous_whole || !kv.has_value()) return std::nullopt;
  event.kv = *kv;
  return event;
}

std::optional<TxnReply> ParseTxnReply(std::string_view message) {
  TxnReply reply;
  bool responses_whole = true;
  const bool whole = VisitFields(message, [&](const Field& field) {
    if (field.number == TxnResponse::kSucceededFieldNumber) reply.succeeded = field.varint != 0;
    if (field.number == TxnResponse::kResponsesFieldNumber) {
      responses_whole &= AddResponse(field.content, &reply);
    }
  });
  const auto revision = HeaderRevision(message);
  if (!whole || !responses_whole || !revision.has_value()) return std::nullopt;
  reply.revision = *revision;
  return reply;
}

}  // namespace etcdd::bench::kubernetes
