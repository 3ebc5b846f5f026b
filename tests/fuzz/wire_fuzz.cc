// The parsers of protobuf messages that are written by hand, against the library. They take all
// plain messages (proto/parse.h), and read the same fields from them.

#include "server/apply/wire.h"

#include <google/protobuf/stubs/logging.h>

#include <algorithm>
#include <string>
#include <string_view>

#include "mvcc/record.h"
#include "proto/parse.h"
#include "proto/parse_request.h"
#include "proto/raft.pb.h"
#include "proto/rpc.pb.h"
#include "raft/codec.h"
#include "raft/conf_change.h"
#include "server/base/check.h"
#include "server/rpc/txn_cost.h"
#include "tests/fuzz/driver.h"

namespace etcdd::apply {
namespace {

template <typename Message>
bool IsPlain(std::string_view bytes) {
  static const proto::PlainCheck kPlain(Message::descriptor());
  return kPlain.DepthOf(bytes).has_value();
}

// Whether both parsers took the bytes, which they must if these are plain.
template <typename Message>
bool BothTake(bool ours_took, std::string_view bytes, Message* theirs) {
  const bool both = ours_took && proto::Parse(bytes, theirs);
  ETCDD_CHECK(both || !IsPlain<Message>(bytes));
  return both;
}

void CheckPut(std::string_view bytes) {
  const auto ours = ParsePut(bytes);
  etcdserverpb::PutRequest theirs;
  if (!BothTake(ours.has_value(), bytes, &theirs)) return;
  ETCDD_CHECK(ours->key == theirs.key() && ours->value == theirs.value());
  ETCDD_CHECK(ours->lease == theirs.lease() && ours->prev_kv == theirs.prev_kv());
  ETCDD_CHECK(ours->ignore_value == theirs.ignore_value());
  ETCDD_CHECK(ours->ignore_lease == theirs.ignore_lease());
}

void CheckRange(std::string_view bytes) {
  const auto ours = ParseRange(bytes);
  etcdserverpb::RangeRequest theirs;
  if (!BothTake(ours.has_value(), bytes, &theirs)) return;
  ETCDD_CHECK(ours->key == theirs.key() && ours->range_end == theirs.range_end());
  ETCDD_CHECK(ours->limit == theirs.limit() && ours->revision == theirs.revision());
  ETCDD_CHECK(ours->sort_order == theirs.sort_order() && ours->sort_target == theirs.sort_target());
  ETCDD_CHECK(ours->serializable == theirs.serializable());
  ETCDD_CHECK(ours->keys_only == theirs.keys_only() && ours->count_only == theirs.count_only());
  ETCDD_CHECK(ours->min_mod_revision == theirs.min_mod_revision());
  ETCDD_CHECK(ours->max_mod_revision == theirs.max_mod_revision());
  ETCDD_CHECK(ours->min_create_revision == theirs.min_create_revision());
  ETCDD_CHECK(ours->max_create_revision == theirs.max_create_revision());
}

void CheckDeleteRange(std::string_view bytes) {
  const auto ours = ParseDeleteRange(bytes);
  etcdserverpb::DeleteRangeRequest theirs;
  if (!BothTake(ours.has_value(), bytes, &theirs)) return;
  ETCDD_CHECK(ours->key == theirs.key() && ours->range_end == theirs.range_end());
  ETCDD_CHECK(ours->prev_kv == theirs.prev_kv());
}

// True when it is a plain one with a compare.
bool CheckTxn(std::string_view bytes) {
  const std::string_view key = FirstComparedKey(bytes);
  etcdserverpb::TxnRequest lenient;
  const bool taken = proto::ParseKnownFields(bytes, &lenient);
  if (!IsPlain<etcdserverpb::TxnRequest>(bytes)) return false;
  etcdserverpb::TxnRequest strict;
  ETCDD_CHECK(taken && proto::Parse(bytes, &strict));
  ETCDD_CHECK(strict.SerializeAsString() == lenient.SerializeAsString());
  if (strict.compare().empty()) return false;
  ETCDD_CHECK(key == strict.compare(0).key());
  return true;
}

void CheckInternalRequest(std::string_view bytes) {
  ParseV2Request(bytes);
  const auto request = ParseInternalRequest(bytes);
  if (!request || request->kind == RequestKind::kNone || request->kind == RequestKind::kV2) return;
  const base::Bytes written = EncodeInternalRequest(
      {request->id, request->username, request->auth_revision, request->marked}, request->kind,
      request->body);
  const auto again = ParseInternalRequest(written.view());
  ETCDD_CHECK(again.has_value() && again->id == request->id && again->kind == request->kind);
  ETCDD_CHECK(again->body == request->body && again->username == request->username);
  ETCDD_CHECK(again->auth_revision == request->auth_revision && again->marked == request->marked);
}

void CheckKeyValue(std::string_view bytes) {
  const auto ours = mvcc::DecodeRecord(bytes);
  mvccpb::KeyValue theirs;
  const bool both = BothTake(ours.has_value(), bytes, &theirs);
  if (!ours.has_value()) return;
  const base::Bytes written = mvcc::EncodeRecord(*ours);
  ETCDD_CHECK(mvcc::IsCanonicalRecord(bytes, *ours) ==
              (!ours->key.empty() && written.view() == bytes));
  if (both && IsPlain<mvccpb::KeyValue>(bytes)) {
    ETCDD_CHECK(written.view() == theirs.SerializeAsString());
  }
}

bool FuzzRequests(std::string_view input) {
  const google::protobuf::LogSilencer silence;
  CheckPut(input);
  CheckRange(input);
  CheckDeleteRange(input);
  CheckInternalRequest(input);
  CheckKeyValue(input);
  return CheckTxn(input);
}

bool HasWrite(const etcdserverpb::TxnRequest& txn) {
  const auto writes = [](const etcdserverpb::RequestOp& op) {
    return op.has_request_put() || op.has_request_delete_range() || op.has_request_txn();
  };
  return std::ranges::any_of(txn.success(), writes) || std::ranges::any_of(txn.failure(), writes);
}

// A long request takes another path than a short one, so a long unknown field goes first.
bool FuzzLongTxn(std::string_view input) {
  const google::protobuf::LogSilencer silence;
  static_assert(proto::kShortRequestBytesMax == 0x10000);
  const std::string bytes =
      "\x7a\x80\x80\x04" + std::string(proto::kShortRequestBytesMax, 'x') + std::string(input);
  const rpc::TxnCost cost = rpc::CostOfTxn(bytes);
  etcdserverpb::TxnRequest ours;
  etcdserverpb::TxnRequest theirs;
  const bool is_parsed = proto::ParseRequest(bytes, &ours);
  ETCDD_CHECK(is_parsed == proto::Parse(bytes, &theirs));
  if (!is_parsed) return false;
  theirs.DiscardUnknownFields();
  ETCDD_CHECK(ours.SerializeAsString() == theirs.SerializeAsString());
  ETCDD_CHECK(cost.peak_bytes >= cost.parsed_bytes);
  if (IsPlain<etcdserverpb::TxnRequest>(input)) ETCDD_CHECK(cost.writes == HasWrite(theirs));
  return true;
}

// What we write of a message is, to the library, what we read; and it reads the same again.
bool FuzzRaftMessage(std::string_view input) {
  const google::protobuf::LogSilencer silence;
  if (const auto change = raft::DecodeConfChangeV2(input); change.ok()) {
    ETCDD_CHECK(raft::DecodeConfChangeV2(raft::Encode(*change).view()) == change);
  }
  raft::DecodeConfChange(input).IgnoreError();
  raft::DecodeEntry(input).IgnoreError();
  const auto ours = raft::DecodeMessage(input);
  if (!ours.ok() || !ours->responses.empty()) return false;
  std::string written;
  raft::AppendEncoded(*ours, &written);
  const auto again = raft::DecodeMessage(written);
  ETCDD_CHECK(again.ok());
  std::string written_again;
  raft::AppendEncoded(*again, &written_again);
  ETCDD_CHECK(written_again == written);

  raftpb::Message theirs;
  ETCDD_CHECK(proto::Parse(IsPlain<raftpb::Message>(input) ? input : written, &theirs));
  ETCDD_CHECK(static_cast<int>(ours->type) == theirs.type() && ours->reject == theirs.reject());
  ETCDD_CHECK(ours->to == theirs.to() && ours->from == theirs.from());
  ETCDD_CHECK(ours->term == theirs.term() && ours->log_term == theirs.logterm());
  ETCDD_CHECK(ours->index == theirs.index() && ours->commit == theirs.commit());
  ETCDD_CHECK(ours->reject_hint == theirs.rejecthint() && ours->context.view() == theirs.context());
  ETCDD_CHECK(std::ssize(ours->entries) == theirs.entries_size());
  auto expected = theirs.entries().begin();
  for (const raft::Entry& entry : ours->entries) {
    ETCDD_CHECK(entry.term == expected->term() && entry.index == expected->index());
    ETCDD_CHECK(entry.data.view() == expected->data());
    ++expected;
  }
  return !ours->entries.empty();
}

const testing::Target kRequestsTarget("requests", FuzzRequests);
const testing::Target kLongTxnTarget("long_txn", FuzzLongTxn);
const testing::Target kRaftMessageTarget("raft_message", FuzzRaftMessage);

}  // namespace
}  // namespace etcdd::apply
