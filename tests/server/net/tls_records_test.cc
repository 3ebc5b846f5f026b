// A TLS stream after its handshake, against a plain SSL object.

#include <openssl/err.h>
#include <sys/socket.h>

#include <random>
#include <string>
#include <thread>
#include <tuple>
#include <vector>

#include "gtest/gtest.h"
#include "server/net/limits.h"
#include "server/net/tls/tls_socket.h"
#include "server/net/tls/tls_stream.h"
#include "server/net/tls/tls_verify.h"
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

// Our stream and an SSL object, with a wire between them that cuts bytes anywhere. The parameters
// are the suite, and whether ours is the server.
class AgainstOpensslTest : public TlsTest,
                           public ::testing::WithParamInterface<std::tuple<const char*, bool>> {
 protected:
  explicit AgainstOpensslTest(int records_per_key_max = TlsConfig().records_per_key_max)
      : context_(SSL_CTX_new(TLS_method())) {
    server_config_.records_per_key_max = client_config_.records_per_key_max = records_per_key_max;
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

  void OpensslAsksForKeyUpdate() {
    ASSERT_EQ(SSL_key_update(ssl_.get(), SSL_KEY_UPDATE_REQUESTED), 1);
    ASSERT_EQ(SSL_do_handshake(ssl_.get()), 1);
  }

  // Sends so much of what OpenSSL has written. OpenSSL reads nothing.
  void Deliver(size_t bytes = 1 << 18) {
    size_t count = 0;
    ASSERT_EQ(BIO_read_ex(SSL_get_wbio(ssl_.get()), buffer_.data(), bytes, &count), 1);
    ASSERT_EQ(wire_->Send({buffer_.data(), count}), IoResult::kOk);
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

TEST_P(AgainstOpensslTest, AnIncompleteRecordCountsAsMemory) {
  ShakeHands();
  EXPECT_EQ(ours_->input_bytes(), 0U);
  OpensslSays("in four parts");
  for (const size_t part : {2U, 3U, 4U}) {  // the second ends the header
    Deliver(part);
    StepOurs();
    EXPECT_EQ(ours_->input_bytes(), kTlsRecordBufferBytes) << part;
  }
  Exchange();
  EXPECT_EQ(at_ours_, "in four parts");
  EXPECT_EQ(ours_->input_bytes(), 0U);
}

// The end is there with the last bytes, so no readiness event will tell of it.
TEST_P(AgainstOpensslTest, ACutRecordIsAFailure) {
  ShakeHands();
  OpensslSays("cut");
  Deliver(20);
  ::shutdown(wire_->fd(), SHUT_WR);
  StepOurs();
  EXPECT_EQ(our_end_, IoResult::kFailed);
  EXPECT_EQ(ours_->error_text(), "tls: unexpected eof while reading");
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

// Each round ends with an empty socket, so the limit is never reached.
TEST_P(AgainstOpenssl13Test, KeyUpdatesGoOnWhileTheOtherSideReads) {
  ShakeHands();
  for (int i = 0; i < 3 * kTlsControlMessagesMax; ++i) {
    OpensslAsksForKeyUpdate();
    Exchange();
  }
  EXPECT_EQ(our_end_, IoResult::kOk) << ours_->error_text();
}

TEST_P(AgainstOpenssl13Test, AnswersToKeyUpdatesDoNotPileUpBehindAFullSocket) {
  ShakeHands();
  output_.Append(std::string(4 << 20, 'a'));
  ASSERT_EQ(ours_->Write(&output_), IoResult::kWouldBlock);
  for (int i = 0; i <= kTlsControlMessagesMax; ++i) {
    ASSERT_EQ(our_end_, IoResult::kOk) << i;
    OpensslAsksForKeyUpdate();
    OpensslSays("a");
    Deliver();
    StepOurs();
  }
  EXPECT_EQ(our_end_, IoResult::kFailed);
  EXPECT_EQ(ours_->error_text(), "tls: too many records without data");
}

TEST_P(AgainstOpenssl13Test, AFloodOfKeyUpdatesIsNotReadToItsEnd) {
  ShakeHands();
  for (int i = 0; i < 2000; ++i) OpensslAsksForKeyUpdate();
  Deliver();
  StepOurs();
  EXPECT_EQ(our_end_, IoResult::kFailed);
  EXPECT_EQ(ours_->error_text(), "tls: too many records without data");
  EXPECT_EQ(::recv(ours_->fd(), buffer_.data(), 1, 0), 1);
}

class KeyLimitTest : public AgainstOpensslTest {
 protected:
  KeyLimitTest() : AgainstOpensslTest(3) {}
};

TEST_P(KeyLimitTest, Tls13ChangesItsKey) {
  ShakeHands();
  for (int sent = 0; sent < 10; ++sent) {
    output_.Append("a");
    Exchange();
    EXPECT_EQ(our_key_updates_, tls13() ? sent / 3 : 0) << sent;
  }
  EXPECT_EQ(at_openssl_, std::string(10, 'a'));
}

class TicketTest : public AgainstOpensslTest {};

TEST_P(TicketTest, OutputWaitsForTheRestOfAMessage) {
  SSL_set_max_send_fragment(ssl_.get(), 512);
  ShakeHands();
  const std::string filler(2000, 'f');
  SSL_SESSION_set1_ticket_appdata(SSL_get_session(ssl_.get()), filler.data(), filler.size());
  SSL_new_session_ticket(ssl_.get());
  OpensslSays("behind the ticket");
  Deliver(1000);
  StepOurs();
  EXPECT_EQ(ours_->input_bytes(), kTlsHandshakeBytes);
  output_.Append("meanwhile");
  EXPECT_EQ(ours_->Write(&output_), IoResult::kWouldBlock);
  Deliver();
  EXPECT_EQ(ours_->Write(&output_), IoResult::kOk);
  // The data is still in the socket, so a readiness event tells of it.
  EXPECT_EQ(::recv(ours_->fd(), buffer_.data(), 1, MSG_PEEK), 1);
  Exchange();
  EXPECT_EQ(at_ours_, "behind the ticket");
  EXPECT_EQ(at_openssl_, "meanwhile");
  EXPECT_EQ(ours_->input_bytes(), 0U);
}

const auto kSuites13 = ::testing::Values("TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384",
                                         "TLS_CHACHA20_POLY1305_SHA256");
const auto kSuites12 = ::testing::Values("ECDHE-ECDSA-AES128-GCM-SHA256", "ECDHE-ECDSA-AES128-SHA");
INSTANTIATE_TEST_SUITE_P(Tls13, AgainstOpensslTest, Combine(kSuites13, ::testing::Bool()));
INSTANTIATE_TEST_SUITE_P(Tls12, AgainstOpensslTest, Combine(kSuites12, ::testing::Bool()));
INSTANTIATE_TEST_SUITE_P(Tls13, AgainstOpenssl13Test, Combine(kSuites13, ::testing::Bool()));
INSTANTIATE_TEST_SUITE_P(Tls13, KeyLimitTest, Combine(kSuites13, ::testing::Bool()));
INSTANTIATE_TEST_SUITE_P(Tls12, KeyLimitTest, Combine(kSuites12, ::testing::Bool()));
INSTANTIATE_TEST_SUITE_P(Tls13, TicketTest, Combine(kSuites13, ::testing::Values(false)));

}  // namespace
}  // namespace etcdd::net
