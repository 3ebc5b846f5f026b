// Header blocks against nghttp2's encoder and decoder.

#include "server/net/http2/header_codec.h"

#include <nghttp2/nghttp2.h>

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "tests/server/net/http2_fixture.h"

namespace etcdd::net {
namespace {

using Fields = std::vector<std::pair<std::string, std::string>>;

// Reply blocks as a client's decoder sees them.
class HeaderEncoderTest : public ::testing::Test {
 protected:
  HeaderEncoderTest() { nghttp2_hd_inflate_new(&inflater_); }
  ~HeaderEncoderTest() override { nghttp2_hd_inflate_del(inflater_); }

  Fields Decode(std::string_view block) {
    Fields fields;
    const auto* in = reinterpret_cast<const uint8_t*>(block.data());
    size_t left = block.size();
    for (int flags = 0; (flags & NGHTTP2_HD_INFLATE_FINAL) == 0;) {
      nghttp2_nv field;
      const ssize_t used = nghttp2_hd_inflate_hd2(inflater_, &field, &flags, in, left, 1);
      if (used < 0) {
        ADD_FAILURE() << nghttp2_strerror(static_cast<int>(used));
        break;
      }
      in += used;
      left -= static_cast<size_t>(used);
      if ((flags & NGHTTP2_HD_INFLATE_EMIT) != 0) {
        fields.emplace_back(std::string(reinterpret_cast<char*>(field.name), field.namelen),
                            std::string(reinterpret_cast<char*>(field.value), field.valuelen));
      }
    }
    nghttp2_hd_inflate_end_headers(inflater_);
    return fields;
  }
  std::string Response() {
    std::string block;
    encoder_.AppendResponse(&block);
    return block;
  }
  std::string Trailers(const absl::Status& status) {
    std::string block;
    encoder_.AppendTrailers(status, &block);
    return block;
  }

  const Fields response_ = {{":status", "200"}, {"content-type", "application/grpc"}};
  const Fields ok_ = {{"grpc-status", "0"}};
  nghttp2_hd_inflater* inflater_ = nullptr;
  HeaderEncoder encoder_;
};

TEST_F(HeaderEncoderTest, RepeatedBlocksAreReferences) {
  // Trailers first: the order of the first replies is any.
  EXPECT_EQ(Decode(Trailers(absl::OkStatus())), ok_);
  EXPECT_EQ(Decode(Response()), response_);
  for (int i = 0; i < 3; ++i) {
    std::string block = Response();
    EXPECT_EQ(block.size(), 2u);
    EXPECT_EQ(Decode(block), response_);
    block = Trailers(absl::OkStatus());
    EXPECT_EQ(block.size(), 1u);
    EXPECT_EQ(Decode(block), ok_);
  }
}

TEST_F(HeaderEncoderTest, ErrorsOfAnyLength) {
  for (const size_t size :
       {size_t{0}, size_t{1}, size_t{126}, size_t{127}, size_t{128}, size_t{255}, size_t{40'000}}) {
    const std::string text(size, 'e');
    std::string block;
    encoder_.AppendTrailersOnly("431", absl::ResourceExhaustedError(text), true, &block);
    Fields expected = {
        {":status", "431"}, {"content-type", "application/grpc"}, {"grpc-status", "8"}};
    if (size > 0) expected.emplace_back("grpc-message", text);
    expected.emplace_back("grpc-accept-encoding", "identity,gzip");
    EXPECT_EQ(Decode(block), expected) << size;
  }
}

TEST_F(HeaderEncoderTest, AClientWithASmallTable) {
  EXPECT_EQ(Decode(Response()), response_);
  for (const uint32_t bytes : {0u, 100u, 4096u}) {
    encoder_.SetTableBytesMax(bytes);
    nghttp2_hd_inflate_change_table_size(inflater_, bytes);
    for (int i = 0; i < 2; ++i) {
      EXPECT_EQ(Decode(Response()), response_) << bytes;
      EXPECT_EQ(Decode(Trailers(absl::OkStatus())), ok_) << bytes;
    }
  }
}

// Values that nghttp2's own decoder refuses, among fields that use the table.
TEST(HeaderDecoderTest, LongFields) {
  nghttp2_hd_deflater* deflater = nullptr;
  ASSERT_EQ(nghttp2_hd_deflate_new(&deflater, 4096), 0);
  HeaderDecoder decoder;
  std::string every_byte;
  for (int byte = 1; byte < 256; ++byte) every_byte.push_back(static_cast<char>(byte));
  for (const std::string& part : {std::string("a"), std::string("XYZ {}"), every_byte}) {
    std::string value;
    while (value.size() < 300'000) value += part;
    std::string name = "long", small = "t" + part, small_name = "small", path = "/a.B/C";
    const auto field = [](std::string& key, std::string& text) {
      return nghttp2_nv{reinterpret_cast<uint8_t*>(key.data()),
                        reinterpret_cast<uint8_t*>(text.data()), key.size(), text.size(), 0};
    };
    std::string path_name = ":path";
    const std::vector<nghttp2_nv> fields = {field(path_name, path), field(small_name, small),
                                            field(name, value), field(small_name, small)};
    std::string block(2 * value.size() + 1000, 0);
    const ssize_t size = nghttp2_hd_deflate_hd(deflater, reinterpret_cast<uint8_t*>(block.data()),
                                               block.size(), fields.data(), fields.size());
    ASSERT_GT(size, 0);
    const auto head = decoder.Decode(std::string_view(block).substr(0, static_cast<size_t>(size)));
    ASSERT_NE(head, nullptr);
    EXPECT_EQ(head->path(), path);
    EXPECT_EQ(head->Find("small"), small);
    EXPECT_TRUE(head->Find("long") == value);
  }
  nghttp2_hd_deflate_del(deflater);
}

TEST(HeaderDecoderTest, ALongFieldForTheTableEmptiesIt) {
  const std::string insert = "\x40\x01x\x01v";  // x: v, the first of the table from here on
  const std::string first = "\xbe";
  const std::string longer = "\x40\x01y\x7f\xf1\xa1\x04" + std::string(70'000, 'v');
  HeaderDecoder decoder;
  const auto head = decoder.Decode(insert + first + longer + insert + first);
  ASSERT_NE(head, nullptr);
  EXPECT_EQ(head->Find("y")->size(), 70'000u);
  EXPECT_EQ(head->list_bytes(), size_t{4 * (2 + 32) + 70'001 + 32});
  EXPECT_NE(decoder.Decode(first), nullptr);
  EXPECT_EQ(decoder.Decode("\xbf"), nullptr) << "there is but one";
}

TEST(HeaderDecoderTest, BrokenLongFields) {
  const std::string length = "\x7f\xf1\xa1\x04";  // 70,000
  const std::string coded = "\xff\xf1\xa1\x04";   // the same, by Huffman's code
  const std::string text(70'000, 'v');
  const auto decodes = [](const std::string& block) {
    return HeaderDecoder().Decode(block) != nullptr;
  };
  const std::string name("\0\x01y", 3);
  EXPECT_TRUE(decodes(name + length + text));
  EXPECT_FALSE(decodes(name + length + text.substr(1)));
  EXPECT_FALSE(decodes("\x7f\x10" + length + text)) << "a name that is in no table";
  EXPECT_FALSE(decodes(name + coded + std::string(70'000, '\xff'))) << "the end, and more behind";
  EXPECT_TRUE(decodes(name + coded + std::string(70'000, '\0')));
  EXPECT_FALSE(decodes("\x7f\xff\xff\xff\xff\xff\x0f" + text)) << "a number without end";
}

TEST(HeaderDecoderTest, ABlockWithItsPathIsDecodedOnce) {
  HeaderDecoder decoder;
  const std::string block = "\x83\x86\x04\x06/a.B/C";
  const auto head = decoder.Decode(block);
  ASSERT_NE(head, nullptr);
  EXPECT_EQ(decoder.Decode("\x83\x86\x04\x06/a.B/D")->path(), "/a.B/D");
  EXPECT_EQ(decoder.Decode(block), head);
  ASSERT_NE(decoder.Decode("\x83\x86\x44\x06/a.B/C"), nullptr);
  EXPECT_NE(decoder.Decode(block), head) << "the table has changed";
}

TEST(HeaderDecoderTest, KnownBlocksFollowTheTable) {
  nghttp2_hd_deflater* deflater = nullptr;
  ASSERT_EQ(nghttp2_hd_deflate_new(&deflater, 4096), 0);
  HeaderDecoder decoder;
  const auto send = [&](const std::string& path, const std::string& token) {
    TestClient::Fields fields = TestClient::GrpcHeaders(path);
    fields.emplace_back("token", token);
    std::vector<nghttp2_nv> values;
    for (auto& [name, value] : fields) {
      values.push_back({reinterpret_cast<uint8_t*>(name.data()),
                        reinterpret_cast<uint8_t*>(value.data()), name.size(), value.size(), 0});
    }
    uint8_t block[2000];
    const ssize_t size =
        nghttp2_hd_deflate_hd(deflater, block, sizeof block, values.data(), values.size());
    EXPECT_GT(size, 0);
    const auto head = decoder.Decode({reinterpret_cast<char*>(block), static_cast<size_t>(size)});
    ASSERT_NE(head, nullptr);
    EXPECT_EQ(head->path(), path);
    EXPECT_EQ(head->Find("token"), token);
  };
  // New fields push old ones out of the table, so the same bytes come to mean other things.
  for (int round = 0; round < 300; ++round) {
    for (int i = 0; i < 12; ++i) send(absl::StrCat("/a.B/Method", i % 5), absl::StrCat("t", i % 3));
    send("/a.B/Other", std::string(static_cast<size_t>(round), 'r'));
  }
  nghttp2_hd_deflate_del(deflater);
}

}  // namespace
}  // namespace etcdd::net
