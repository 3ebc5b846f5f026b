#include "cmd/etcdd-bench/messages.h"

#include <array>
#include <cstring>
#include <utility>

#include "proto/rpc.pb.h"
#include "server/base/check.h"

namespace etcdd::bench {
namespace {

using base::Field;

// The content of the first occurrence of length-delimited field `number`; nullopt when absent.
std::optional<std::string_view> FindContent(std::string_view message, uint64_t number) {
  while (const auto field = base::TakeField(&message)) {
    if (field->number == number) return field->content;
  }
  return std::nullopt;
}

bool ParseEvent(std::string_view event, WatchEvent* out) {
  const auto kv = FindContent(event, 2);
  return kv.has_value() && VisitFields(*kv, [out](const Field& field) {
    if (field.number == 4) out->version = static_cast<int64_t>(field.varint);
    if (field.number == 5 && field.content.size() >= kStampBytes) {
      std::memcpy(&out->stamp, field.content.data(), kStampBytes);
    }
  });
}

// Stands for a key while a template is encoded; no digit, letter or tag looks like it.
std::string Marker(size_t key_bytes, char fill) { return std::string(key_bytes, fill); }
constexpr char kFirstKey = '\xf7';
constexpr char kEndKey = '\xfb';
// Follows every key, as all of them begin with 'k'.
constexpr char kAfterAllKeys[] = "l";

etcdserverpb::PutRequest MarkedPut(size_t key_bytes, size_t value_bytes) {
  etcdserverpb::PutRequest put;
  put.set_key(Marker(key_bytes, kFirstKey));
  put.mutable_value()->resize(value_bytes);
  return put;
}

etcdserverpb::RangeRequest MarkedRange(size_t key_bytes, std::string end, bool serializable) {
  etcdserverpb::RangeRequest range;
  range.set_key(Marker(key_bytes, kFirstKey));
  range.set_range_end(std::move(end));
  range.set_serializable(serializable);
  return range;
}

}  // namespace

void WriteKey(uint64_t index, size_t key_bytes, char* out) {
  out[0] = 'k';
  for (size_t i = key_bytes; i-- > 1; index /= 10) out[i] = static_cast<char>('0' + index % 10);
}

std::string MakeKey(uint64_t index, size_t key_bytes) {
  std::string key(key_bytes, '\0');
  WriteKey(index, key_bytes, key.data());
  return key;
}

RequestTemplate::RequestTemplate(std::string message, size_t key_bytes, size_t value_bytes,
                                 uint64_t keys)
    : message_(std::move(message)), key_bytes_(key_bytes) {
  if (value_bytes > 0) {
    ETCDD_CHECK(value_bytes >= kStampBytes);
    stamp_offset_ = message_.size() - value_bytes;
    message_.resize(stamp_offset_ + kStampBytes);
    message_.shrink_to_fit();
  }
  for (const char fill : {kFirstKey, kEndKey}) {
    const std::string marker = Marker(key_bytes, fill);
    for (size_t at = 0; (at = message_.find(marker, at)) != std::string::npos; at += key_bytes) {
      keys_.push_back({at, fill == kEndKey ? keys : 0});
    }
  }
}

RequestTemplate RequestTemplate::Put(size_t key_bytes, size_t value_bytes) {
  return {MarkedPut(key_bytes, value_bytes).SerializeAsString(), key_bytes, value_bytes};
}

RequestTemplate RequestTemplate::Range(size_t key_bytes, uint64_t keys, bool serializable) {
  const std::string end = keys > 1 ? Marker(key_bytes, kEndKey) : "";
  return {MarkedRange(key_bytes, end, serializable).SerializeAsString(), key_bytes, 0, keys};
}

RequestTemplate RequestTemplate::Page(size_t key_bytes, uint64_t limit, bool serializable) {
  etcdserverpb::RangeRequest range = MarkedRange(key_bytes, kAfterAllKeys, serializable);
  range.set_limit(static_cast<int64_t>(limit));
  return {range.SerializeAsString(), key_bytes};
}

RequestTemplate RequestTemplate::Count(size_t key_bytes) {
  etcdserverpb::RangeRequest range = MarkedRange(key_bytes, kAfterAllKeys, false);
  range.set_count_only(true);
  return {range.SerializeAsString(), key_bytes};
}

RequestTemplate RequestTemplate::Delete(size_t key_bytes) {
  etcdserverpb::DeleteRangeRequest request;
  request.set_key(Marker(key_bytes, kFirstKey));
  return {request.SerializeAsString(), key_bytes};
}

RequestTemplate RequestTemplate::Txn(size_t key_bytes, size_t value_bytes) {
  etcdserverpb::TxnRequest front;
  etcdserverpb::Compare& compare = *front.add_compare();
  compare.set_result(etcdserverpb::Compare::GREATER);
  compare.set_key(Marker(key_bytes, kFirstKey));
  compare.set_version(0);
  *front.add_failure()->mutable_request_range() = MarkedRange(key_bytes, "", false);
  // Two messages in a row read as one. The put comes last, so that its value ends them.
  etcdserverpb::TxnRequest back;
  *back.add_success()->mutable_request_put() = MarkedPut(key_bytes, value_bytes);
  return {front.SerializeAsString() + back.SerializeAsString(), key_bytes, value_bytes};
}

std::string_view RequestTemplate::Fill(uint64_t index, uint64_t stamp) {
  for (const KeyPlace& place : keys_) {
    WriteKey(index + place.added, key_bytes_, message_.data() + place.offset);
  }
  if (stamp_offset_ != 0) std::memcpy(message_.data() + stamp_offset_, &stamp, kStampBytes);
  return message_;
}

PutMessages::PutMessages(const Options& options)
    : values_(options.value_sizes, options.text) {
  for (const SizeShare& share : values_.sizes()) {
    puts_.push_back(RequestTemplate::Put(options.key_bytes, share.bytes));
    txns_.push_back(RequestTemplate::Txn(options.key_bytes, share.bytes));
  }
}

Message PutMessages::Put(uint64_t index, uint64_t stamp) {
  const Values::Value value = values_.Of(stamp);
  return {puts_[value.size_index].Fill(index, stamp), value.tail};
}

Message PutMessages::Txn(uint64_t index, uint64_t stamp) {
  const Values::Value value = values_.Of(stamp);
  return {txns_[value.size_index].Fill(index, stamp), value.tail};
}

std::string LeaseGrantMessage(int64_t ttl_s, int64_t id) {
  etcdserverpb::LeaseGrantRequest request;
  request.set_ttl(ttl_s);
  request.set_id(id);
  return request.SerializeAsString();
}

std::string LeaseIdMessage(int64_t id) {
  etcdserverpb::LeaseRevokeRequest request;
  request.set_id(id);
  return request.SerializeAsString();
}

bool ReplyMatches(const Expectation& expected, std::string_view message) {
  // By the number of a field: how often it occurs, and its last value.
  std::array<uint32_t, 5> occurrences{};
  std::array<uint64_t, 5> varints{};
  const bool whole = VisitFields(message, [&](const Field& field) {
    if (field.number >= occurrences.size()) return;
    ++occurrences[field.number];
    varints[field.number] = field.varint;
  });
  // The header; in a stream, the part of the reply.
  if (!whole || occurrences[1] != 1) return false;
  switch (expected.kind) {
    case Expectation::kStreamedReply:
    case Expectation::kPutReply:
    case Expectation::kHeaderReply:
      return true;
    case Expectation::kRangeReply:
      return occurrences[2] == expected.kvs && varints[4] == expected.kvs;
    case Expectation::kPageReply:  // the count is of all keys in the range
      return occurrences[2] == expected.kvs && varints[4] >= expected.kvs;
    case Expectation::kTxnReply:
      return varints[2] == 1 && occurrences[3] == 1;
    case Expectation::kLeaseGrantReply:
      return varints[2] != 0 && varints[3] != 0;
    case Expectation::kDeletedReply:
      return varints[2] == 1;
    case Expectation::kCountReply:
      return varints[4] > 0;
  }
  return false;
}

std::optional<int64_t> HeaderRevision(std::string_view message) {
  const auto header = FindContent(message, 1);
  const auto fields = header.has_value() ? LastFields<3>(*header) : std::nullopt;
  return fields.has_value() ? std::optional<int64_t>(fields->back().varint) : std::nullopt;
}

bool ParseWatchReply(std::string_view message, WatchReply* reply) {
  reply->watch_id = 0;
  reply->created = false;
  reply->canceled = false;
  reply->events.clear();
  bool events_ok = true;
  const bool whole = VisitFields(message, [&](const Field& field) {
    if (field.number == 2) reply->watch_id = static_cast<int64_t>(field.varint);
    if (field.number == 3) reply->created = field.varint != 0;
    if (field.number == 4) reply->canceled = field.varint != 0;
    if (field.number == 11) events_ok &= ParseEvent(field.content, &reply->events.emplace_back());
  });
  return whole && events_ok;
}

}  // namespace etcdd::bench
