// Records after the handshake: against OpenSSL's own, and against a side that breaks the rules.

#include <openssl/err.h>
#include <sys/socket.h>

#ifdef __x86_64__
#include <cpuid.h>
#endif

#include <array>
#include <random>
#include <string>
#include <thread>
#include <tuple>
#include <vector>

#include "gtest/gtest.h"
#include "server/net/tls/tls_stream.h"
#include "server/net/tls/tls_verify.h"
#include "tests/server/net/record_forger.h"
#include "tests/server/net/tls_fixture.h"

namespace etcdd::net {
namespace {

using ::testing::Combine;

std::string RandomBytes(std::mt19937& random, size_t size) {
  std::string bytes(size, '\0');
  // Many zeros: at the end of a record they must not be taken for padding.
  for (char& byte : bytes) byte = random() % 2 == 0 ? '\0' : static_cast<char>(random());
  return bytes;
}

// From 1 to 2^bits, short ones as often as long ones.
size_t RandomSize(std::mt19937& random, unsigned bits) {
  const size_t limit = size_t{2} << random() % bits;
  return 1 + random() % limit;
}

TEST(AeadTest, TheProcessorChoosesTheLibrary) {
  bool has_vaes = false;
#ifdef __x86_64__
  std::array<unsigned, 4> r{};
  __get_cpuid_count(7, 0, &r[0], &r[1], &r[2], &r[3]);
  has_vaes = (r[2] & bit_VAES) != 0 && (r[2] & bit_VPCLMULQDQ) != 0;
  // The kernel may have turned the registers off.
  has_vaes = has_vaes && __builtin_cpu_supports("avx2") &&
             ((r[1] & bit_AVX512F) == 0 || __builtin_cpu_supports("avx512f"));
#endif
  const std::array<uint8_t, 32> key{};
  const auto aead = NewVaesAead(Aead::Cipher::kAes128Gcm, Aead::Use::kSeal, key.data());
  EXPECT_EQ(aead != nullptr, has_vaes);
}

TEST(AeadTest, TheChosenLibraryGivesTheBytesOfOpenssl) {
  std::mt19937 random(1);
  for (int round = 0; round < 400; ++round) {
    const auto cipher = round % 2 == 0 ? Aead::Cipher::kAes128Gcm : Aead::Cipher::kAes256Gcm;
    const std::string key_text = RandomBytes(random, 32);
    const auto* key = reinterpret_cast<const uint8_t*>(key_text.data());
    const std::string plain = RandomBytes(random, RandomSize(random, 14));
    const auto pass = [&](Aead& aead, std::string_view in) {
      std::string out(in.size(), '\0');
      aead.Begin({1, 2, 3, static_cast<uint8_t>(round)}, "header");
      for (size_t at = 0; at < in.size();) {
        const std::string_view piece = in.substr(at, RandomSize(random, 13) - 1);
        aead.Add(piece, &out[at]);
        at += piece.size();
      }
      return out;
    };
    std::vector<std::string> sealed;
    for (const auto make : {NewOpensslAead, NewAead}) {
      const auto sealer = make(cipher, Aead::Use::kSeal, key);
      const std::string text = pass(*sealer, plain);
      std::string tag(Aead::kTagBytes, '\0');
      sealer->WriteTag(tag.data());
      sealed.push_back(text + tag);
      const auto opener = make(cipher, Aead::Use::kOpen, key);
      ASSERT_TRUE(pass(*opener, text) == plain);
      ASSERT_TRUE(opener->CheckTag(tag.data()));
      tag[random() % tag.size()] ^= 1;
      pass(*opener, text);
      ASSERT_FALSE(opener->CheckTag(tag.data()));
    }
    ASSERT_TRUE(sealed[0] == sealed[1]);
  }
}

// Our stream and an SSL object, with a wire between them that cuts bytes anywhere. The parameters
// are the suite, and whether ours is the server.
class AgainstOpensslTest : public TlsTest,
                           public ::testing::WithParamInterface<std::tuple<const char*, bool>> {
 protected:
  AgainstOpensslTest() : context_(SSL_CTX_new(TLS_method())) {
    MakeContexts();
    SSL_CTX* const context = context_.get();
    if (tls13()) {
      SSL_CTX_set_ciphersuites(context, suite());
    } else {
      SSL_CTX_set_max_proto_version(context, TLS1_2_VERSION);
      SSL_CTX_set_cipher_list(context, suite());
    }
    SSL_CTX_use_certificate_file(context, server_config_.cert_file.c_str(), SSL_FILETYPE_PEM);
    SSL_CTX_use_PrivateKey_file(context, server_config_.key_file.c_str(), SSL_FILETYPE_PEM);
    ssl_.reset(SSL_new(context));
    SSL_set_bio(ssl_.get(), BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    SSL_set_msg_callback_arg(ssl_.get(), this);
    SSL_set_msg_callback(ssl_.get(), OnMessage);
    const auto [near, far] = Sockets();
    wire_ = std::make_unique<TlsSocket>(far);
    if (we_serve()) {
      ours_ = NewTlsServerStream(near, server_.get(), "192.0.2.1:1");
      SSL_set_connect_state(ssl_.get());
    } else {
      ours_ = NewTlsClientStream(near, client_.get(), "localhost");
      SSL_set_accept_state(ssl_.get());
    }
  }

  static const char* suite() { return std::get<0>(GetParam()); }
  static bool we_serve() { return std::get<1>(GetParam()); }
  static bool tls13() { return std::string_view(suite()).starts_with("TLS_"); }

  static void OnMessage(int sending, int, int type, const void* bytes, size_t, SSL*, void* test) {
    if (type != SSL3_RT_HANDSHAKE) return;
    auto* self = static_cast<AgainstOpensslTest*>(test);
    const char message = *static_cast<const char*>(bytes);
    if (sending == 0 && message == SSL3_MT_KEY_UPDATE) ++self->our_key_updates_;
    if (sending == 1 && message == SSL3_MT_NEWSESSION_TICKET) ++self->tickets_;
  }

  void ShakeHands() {
    Exchange();
    ASSERT_TRUE(ours_->ready()) << ours_->error_text();
    ASSERT_STREQ(SSL_get_cipher_name(ssl_.get()), suite());
  }

  void OpensslSays(const std::string& text) {
    ASSERT_GT(SSL_write(ssl_.get(), text.data(), static_cast<int>(text.size())), 0);
  }

  // Until nothing moves any more.
  void Exchange() {
    for (int idle = 0; idle < 3;) {
      const bool moved = StepOpenssl();
      idle = StepOurs() || moved ? 0 : idle + 1;
    }
  }

  bool StepOpenssl() {
    size_t arrived = 0;
    wire_->Receive(buffer_.data(), buffer_.size(), &arrived);
    BIO_write(SSL_get_rbio(ssl_.get()), buffer_.data(), static_cast<int>(arrived));
    ERR_clear_error();
    size_t count = 0;
    while (SSL_read_ex(ssl_.get(), buffer_.data(), buffer_.size(), &count) == 1) {
      at_openssl_.append(buffer_, 0, count);
    }
    if (ERR_peek_error() != 0) openssl_error_ = HandshakeErrorText({});
    count = 0;
    BIO_read_ex(SSL_get_wbio(ssl_.get()), buffer_.data(), RandomSize(random_, 18), &count);
    wire_->Send({buffer_.data(), count});
    return arrived + count > 0 || wire_->holds_output();
  }

  // Reads no more than the promise of ByteStream::Read asks for.
  bool StepOurs() {
    const size_t before = at_ours_.size() - output_.size();
    while (our_end_ == IoResult::kOk) {
      std::vector<char> into(RandomSize(random_, 18));
      size_t count = 0;
      const IoResult result = ours_->Read(into.data(), into.size(), &count);
      at_ours_.append(into.data(), count);
      if (result == IoResult::kClosed || result == IoResult::kFailed) our_end_ = result;
      if (result == IoResult::kOk && (count == into.size() || ours_->has_pending())) continue;
      char byte = 0;
      EXPECT_TRUE(our_end_ != IoResult::kOk || ::recv(ours_->fd(), &byte, 1, MSG_PEEK) < 0);
      break;
    }
    ours_->Write(&output_);
    return at_ours_.size() - output_.size() != before || ours_->holds_output();
  }

  // Random bytes both ways, with `between` before each round.
  template <typename Between>
  void ExpectBytesPass(const Between& between) {
    std::string to_ours;
    std::string to_openssl;
    for (int round = 0; round < 20; ++round) {
      between();
      for (int piece = 0; piece < 8; ++piece) {
        PieceOwner owner;
        owner.text = std::make_shared<std::string>(RandomBytes(random_, RandomSize(random_, 18)));
        output_.AppendShared(*owner.text, owner);
        to_openssl += *owner.text;
        OpensslSays(*owner.text);
        to_ours += *owner.text;
      }
      Exchange();
      ASSERT_TRUE(at_ours_ == to_ours) << ours_->error_text();
      ASSERT_TRUE(at_openssl_ == to_openssl) << openssl_error_;
    }
  }

  std::mt19937 random_{7};
  SslContextPtr context_;
  SslPtr ssl_;
  std::unique_ptr<TlsSocket> wire_;
  std::unique_ptr<ByteStream> ours_;
  std::string buffer_ = std::string(1 << 18, '\0');
  OutputBuffer output_;
  std::string at_ours_;
  std::string at_openssl_;
  std::string openssl_error_;
  IoResult our_end_ = IoResult::kOk;
  int our_key_updates_ = 0;
  int tickets_ = 0;
};

TEST_P(AgainstOpensslTest, BytesPassHoweverTheyAreCut) {
  ShakeHands();
  ExpectBytesPass([] {});
}

TEST_P(AgainstOpensslTest, FragmentsAreNoLongerThanTheClientAsks) {
  if (we_serve()) SSL_set_tlsext_max_fragment_length(ssl_.get(), TLSEXT_max_fragment_length_512);
  SSL_set_max_send_fragment(ssl_.get(), 512);
  ShakeHands();
  ExpectBytesPass([] {});
}

TEST_P(AgainstOpensslTest, EachSideClosesByItself) {
  ShakeHands();
  OpensslSays("last");
  SSL_shutdown(ssl_.get());
  Exchange();
  EXPECT_EQ(at_ours_, "last");
  EXPECT_EQ(our_end_, IoResult::kClosed);
  EXPECT_EQ(SSL_get_shutdown(ssl_.get()), SSL_SENT_SHUTDOWN);
  ours_->ShutdownWrite();
  Exchange();
  EXPECT_EQ(SSL_get_shutdown(ssl_.get()), SSL_SENT_SHUTDOWN | SSL_RECEIVED_SHUTDOWN);
  output_.Append("too late");
  EXPECT_EQ(ours_->Write(&output_), IoResult::kFailed);
}

TEST_P(AgainstOpensslTest, ADamagedRecordIsAnsweredWithAnAlert) {
  ShakeHands();
  OpensslSays("x");
  char* record = nullptr;
  const long size = BIO_get_mem_data(SSL_get_wbio(ssl_.get()), &record);
  record[size - 1] ^= 1;
  Exchange();
  EXPECT_EQ(at_ours_, "");
  EXPECT_EQ(our_end_, IoResult::kFailed);
  EXPECT_TRUE(ours_->error_text().starts_with("tls: "));
  EXPECT_EQ(openssl_error_, "remote error: tls: bad record mac");
  output_.Append("too late");
  EXPECT_EQ(ours_->Write(&output_), IoResult::kFailed);
}

TEST_P(AgainstOpensslTest, EachCallMayComeFromAnotherThread) {
  ShakeHands();
  const std::string text = RandomBytes(random_, 1'000'000);
  OpensslSays(text);
  output_.Append(text);
  for (int idle = 0; idle < 3;) {
    bool moved = StepOpenssl();
    std::thread([&] { moved |= StepOurs(); }).join();
    idle = moved ? 0 : idle + 1;
  }
  EXPECT_TRUE(at_ours_ == text);
  EXPECT_TRUE(at_openssl_ == text);
}

class AgainstOpenssl13Test : public AgainstOpensslTest {};

TEST_P(AgainstOpenssl13Test, PaddingIsRemoved) {
  ShakeHands();
  ExpectBytesPass([&] { SSL_set_block_padding(ssl_.get(), RandomSize(random_, 14)); });
}

TEST_P(AgainstOpenssl13Test, KeysAreUpdatedAndTicketsSkipped) {
  ShakeHands();
  int round = 0;
  ExpectBytesPass([&] {
    SSL_key_update(ssl_.get(), round++ % 2 == 0 ? SSL_KEY_UPDATE_REQUESTED : 0);
    SSL_do_handshake(ssl_.get());
    if (!we_serve()) SSL_new_session_ticket(ssl_.get());
    Exchange();
  });
  EXPECT_EQ(our_key_updates_, 10);
  EXPECT_EQ(tickets_, we_serve() ? 0 : 22);
}

const auto kSuites13 = ::testing::Values("TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384",
                                         "TLS_CHACHA20_POLY1305_SHA256");
const auto kSuites12 = ::testing::Values("ECDHE-ECDSA-AES128-GCM-SHA256", "ECDHE-ECDSA-AES128-SHA");
INSTANTIATE_TEST_SUITE_P(Tls13, AgainstOpensslTest, Combine(kSuites13, ::testing::Bool()));
INSTANTIATE_TEST_SUITE_P(Tls12, AgainstOpensslTest, Combine(kSuites12, ::testing::Bool()));
INSTANTIATE_TEST_SUITE_P(Tls13, AgainstOpenssl13Test, Combine(kSuites13, ::testing::Bool()));

// Inner plaintexts: the content, then its type.
std::string Data(const std::string& content) { return content + '\x17'; }
std::string Message(std::initializer_list<char> content) { return std::string(content) + '\x16'; }
std::string Alert(std::initializer_list<char> content) { return std::string(content) + '\x15'; }

// The alert that a client's layer has sent, as a server's layer reads it.
std::string AlertOf(RecordForger& client) {
  const auto server = NewTls13Records(&client.other_socket(), RecordForger::Session(true));
  char byte = 0;
  size_t count = 0;
  server->Read(&byte, 1, &count);
  return server->error_text();
}

TEST(Tls13RecordsTest, WhatBreaksTheRulesGetsItsAlert) {
  constexpr int kUnexpected = SSL_AD_UNEXPECTED_MESSAGE;
  const std::vector<std::pair<std::vector<std::string>, int>> cases = {
      {{""}, SSL_AD_BAD_RECORD_MAC},
      {{std::string(9, '\0')}, kUnexpected},
      {{"\x01\x14"}, kUnexpected},  // change_cipher_spec
      {{Data(std::string(16385, 'a'))}, SSL_AD_RECORD_OVERFLOW},
      {{Data("a") + std::string(16384, '\0')}, SSL_AD_RECORD_OVERFLOW},
      {{Alert({})}, kUnexpected},
      {{Alert({1})}, SSL_AD_DECODE_ERROR},
      {{Alert({1, 0, 1, 0})}, SSL_AD_DECODE_ERROR},
      {{Message({})}, kUnexpected},
      {{Message({13, 0, 0, 0})}, kUnexpected},  // CertificateRequest
      {{Message({24, 0, 0, 2, 0, 0})}, SSL_AD_DECODE_ERROR},
      {{Message({24, 0, 0, 1, 2})}, SSL_AD_ILLEGAL_PARAMETER},
      {{Message({24, 0, 0, 1, 0, 4})}, kUnexpected},
      {{Message({24, 0}), Data("a")}, kUnexpected},
      {{Message({4, 0, 0, 2, 0}), Alert({1, 0})}, kUnexpected},
      {std::vector(kTlsControlRecordsPerReadMax + 1, Data("")), kUnexpected},
      {std::vector(kTlsControlRecordsPerReadMax + 1, Alert({1, 90})), kUnexpected},
  };
  for (size_t i = 0; i < cases.size(); ++i) {
    SCOPED_TRACE(i);
    RecordForger forger(RecordForger::Session(false));
    std::string bytes;
    for (const std::string& inner : cases[i].first) bytes += forger.Seal(inner);
    EXPECT_EQ(forger.Deliver(bytes + forger.Seal(Data("behind"))), IoResult::kFailed);
    EXPECT_EQ(forger.received(), "");
    EXPECT_EQ(AlertOf(forger), RemoteAlertText(cases[i].second));
  }
}

TEST(Tls13RecordsTest, NoChangedRecordIsRead) {
  for (size_t bit = 0; bit < size_t{8} * (22 + 6); ++bit) {
    RecordForger forger(RecordForger::Session(true));
    const std::string first = forger.Seal(Data("first"));
    std::string second = forger.Seal(Data("second"));
    second[bit / 8] = static_cast<char>(second[bit / 8] ^ 1 << bit % 8);
    EXPECT_EQ(forger.Deliver(first + second + std::string(20'000, 'x')), IoResult::kFailed) << bit;
    EXPECT_EQ(forger.received(), "first");
  }
}

TEST(Tls13RecordsTest, ForgedPlaintextDoesNotStayInTheBuffer) {
  RecordForger forger(RecordForger::Session(true));
  std::string record = forger.Seal(Data("forged"));
  record.back() ^= 1;
  forger.other_socket().Send(record);
  std::string buffer(100, '\0');
  size_t count = 0;
  EXPECT_EQ(forger.records().Read(buffer.data(), buffer.size(), &count), IoResult::kFailed);
  EXPECT_EQ(buffer, std::string(100, '\0'));
}

TEST(Tls13RecordsTest, ARecordCountsOnce) {
  RecordForger forger(RecordForger::Session(true));
  const std::string record = forger.Seal(Data("once"));
  EXPECT_EQ(forger.Deliver(record + record), IoResult::kFailed);
  EXPECT_EQ(forger.received(), "once");
}

// The end is there with the last bytes, so no readiness event will tell of it.
TEST(Tls13RecordsTest, ACutRecordIsAFailure) {
  RecordForger forger(RecordForger::Session(true));
  forger.other_socket().Send(forger.Seal(Data("cut")).substr(0, 20));
  ::shutdown(forger.other_socket().fd(), SHUT_WR);
  EXPECT_EQ(forger.Deliver(""), IoResult::kFailed);
  EXPECT_EQ(forger.records().error_text(), "tls: unexpected eof while reading");
}

TEST(Tls13RecordsTest, MessagesMaySpanAndShareRecords) {
  RecordForger forger(RecordForger::Session(false));
  forger.Deliver(forger.Seal(Message({4, 0, 0, 1, 9, 4, 0})));
  forger.Deliver(forger.Seal(Message({0, 2, 9})));
  forger.Deliver(forger.Seal(Message({9, 24, 0, 0, 1})));
  forger.Deliver(forger.Seal(Message({0})));
  forger.UpdateKey();
  for (const std::string& inner : {Data(""), Data("a"), Alert({1, 90})}) {
    EXPECT_EQ(forger.Deliver(forger.Seal(inner)), IoResult::kWouldBlock);
  }
  EXPECT_EQ(forger.Deliver(forger.Seal(Alert({1, 0})) + "ignored"), IoResult::kClosed);
  EXPECT_EQ(forger.received(), "a");
}

TEST(Tls13RecordsTest, AServerTakesNoTicketAndNoLongFragment) {
  Tls13Session session = RecordForger::Session(true);
  session.content_bytes_max = 512;
  for (const std::string& inner : {Message({4, 0, 0, 1, 9}), Data(std::string(513, 'a'))}) {
    RecordForger forger(session);
    EXPECT_EQ(forger.Deliver(forger.Seal(inner)), IoResult::kFailed);
  }
}

TEST(Tls13RecordsTest, DataDoesNotExcuseAFloodOfKeyUpdates) {
  RecordForger forger(RecordForger::Session(true));
  std::string bytes;
  for (int i = 0; i <= kTlsControlRecordsPerReadMax; ++i) {
    bytes += forger.Seal(Data("a"));
    bytes += forger.Seal(Message({24, 0, 0, 1, 1}));
    forger.UpdateKey();
  }
  EXPECT_EQ(forger.Deliver(bytes), IoResult::kFailed);
  EXPECT_EQ(forger.records().error_text(), "tls: too many records without data");
}

TEST(Tls13RecordsTest, AKeyIsChangedAtItsLimit) {
  Tls13Session session = RecordForger::Session(false);
  session.bytes_per_key_max = 2500;
  RecordForger client(session);
  RecordForger server(RecordForger::Session(true));
  std::string bytes(10'000, '\0');
  for (int i = 1; i <= 10; ++i) {
    OutputBuffer output;
    output.Append(std::string(1000, 'a'));
    ASSERT_EQ(client.records().WriteBatch(&output), IoResult::kOk);
    size_t count = 0;
    client.other_socket().Receive(bytes.data(), bytes.size(), &count);
    const bool updates = i == 4 || i == 7 || i == 10;
    EXPECT_EQ(count, 1022U + (updates ? 27U : 0U)) << i;
    server.Deliver(bytes.substr(0, count));
  }
  EXPECT_EQ(server.received(), std::string(10'000, 'a'));
}

}  // namespace
}  // namespace etcdd::net
