#include "raft/codec.h"

#include <optional>
#include <utility>

#include "absl/status/status.h"
#include "server/base/check.h"
#include "server/base/coding.h"
#include "server/base/status_macros.h"

namespace etcdd::raft {
namespace {

enum WireType : uint32_t { kVarint = 0, kFixed64 = 1, kBytes = 2, kFixed32 = 5 };

std::string EncodeSnapshot(const Snapshot& snapshot) {
  std::string metadata;
  base::AppendBytesField(1, EncodeConfState(snapshot.conf_state), &metadata);
  base::AppendNumberField(2, snapshot.index, &metadata);
  base::AppendNumberField(3, snapshot.term, &metadata);
  std::string out;
  if (!snapshot.data.empty()) base::AppendBytesField(1, snapshot.data.view(), &out);
  base::AppendBytesField(2, metadata, &out);
  return out;
}

absl::Status Malformed() { return absl::InvalidArgumentError("malformed raft message"); }

struct Field {
  uint32_t number = 0;
  bool is_number = false;  // else bytes, or skipped fixed-width ones (both empty)
  uint64_t value = 0;
  std::string_view bytes;
};

// Calls `visit` with one field after the other, until it fails or the bytes are broken.
template <typename Visit>
absl::Status ForEachField(std::string_view rest, Visit visit) {
  while (!rest.empty()) {
    const std::optional<uint64_t> tag = base::TakeVarint(&rest);
    if (!tag || (*tag >> 3) == 0 || (*tag >> 3) > UINT32_MAX) return Malformed();
    const uint64_t type = *tag & 7;
    std::optional<uint64_t> value;  // of a varint; else the length of the field
    if (type == kVarint || type == kBytes) value = base::TakeVarint(&rest);
    if (type == kFixed64 || type == kFixed32) value = type == kFixed64 ? 8 : 4;
    if (!value || (type != kVarint && *value > rest.size())) return Malformed();
    const Field field{static_cast<uint32_t>(*tag >> 3), type == kVarint,
                      type == kVarint ? *value : 0, rest.substr(0, type == kBytes ? *value : 0)};
    if (!field.is_number) rest.remove_prefix(*value);
    ETCDD_RETURN_IF_ERROR(visit(field));
  }
  return absl::OkStatus();
}

// A repeated number, packed or not.
absl::Status AppendIds(Field field, std::vector<NodeId>* ids) {
  if (field.is_number) ids->push_back(field.value);
  while (!field.bytes.empty()) {
    const std::optional<uint64_t> id = base::TakeVarint(&field.bytes);
    if (!id) return Malformed();
    ids->push_back(*id);
  }
  return absl::OkStatus();
}

absl::Status DecodeConfState(std::string_view bytes, ConfState* state) {
  return ForEachField(bytes, [state](const Field& field) {
    if (field.number == 1) return AppendIds(field, &state->voters);
    if (field.number == 2) return AppendIds(field, &state->learners);
    if (field.number == 3) return AppendIds(field, &state->voters_outgoing);
    if (field.number == 4) return AppendIds(field, &state->learners_next);
    if (field.number == 5) state->auto_leave = field.value != 0;
    return absl::OkStatus();
  });
}

absl::Status DecodeMetadata(std::string_view bytes, Snapshot* snapshot) {
  return ForEachField(bytes, [snapshot](const Field& field) {
    if (field.number == 1) return DecodeConfState(field.bytes, &snapshot->conf_state);
    if (field.number == 2) snapshot->index = field.value;
    if (field.number == 3) snapshot->term = field.value;
    return absl::OkStatus();
  });
}

absl::Status DecodeSnapshot(std::string_view bytes, Message* message) {
  Snapshot snapshot;
  ETCDD_RETURN_IF_ERROR(ForEachField(bytes, [&snapshot](const Field& field) {
    if (field.number == 1) snapshot.data = base::Bytes::Copy(field.bytes);
    return field.number == 2 ? DecodeMetadata(field.bytes, &snapshot) : absl::OkStatus();
  }));
  if (!snapshot.empty()) message->snapshot = std::make_shared<const Snapshot>(std::move(snapshot));
  return absl::OkStatus();
}

absl::Status SetField(const Field& field, Message* message) {
  switch (field.number) {
    case 1:
      if (field.value >= static_cast<uint64_t>(kMessageTypeCount)) return Malformed();
      message->type = static_cast<MessageType>(field.value);
      break;
    case 2:
      message->to = field.value;
      break;
    case 3:
      message->from = field.value;
      break;
    case 4:
      message->term = field.value;
      break;
    case 5:
      message->log_term = field.value;
      break;
    case 6:
      message->index = field.value;
      break;
    case 7: {
      ETCDD_ASSIGN_OR_RETURN(Entry entry, DecodeEntry(field.bytes));
      message->entries.push_back(std::move(entry));
      break;
    }
    case 8:
      message->commit = field.value;
      break;
    case 9:
      return DecodeSnapshot(field.bytes, message);
    case 10:
      message->reject = field.value != 0;
      break;
    case 11:
      message->reject_hint = field.value;
      break;
    case 12:
      message->context = base::Bytes::Copy(field.bytes);
      break;
    case 13:
      message->vote = field.value;
      break;
    default:
      break;
  }
  return absl::OkStatus();
}

}  // namespace

std::string EncodeConfState(const ConfState& state) {
  std::string out;
  for (NodeId id : state.voters) base::AppendNumberField(1, id, &out);
  for (NodeId id : state.learners) base::AppendNumberField(2, id, &out);
  for (NodeId id : state.voters_outgoing) base::AppendNumberField(3, id, &out);
  for (NodeId id : state.learners_next) base::AppendNumberField(4, id, &out);
  base::AppendNumberField(5, state.auto_leave ? 1 : 0, &out);
  return out;
}

void AppendEncoded(const Entry& entry, std::string* out) {
  base::AppendNumberField(1, static_cast<uint64_t>(entry.type), out);
  base::AppendNumberField(2, entry.term, out);
  base::AppendNumberField(3, entry.index, out);
  if (!entry.data.empty()) base::AppendBytesField(4, entry.data.view(), out);
}

void AppendEncoded(const Message& m, std::string* out) {
  ETCDD_CHECK(m.responses.empty());
  base::AppendNumberField(1, static_cast<uint64_t>(m.type), out);
  base::AppendVarintField(2, m.to, out);
  base::AppendVarintField(3, m.from, out);
  base::AppendVarintField(4, m.term, out);
  base::AppendVarintField(5, m.log_term, out);
  base::AppendVarintField(6, m.index, out);
  for (const Entry& entry : m.entries) {
    base::AppendVarint(base::BytesTag(7), out);
    base::AppendVarint(EncodedSize(entry), out);
    AppendEncoded(entry, out);
  }
  base::AppendVarintField(8, m.commit, out);
  if (m.snapshot != nullptr) base::AppendBytesField(9, EncodeSnapshot(*m.snapshot), out);
  base::AppendVarintField(10, m.reject ? 1 : 0, out);
  base::AppendVarintField(11, m.reject_hint, out);
  if (!m.context.empty()) base::AppendBytesField(12, m.context.view(), out);
  base::AppendVarintField(13, m.vote, out);
}

absl::StatusOr<Entry> DecodeEntry(std::string_view bytes) {
  Entry entry;
  ETCDD_RETURN_IF_ERROR(ForEachField(bytes, [&entry](const Field& field) {
    switch (field.number) {
      case 1:
        if (field.value > static_cast<uint64_t>(EntryType::kConfChangeV2)) return Malformed();
        entry.type = static_cast<EntryType>(field.value);
        break;
      case 2:
        entry.term = field.value;
        break;
      case 3:
        entry.index = field.value;
        break;
      case 4:
        entry.data = base::Bytes::Copy(field.bytes);
        break;
      default:
        break;
    }
    return absl::OkStatus();
  }));
  return entry;
}

absl::StatusOr<Message> DecodeMessage(std::string_view bytes) {
  Message message;
  ETCDD_RETURN_IF_ERROR(
      ForEachField(bytes, [&message](const Field& field) { return SetField(field, &message); }));
  return message;
}

}  // namespace etcdd::raft
