// A request is read for its permissions, for the audit log, and by apply. However oddly it is
// encoded, all of them must find the same request. The protobuf library is the third opinion.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "gtest/gtest.h"
#include "proto/parse.h"
#include "proto/parse_request.h"
#include "proto/rpc.pb.h"
#include "server/apply/request_reader.h"
#include "server/apply/wire.h"
#include "server/base/coding.h"
#include "server/base/random.h"
#include "server/base/strict_fields.h"
#include "server/base/wire_fields.h"
#include "server/rpc/request_keys.h"

namespace etcdd::rpc {
namespace {

using apply::RequestKind;
using base::WireType;
using etcdserverpb::DeleteRangeRequest;
using etcdserverpb::PutRequest;
using etcdserverpb::RangeRequest;
using etcdserverpb::TxnRequest;

// Writes messages that no encoder would: fields come twice, in any order and with any wire type,
// among unknown fields and groups, and with varints that are longer than they need to be.
class OddEncoder {
 public:
  std::string Message(const google::protobuf::Descriptor& type, int levels = 6) {
    std::string out;
    const bool is_choice = &type == etcdserverpb::RequestOp::descriptor();
    const uint64_t count = is_choice && !OneIn(5) ? 1 : 1 + random_->Uniform(4);
    for (uint64_t i = 0; i < count; ++i) {
      // Keys and operations have the low numbers.
      const int among = OneIn(2) ? type.field_count() : std::min(type.field_count(), 3);
      const auto& field = *type.field(static_cast<int>(random_->Uniform(among)));
      if (OneIn(10)) out += AnyField(OneIn(2) ? field.number() : 70 + random_->Uniform(3), 3);
      if (field.message_type() != nullptr) {
        if (levels > 0) out += Bytes(field.number(), Message(*field.message_type(), levels - 1));
      } else if (field.cpp_type() == google::protobuf::FieldDescriptor::CPPTYPE_STRING) {
        out += Bytes(field.number(), Text());
      } else {
        out += Number(field.number());
      }
    }
    if (!out.empty() && OneIn(100)) out.pop_back();
    return out;
  }

 private:
  bool OneIn(uint64_t count) { return random_->Uniform(count) == 0; }
  std::string Text() {
    const size_t size = random_->Uniform(4);
    std::string text(size, static_cast<char>('a' + random_->Uniform(26)));
    return text;
  }
  std::string Varint(uint64_t value) {
    std::string out;
    base::AppendVarint(value, &out);
    if (!OneIn(25)) return out;
    for (uint64_t more = 1 + random_->Uniform(OneIn(4) ? 10 : 3); more > 0; --more) {
      out.back() = static_cast<char>(out.back() | 0x80);
      out.push_back('\0');
    }
    return out;
  }
  std::string Tag(uint64_t number, WireType type) {
    if (OneIn(150)) number = OneIn(4) ? 0 : number + base::kFieldNumberMax + 1;
    return Varint(number << 3 | static_cast<uint64_t>(type));
  }
  std::string Number(uint64_t number) {
    const std::string tag = Tag(number, WireType::kVarint);
    return tag + Varint(OneIn(4) ? random_->Next() : random_->Uniform(3));
  }
  std::string Bytes(uint64_t number, const std::string& content) {
    const std::string tag = Tag(number, WireType::kBytes);
    return tag + Varint(content.size()) + content;
  }
  std::string AnyField(uint64_t number, int levels) {
    if (OneIn(30)) return Tag(number, static_cast<WireType>(random_->Uniform(8)));
    if (OneIn(5)) return Tag(number, WireType::kFixed64) + "12345678";
    if (OneIn(4)) return Tag(number, WireType::kFixed32) + "1234";
    if (OneIn(3)) return Number(number);
    if (OneIn(2) || levels == 0) return Bytes(number, Text());
    std::string group = Tag(number, WireType::kStartGroup);
    while (!OneIn(3)) group += AnyField(1 + random_->Uniform(3), levels - 1);
    return group + Tag(OneIn(10) ? number + 1 : number, WireType::kEndGroup);
  }

  const std::unique_ptr<base::Random> random_ = base::NewSeededRandom(110);
};

// Sorted acts, keys and range ends.
using Uses = std::vector<std::tuple<KeyAct, std::string, std::string>>;

Uses Audited(Keys keys, std::string_view request) {
  Uses uses;
  EXPECT_TRUE(ForEachKey(keys, request, [&](const KeyUse& use) {
    uses.emplace_back(use.act, use.key, use.range_end);
  }));
  std::ranges::sort(uses);
  return uses;
}

void AddUse(KeyAct act, std::string_view key, std::string_view range_end, Uses* uses) {
  if (!key.empty()) uses->emplace_back(act, key, range_end);
}

Uses OneUse(KeyAct act, std::string_view key, std::string_view range_end) {
  Uses uses;
  AddUse(act, key, range_end, &uses);
  return uses;
}

void AddUses(const TxnRequest& txn, Uses* uses) {
  for (const auto& one : txn.compare()) AddUse(KeyAct::kCompare, one.key(), one.range_end(), uses);
  for (const auto* branch : {&txn.success(), &txn.failure()}) {
    for (const auto& op : *branch) {
      const auto& deletion = op.request_delete_range();
      AddUse(KeyAct::kGet, op.request_range().key(), op.request_range().range_end(), uses);
      AddUse(KeyAct::kPut, op.request_put().key(), {}, uses);
      AddUse(KeyAct::kDelete, deletion.key(), deletion.range_end(), uses);
      AddUses(op.request_txn(), uses);
    }
  }
}

auto Meaning(const apply::PutView& put) {
  return std::tuple(put.key, put.value, put.lease, put.prev_kv, put.ignore_value, put.ignore_lease);
}
auto Meaning(const PutRequest& put) {
  return Meaning(apply::PutView{put.key(), put.value(), put.lease(), put.prev_kv(),
                                put.ignore_value(), put.ignore_lease()});
}
auto Meaning(const apply::DeleteRangeView& deletion) {
  return std::tuple(deletion.key, deletion.range_end, deletion.prev_kv);
}
auto Meaning(const DeleteRangeRequest& deletion) {
  return Meaning(apply::DeleteRangeView{deletion.key(), deletion.range_end(), deletion.prev_kv()});
}
auto Meaning(const apply::RangeView& range) {
  return std::tuple(range.key, range.range_end, range.limit, range.revision, range.count_only);
}
auto Meaning(const RangeRequest& range) {
  return Meaning(apply::RangeView{.key = range.key(),
                                  .range_end = range.range_end(),
                                  .limit = range.limit(),
                                  .revision = range.revision(),
                                  .count_only = range.count_only()});
}

// The library refuses some overlong varints that the others take.
template <typename Message, typename View>
void ExpectParsersAgree(std::string_view sent, const View& view) {
  Message message;
  ASSERT_TRUE(proto::ParseKnownFields(sent, &message));
  EXPECT_EQ(Meaning(message), Meaning(view));
  if (!proto::Parse(sent, &message)) return;
  EXPECT_EQ(Meaning(message), Meaning(view));
}

// `logged` gets the bytes that are proposed; the result points into them.
apply::ParsedRequest Applied(RequestKind kind, const std::string& sent, std::string* logged) {
  const auto for_log = apply::BodyForLog(kind, sent);
  EXPECT_TRUE(for_log.ok());
  *logged = for_log.ok() ? for_log->rewritten.value_or(sent) : sent;
  auto read = apply::ReadRequest(kind, *logged);
  EXPECT_TRUE(read.has_value());
  return read ? *std::move(read) : apply::ParsedRequest();
}

// `check` returns whether a member accepts the request.
template <typename Message, typename Check>
void ForOddRequests(Check check) {
  constexpr int kRounds = 20000;
  OddEncoder encoder;
  int accepted = 0;
  for (int round = 0; round < kRounds; ++round) {
    const std::string sent = encoder.Message(*Message::descriptor());
    accepted += check(sent) ? 1 : 0;
    ASSERT_FALSE(::testing::Test::HasFailure()) << absl::BytesToHexString(sent);
  }
  EXPECT_GT(accepted, kRounds / 4);
  EXPECT_LT(accepted, kRounds - kRounds / 50);
}

TEST(RequestReadersTest, AgreeOnRanges) {
  ForOddRequests<RangeRequest>([](const std::string& sent) {
    const auto range = apply::ParseRange(sent);
    if (!range) return false;
    ExpectParsersAgree<RangeRequest>(sent, *range);
    EXPECT_EQ(Audited(Keys::kRange, sent), OneUse(KeyAct::kGet, range->key, range->range_end));
    return true;
  });
}

TEST(RequestReadersTest, AgreeOnPuts) {
  ForOddRequests<PutRequest>([](const std::string& sent) {
    const auto put = apply::ParsePut(sent);
    if (!put) return false;
    ExpectParsersAgree<PutRequest>(sent, *put);
    EXPECT_EQ(Audited(Keys::kPut, sent), OneUse(KeyAct::kPut, put->key, {}));
    std::string logged;
    EXPECT_EQ(Meaning(Applied(RequestKind::kPut, sent, &logged).put), Meaning(*put));
    return true;
  });
}

TEST(RequestReadersTest, AgreeOnDeletions) {
  ForOddRequests<DeleteRangeRequest>([](const std::string& sent) {
    const auto deletion = apply::ParseDeleteRange(sent);
    if (!deletion) return false;
    ExpectParsersAgree<DeleteRangeRequest>(sent, *deletion);
    EXPECT_EQ(Audited(Keys::kDeleteRange, sent),
              OneUse(KeyAct::kDelete, deletion->key, deletion->range_end));
    std::string logged;
    EXPECT_EQ(Meaning(Applied(RequestKind::kDeleteRange, sent, &logged).delete_range),
              Meaning(*deletion));
    return true;
  });
}

TEST(RequestReadersTest, AgreeOnNestedTxns) {
  ForOddRequests<TxnRequest>([](const std::string& sent) {
    TxnRequest authorized;
    if (!proto::ParseRequest(sent, &authorized)) return false;
    authorized.DiscardUnknownFields();
    Uses uses;
    AddUses(authorized, &uses);
    std::ranges::sort(uses);
    // The audit log also names the keys of a nested Txn that a later choice of the oneof replaces.
    EXPECT_TRUE(std::ranges::includes(Audited(Keys::kTxn, sent), uses));
    if (!apply::BodyForLog(RequestKind::kTxn, sent).ok()) return false;
    std::string logged;
    const apply::ParsedRequest applied = Applied(RequestKind::kTxn, sent, &logged);
    if (applied.message == nullptr) return false;
    EXPECT_EQ(applied.message->SerializeAsString(), authorized.SerializeAsString());
    EXPECT_EQ(Audited(Keys::kTxn, logged), uses);
    return true;
  });
}

// Logs and files of released versions depend on these differences.
TEST(RequestReadersTest, EachKeepsItsOwnLimits) {
  using std::string_literals::operator""s;
  const auto groups = [](size_t depth) {
    return std::string(depth, '\x7b') + std::string(depth, '\x7c');
  };
  const struct {
    const char* name;
    std::string bytes;
    bool from_client, from_log, audited, from_file;
  } cases[] = {
      {"a key", "\x0a\x01k", true, true, true, true},
      {"a tag of 10 bytes", "\x8a\x80\x80\x80\x80\x80\x80\x80\x80\x00\x01k"s, true, true, true,
       true},
      {"a tag of 11 bytes", "\x8a\x80\x80\x80\x80\x80\x80\x80\x80\x80\x00\x01k"s, false, false,
       false, false},
      {"a length beyond the end", "\x0a\x02k", false, false, false, false},
      {"a wrong wire type", "\x08\x01", true, true, true, false},
      {"an unknown field", "\x78\x01", true, true, true, false},
      {"32 fixed bits", "\x7dwxyz", true, true, true, false},
      {"64 fixed bits, cut short", "\x79wxyz", false, false, false, false},
      {"wire type 6", "\x7e\x01", false, false, false, false},
      {"field 0", "\x00\x01"s, false, false, false, false},
      {"a tag above 32 bits", "\x8a\x80\x80\x80\x10\x01k", false, true, true, false},
      {"100 groups", groups(100), true, true, true, false},
      {"101 groups", groups(101), false, true, true, false},
      {"a group with another's end", "\x7b\x74", false, true, true, false},
      {"field 0 in a group", "\x7b\x00\x01\x7c"s, false, true, false, false},
      {"a group without an end", "\x7b\x08\x01", false, false, false, false},
      {"an end without a group", "\x7c\x7b", false, false, false, false},
  };
  for (const auto& each : cases) {
    SCOPED_TRACE(each.name);
    EXPECT_EQ(apply::ParsePut(each.bytes).has_value(), each.from_client);
    EXPECT_EQ(apply::ReadRequest(RequestKind::kPut, each.bytes).has_value(), each.from_log);
    EXPECT_EQ(ForEachKey(Keys::kPut, each.bytes, [](const KeyUse&) {}), each.audited);
    std::string_view key;
    EXPECT_EQ(base::TakeFields(each.bytes, {&key}), each.from_file);
  }
}

}  // namespace
}  // namespace etcdd::rpc
