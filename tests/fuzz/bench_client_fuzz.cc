// What servers answer to the load generator: frames, header blocks and messages.

#include <nghttp2/nghttp2.h>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cmd/etcdd-bench/connection.h"
#include "cmd/etcdd-bench/hpack.h"
#include "cmd/etcdd-bench/message_assembler.h"
#include "cmd/etcdd-bench/messages.h"
#include "cmd/etcdd-bench/reply_scanner.h"
#include "proto/parse.h"
#include "proto/rpc.pb.h"
#include "server/base/check.h"
#include "server/net/http2/hpack_field.h"
#include "tests/fuzz/driver.h"

namespace etcdd::bench {
namespace {

struct CallRecorder final : ConnectionListener {
  void OnData(Connection&, uint64_t tag, std::string_view piece) override {
    ETCDD_CHECK(!statuses.contains(tag));
    data[tag] += piece;
  }
  void OnEnd(Connection&, uint64_t tag, const CallEnd& end) override {
    ETCDD_CHECK(statuses.emplace(tag, end.grpc_status).second);
  }
  void OnRoom(Connection&) override {}

  std::map<uint64_t, std::string> data;  // by tag
  std::map<uint64_t, int> statuses;
};

// A short call, a stream, and a call that waits for its window.
CallRecorder CallThrice(std::string_view frames, size_t step) {
  static const std::string kLong(70'000, 'v');
  CallRecorder calls;
  Connection connection(/*fd=*/-1, "member:2379", {}, &calls);
  connection.Start(kMethodRange, "short", true, 0);
  connection.Start(kMethodWatch, "first", false, 1);
  connection.Start(kMethodPut, Message{"head", kLong}, true, 2);
  for (size_t at = 0; at < frames.size(); at += step) {
    if (!connection.HandleInput(frames.substr(at, step)).ok()) break;
  }
  connection.Break(absl::UnavailableError("the input has ended"));
  ETCDD_CHECK(calls.statuses.size() == 3);
  return calls;
}

// Each call ends once, and alike in whatever pieces the frames arrive.
bool FuzzConnection(std::string_view input) {
  const size_t step = testing::TakeByte(&input) + 1;
  const CallRecorder at_once = CallThrice(input, input.size());
  const CallRecorder in_pieces = CallThrice(input, step);
  ETCDD_CHECK(at_once.data == in_pieces.data && at_once.statuses == in_pieces.statuses);
  return at_once.statuses.at(0) == 0;
}

using HeaderFields = std::vector<std::pair<std::string, std::string>>;

std::optional<HeaderFields> InflateAll(nghttp2_hd_inflater* inflater, std::string_view block) {
  HeaderFields fields;
  for (int flags = 0; (flags & NGHTTP2_HD_INFLATE_FINAL) == 0;) {
    nghttp2_nv field{};
    const ssize_t used = nghttp2_hd_inflate_hd2(
        inflater, &field, &flags, reinterpret_cast<const uint8_t*>(block.data()), block.size(), 1);
    if (used < 0) return std::nullopt;
    block.remove_prefix(static_cast<size_t>(used));
    if ((flags & NGHTTP2_HD_INFLATE_EMIT) == 0) continue;
    fields.emplace_back(std::string(field.name, field.name + field.namelen),
                        std::string(field.value, field.value + field.valuelen));
  }
  nghttp2_hd_inflate_end_headers(inflater);
  return fields;
}

// The server's reader of long fields finds the values that stand in the block itself.
void CheckLiterals(std::string_view block, const std::optional<HeaderFields>& expected) {
  size_t next = 0;
  while (!block.empty()) {
    const auto first = static_cast<uint8_t>(block.front());
    net::HpackField field;
    const bool taken = net::TakeHpackField(&block, &field);
    ETCDD_CHECK(taken || !expected.has_value());
    if (!taken) return;
    const std::optional<std::string> value = net::DecodeHpackText(field.value);
    const bool resizes_table = first >> 5 == 1;
    if (!expected.has_value() || resizes_table) continue;
    ETCDD_CHECK(first >= 0x80 || value == expected->at(next).second);
    ++next;
  }
}

// The header blocks of one connection. The decoder remembers some by their bytes, and says what
// nghttp2 says all the same.
bool FuzzHpack(std::string_view input) {
  nghttp2_hd_inflater* inflater = nullptr;
  ETCDD_CHECK(nghttp2_hd_inflate_new(&inflater) == 0);
  const std::unique_ptr<nghttp2_hd_inflater, void (*)(nghttp2_hd_inflater*)> owner(
      inflater, nghttp2_hd_inflate_del);
  ReplyHeaderDecoder decoder;
  const testing::Parts blocks(input);
  for (size_t i = 0; i < blocks.size(); ++i) {
    const std::optional<HeaderFields> expected = InflateAll(inflater, blocks[i]);
    CheckLiterals(blocks[i], expected);
    const auto headers = decoder.Decode(blocks[i]);
    ETCDD_CHECK(headers.ok() == expected.has_value());
    if (!headers.ok()) return false;
    std::map<std::string, std::string> last;
    for (const auto& [name, value] : *expected) last[name] = value;
    ETCDD_CHECK(last.contains("grpc-status") || (*headers)->grpc_status == -1);
    ETCDD_CHECK(last["grpc-status"] != "0" || (*headers)->grpc_status == 0);
    ETCDD_CHECK(last[":status"] != "200" || (*headers)->http_status == 200);
    ETCDD_CHECK(last["grpc-message"].empty() == (*headers)->grpc_message.empty());
  }
  return true;
}

// True for a plain RangeResponse with keys, which all must read as protobuf does.
bool CheckReply(std::string_view message) {
  static const proto::PlainCheck kPlain(etcdserverpb::RangeResponse::descriptor());
  WatchReply watch;
  ParseWatchReply(message, &watch);
  ParseLeaseReply(message);
  const auto revision = HeaderRevision(message);
  const auto pairs = ParseRangeReply(message);
  etcdserverpb::RangeResponse expected;
  if (!kPlain.DepthOf(message) || !proto::Parse(message, &expected)) return false;
  ETCDD_CHECK(revision.value_or(0) == expected.header().revision());
  ETCDD_CHECK(pairs.has_value() && std::ssize(*pairs) == expected.kvs_size());
  auto theirs = expected.kvs().begin();
  for (const KeyValue& pair : *pairs) {
    ETCDD_CHECK(pair.key == theirs->key() && pair.value == theirs->value());
    ETCDD_CHECK(pair.mod_revision == theirs->mod_revision());
    ++theirs;
  }
  std::string framed;
  AppendGrpcMessage(message, &framed);
  ReplyScanner scanner;
  scanner.Feed(framed);
  ETCDD_CHECK(scanner.well_formed() && !scanner.incomplete() && scanner.messages() == 1);
  ETCDD_CHECK(scanner.occurrences(2) == pairs->size());
  ETCDD_CHECK(static_cast<int64_t>(scanner.varint(4)) == expected.count());
  return !pairs->empty();
}

// The bytes as one message, and as a stream of them in pieces.
bool FuzzReplies(std::string_view input) {
  const size_t step = testing::TakeByte(&input) + 1;
  ReplyScanner at_once;
  at_once.Feed(input);
  ReplyScanner in_pieces;
  MessageAssembler assembler;
  uint32_t messages = 0;
  for (size_t at = 0; at < input.size(); at += step) {
    in_pieces.Feed(input.substr(at, step));
    assembler.Feed(input.substr(at, step), [&messages](std::string_view) { ++messages; });
  }
  ETCDD_CHECK(at_once.well_formed() == in_pieces.well_formed());
  if (at_once.well_formed()) {
    ETCDD_CHECK(at_once.messages() == messages && in_pieces.messages() == messages);
    ETCDD_CHECK(at_once.incomplete() == in_pieces.incomplete());
    for (uint32_t field = 0; field <= ReplyScanner::kFieldMax; ++field) {
      ETCDD_CHECK(at_once.occurrences(field) == in_pieces.occurrences(field));
      ETCDD_CHECK(at_once.varint(field) == in_pieces.varint(field));
    }
  }
  return CheckReply(input);
}

const testing::Target kConnectionTarget("bench_connection", FuzzConnection);
const testing::Target kHpackTarget("hpack", FuzzHpack);
const testing::Target kRepliesTarget("bench_replies", FuzzReplies);

}  // namespace
}  // namespace etcdd::bench
