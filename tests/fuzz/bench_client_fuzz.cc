// Header blocks, and the replies that the load generator reads by hand.

#include <nghttp2/nghttp2.h>

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cmd/etcdd-bench/messages.h"
#include "proto/parse.h"
#include "proto/rpc.pb.h"
#include "server/base/check.h"
#include "server/net/http2/hpack_field.h"
#include "tests/fuzz/driver.h"

namespace etcdd::bench {
namespace {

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

// The header blocks of one connection.
bool FuzzHpack(std::string_view input) {
  nghttp2_hd_inflater* inflater = nullptr;
  ETCDD_CHECK(nghttp2_hd_inflate_new(&inflater) == 0);
  const std::unique_ptr<nghttp2_hd_inflater, void (*)(nghttp2_hd_inflater*)> owner(
      inflater, nghttp2_hd_inflate_del);
  const testing::Parts blocks(input);
  for (size_t i = 0; i < blocks.size(); ++i) {
    const std::optional<HeaderFields> expected = InflateAll(inflater, blocks[i]);
    CheckLiterals(blocks[i], expected);
    if (!expected.has_value()) return false;
  }
  return true;
}

// True for a plain RangeResponse with keys, which all must read as protobuf does.
bool FuzzReplies(std::string_view message) {
  static const proto::PlainCheck kPlain(etcdserverpb::RangeResponse::descriptor());
  WatchReply watch;
  ParseWatchReply(message, &watch);
  const auto revision = HeaderRevision(message);
  ReplyMatches({}, message);
  etcdserverpb::RangeResponse expected;
  if (!kPlain.DepthOf(message) || !proto::Parse(message, &expected)) return false;
  ETCDD_CHECK(revision.value_or(0) == expected.header().revision());
  const auto kvs = static_cast<uint32_t>(expected.kvs_size());
  ETCDD_CHECK(ReplyMatches({Expectation::kRangeReply, kvs}, message) ==
              (expected.has_header() && expected.count() == kvs));
  ETCDD_CHECK(!ReplyMatches({Expectation::kPageReply, kvs + 1}, message));
  return kvs > 0;
}

const testing::Target kHpackTarget("hpack", FuzzHpack);
const testing::Target kRepliesTarget("bench_replies", FuzzReplies);

}  // namespace
}  // namespace etcdd::bench
