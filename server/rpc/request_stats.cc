#include "server/rpc/request_stats.h"

#include <algorithm>
#include <optional>

#include "absl/strings/str_cat.h"
#include "proto/parse_request.h"
#include "proto/rpc.pb.h"
#include "server/apply/wide_txn.h"
#include "server/base/coding.h"
#include "server/base/log.h"
#include "server/base/log/log_sampler.h"
#include "server/rpc/methods.h"
#include "server/rpc/request_keys.h"

namespace etcdd::rpc {
namespace {

// Of longer requests (without their values) only the length is told.
constexpr size_t kContentBytesMax = 16 << 10;

// What does not parse is as good as empty here.
template <typename Message>
Message Parsed(std::string_view bytes) {
  Message message;
  if (!proto::ParseRequest(bytes, &message)) message.Clear();
  return message;
}

std::string Text(const google::protobuf::Message& message) {
  const size_t size = message.ByteSizeLong();
  return size > kContentBytesMax ? absl::StrCat("(", size, " bytes)") : message.ShortDebugString();
}

void DropValues(etcdserverpb::TxnRequest* txn) {
  // Of versions and revisions nothing is lost: clear_value touches only a value.
  for (auto& compare : *txn->mutable_compare()) compare.clear_value();
  for (auto* ops : {txn->mutable_success(), txn->mutable_failure()}) {
    for (auto& op : *ops) {
      if (op.has_request_put()) op.mutable_request_put()->clear_value();
      if (op.has_request_txn()) DropValues(op.mutable_request_txn());
    }
  }
}

// Field `wanted` of an answer of ours, a number that is there once or not at all. Others are passed
// over where they lie: a list may be long.
int64_t NumberIn(const base::Reply& reply, uint32_t wanted) {
  std::optional<uint64_t> found;
  uint64_t passing = 0;  // bytes of a field that goes on behind this piece
  reply.ForEachPiece([&](std::string_view piece, const base::Bytes&) {
    while (!piece.empty() && !found) {
      const size_t passed = std::min<uint64_t>(passing, piece.size());
      piece.remove_prefix(passed);
      passing -= passed;
      if (piece.empty()) break;
      const auto tag = base::TakeVarint(&piece);
      const auto value = base::TakeVarint(&piece);  // or a length: no other types are in answers
      if (!tag || !value) break;
      if (*tag == base::VarintTag(wanted)) found = value;
      if (*tag % 8 == 2) passing = *value;
    }
  });
  return static_cast<int64_t>(found.value_or(0));
}

}  // namespace

std::string LoggableRequest(std::string_view method, std::string_view request) {
  const Keys keys = MethodAt(method).keys;
  if (keys == Keys::kRange) return Text(Parsed<etcdserverpb::RangeRequest>(request));
  if (keys == Keys::kDeleteRange) return Text(Parsed<etcdserverpb::DeleteRangeRequest>(request));
  if (keys == Keys::kPut) {
    auto put = Parsed<etcdserverpb::PutRequest>(request);
    const size_t value_size = put.value().size();
    put.clear_value();
    return absl::StrCat(Text(put), " value_size:", value_size);
  }
  if (keys == Keys::kTxn) {
    // The library's own limit: to print a deeper one takes too much of the stack.
    etcdserverpb::TxnRequest txn;
    if (apply::IsWideTxn(request) ||
        !txn.ParseFromArray(request.data(), static_cast<int>(request.size()))) {
      return absl::StrCat("(", request.size(), " bytes)");
    }
    DropValues(&txn);
    return Text(txn);
  }
  return "";
}

RequestCounts CountRequest(std::string_view method, std::string_view request,
                           const base::Reply& reply) {
  const Keys keys = MethodAt(method).keys;
  if (keys == Keys::kRange) {
    return {0, NumberIn(reply, etcdserverpb::RangeResponse::kCountFieldNumber)};
  }
  if (keys == Keys::kPut) return {1, 0};
  if (keys == Keys::kDeleteRange) {
    return {0, NumberIn(reply, etcdserverpb::DeleteRangeResponse::kDeletedFieldNumber)};
  }
  if (keys != Keys::kTxn) return {};
  const bool succeeded = NumberIn(reply, etcdserverpb::TxnResponse::kSucceededFieldNumber) != 0;
  const uint32_t branch = succeeded ? etcdserverpb::TxnRequest::kSuccessFieldNumber
                                    : etcdserverpb::TxnRequest::kFailureFieldNumber;
  int64_t ops = 0;
  for (WireField field; TakeField(&request, &field);) ops += field.number == branch ? 1 : 0;
  return {ops, 0};
}

void RequestStats::Log(const Call& call, absl::Duration took, const base::Reply& reply) {
  // When every request is slow, parsing each for an omitted line would make it slower.
  constexpr std::string_view kMessage = "request stats";
  if (!base::AdmitLogLine(base::LogLevel::kWarn, kMessage)) return;
  const RequestCounts counts = CountRequest(call.method(), call.request(), reply);
  base::LogAdmitted(base::LogLevel::kWarn, "", __FILE__, __LINE__, kMessage,
                    {{"start time", base::LogTime(clock_->Wall() - took)},
                     {"time spent", base::LogDuration(took)},
                     {"remote", call.peer()},
                     {"response type", call.method()},
                     {"request count", counts.request},
                     {"request size", uint64_t{call.request().size()}},
                     {"response count", counts.response},
                     {"response size", uint64_t{reply.size()}},
                     {"request content", LoggableRequest(call.method(), call.request())}});
}

}  // namespace etcdd::rpc
