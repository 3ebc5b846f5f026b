// A stream between the home loop and an I/O thread's: when it is lent, what crosses, what is held
// back and in which order things end. Both loops are turned by hand, but in the last tests.

#include "server/net/threaded_stream.h"

#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <functional>
#include <memory>
#include <random>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/net/limits.h"
#include "server/net/tls/either_stream.h"
#include "server/net/tls/tls_stream.h"
#include "tests/server/net/tls_fixture.h"

namespace etcdd::net {
namespace {

using ::testing::HasSubstr;

constexpr size_t kLongBytes = kBusyTurnBytes;

// Distinct everywhere, so that bytes out of order show.
std::string_view Scrambled(size_t size) {
  static const std::string text = [] {
    std::string all(8 << 20, '\0');
    uint32_t state = 1;
    for (char& byte : all) {
      state = state * 1664525 + 1013904223;
      byte = static_cast<char>(state >> 24);
    }
    return all;
  }();
  return std::string_view(text).substr(0, size);
}

class SharedClock final : public base::Clock {
 public:
  absl::Duration Monotonic() const override { return absl::Microseconds(now_ += step_); }
  absl::Time Wall() const override { return absl::UnixEpoch(); }
  void Advance(absl::Duration by) { now_ += absl::ToInt64Microseconds(by); }
  void AdvanceAtEachLook(absl::Duration by) { step_ = absl::ToInt64Microseconds(by); }

 private:
  mutable std::atomic<int64_t> now_{1};
  std::atomic<int64_t> step_{0};
};

// Owns a threaded stream as a connection does: it reads and writes only when it was told to.
struct Owner final : IoHandler {
  Owner(EventLoop* home, std::unique_ptr<ByteStream> ours, std::unique_ptr<ByteStream> theirs)
      : loop(home), stream(std::move(ours)), other(std::move(theirs)) {
    stream->Watch(loop, this);
  }
  ~Owner() { Close(); }

  void OnReady(uint32_t events) override {
    blocked &= (events & EPOLLOUT) == 0;
    hung_up |= (events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0;
    readable |= hung_up || (events & EPOLLIN) != 0;
  }
  void Read(size_t capacity = kReceiveBufferBytes) {
    if (!readable || end != IoResult::kOk) return;
    std::string scratch(capacity, '\0');
    std::string_view bytes;
    const IoResult result = stream->ReadView(scratch.data(), capacity, &bytes);
    if (result == IoResult::kOk) received.append(bytes);
    if (result == IoResult::kClosed || result == IoResult::kFailed) end = result;
    readable =
        result == IoResult::kOk && (bytes.size() == capacity || hung_up || stream->has_pending());
  }
  IoResult Write(std::string_view more = {}) {
    output.Append(more);
    if (blocked) return IoResult::kWouldBlock;
    const IoResult result = stream->Write(&output);
    blocked = result == IoResult::kWouldBlock;
    return result;
  }
  void Close() {
    if (stream != nullptr) stream->Unwatch(loop, this);
    stream.reset();
  }

  // The other side has no loop.
  void OtherReads(size_t capacity = 1 << 20) {
    std::string buffer(capacity, '\0');
    size_t count = 0;
    const IoResult result = other->Read(buffer.data(), capacity, &count);
    if (result == IoResult::kOk) at_other.append(buffer, 0, count);
    if (result == IoResult::kClosed || result == IoResult::kFailed) other_end = result;
  }
  IoResult OtherWrites(std::string_view more = {}) {
    other_output.Append(more);
    return other->Write(&other_output);
  }

  EventLoop* const loop;
  std::unique_ptr<ByteStream> stream;
  std::unique_ptr<ByteStream> other;
  bool readable = false;
  bool blocked = false;
  bool hung_up = false;
  OutputBuffer output;
  OutputBuffer other_output;
  std::string received;
  std::string at_other;
  IoResult end = IoResult::kOk;
  IoResult other_end = IoResult::kOk;
};

class ThreadedStreamTest : public TlsTest {
 protected:
  ThreadedStreamTest() {
    // The only way to the thread's loop is a loan.
    IoThread* const thread = threads_.Lend();
    --thread->streams;
    away_ = &thread->loop;
  }

  Owner& Open(std::unique_ptr<ByteStream> ours, std::unique_ptr<ByteStream> theirs) {
    return *owners_.emplace_back(std::make_unique<Owner>(
        &home_, NewThreadedStream(group_, std::move(ours)), std::move(theirs)));
  }
  Owner& OpenPlain() {
    const auto [ours, theirs] = Sockets();
    return Open(NewSocketStream(ours), NewSocketStream(theirs));
  }
  Owner& OpenTls() {
    if (server_ == nullptr) MakeContexts();
    const auto [ours, theirs] = Sockets();
    Owner& owner = Open(NewTlsServerStream(ours, server_.get(), "192.0.2.1:1"),
                        NewTlsClientStream(theirs, client_.get(), "localhost"));
    Until([&] {
      owner.OtherWrites();
      owner.Read();
      return owner.stream->ready() && owner.other->ready();
    });
    return owner;
  }
  // A plain stream that the thread has.
  Owner& OpenLent() {
    Owner& owner = OpenPlain();
    threads_.CountCall(kBusyTurnBytes);
    owner.Write("x");
    Turn();
    owner.OtherReads();
    EXPECT_EQ(std::exchange(owner.at_other, ""), "x");
    return owner;
  }

  void TurnHome() { home_.RunTurn(absl::ZeroDuration()); }
  void TurnAway() {
    if (away_ != nullptr) away_->RunTurn(absl::ZeroDuration());
  }
  void Turn(int turns = 3) {
    for (int i = 0; i < turns; ++i) {
      TurnHome();
      TurnAway();
    }
  }
  // The clock only ends a test that would hang.
  void Until(const std::function<bool()>& step) {
    const std::unique_ptr<base::Clock> real = base::NewSystemClock();
    const absl::Duration end = real->Monotonic() + absl::Seconds(60);
    while (!step()) {
      ASSERT_LT(real->Monotonic(), end) << "nobody goes on";
      Turn(1);
    }
  }
  // The home loop recalls what is lent; the thread has not heard of it.
  void BeQuiet() {
    for (int i = 0; i < 2; ++i) {
      clock_.Advance(kLoanQuietTime);
      TurnHome();
    }
  }
  uint64_t loans() const { return threads_.loans() - 1; }

  SharedClock clock_;
  base::ClientMemory memory_;
  EventLoop home_{&clock_};
  IoThreads threads_{&home_, 1};
  EventLoop* away_;  // null: a thread runs it
  StreamGroup group_{&threads_, false, &memory_};
  std::vector<std::unique_ptr<Owner>> owners_;
};

TEST_F(ThreadedStreamTest, LoneRequestsNeedNoThread) {
  Owner& owner = OpenPlain();
  for (int i = 0; i < 100; ++i) {
    owner.OtherWrites("ask");
    TurnHome();
    owner.Read();
    ASSERT_EQ(std::exchange(owner.received, ""), "ask");
    ASSERT_EQ(owner.Write(Scrambled(10'000)), IoResult::kOk);
    owner.OtherReads();
    ASSERT_EQ(std::exchange(owner.at_other, ""), Scrambled(10'000));
  }
  EXPECT_EQ(loans(), 0U);
}

TEST_F(ThreadedStreamTest, TheThreadSendsALongReplyAndTheStreamComesBack) {
  Owner& owner = OpenPlain();
  ASSERT_EQ(owner.Write(Scrambled(kLongBytes)), IoResult::kOk);
  TurnHome();
  owner.OtherReads();
  EXPECT_EQ(owner.at_other, "");
  EXPECT_TRUE(owner.stream->holds_output());
  Turn();
  owner.OtherReads();
  EXPECT_TRUE(owner.at_other == Scrambled(kLongBytes));
  EXPECT_FALSE(owner.stream->holds_output());
  EXPECT_EQ(threads_.lent(), 1U);

  BeQuiet();
  Turn();
  EXPECT_EQ(threads_.lent(), 0U);
  owner.Write("short");
  owner.OtherReads();
  EXPECT_TRUE(owner.at_other.ends_with("short"));
  EXPECT_EQ(loans(), 1U);
}

TEST_F(ThreadedStreamTest, LongInputLendsTheStreamAndKeepsItLent) {
  Owner& owner = OpenPlain();
  for (size_t round = 1; round <= 10; ++round) {
    owner.OtherWrites(Scrambled(kLongBytes));
    Turn();
    owner.Read();
    ASSERT_EQ(owner.received.size(), round * kLongBytes);
    ASSERT_EQ(threads_.lent(), 1U);
    clock_.Advance(kLoanQuietTime);
  }
  EXPECT_EQ(loans(), 1U);
}

TEST_F(ThreadedStreamTest, ManyShortWritesOfOneTurnLendThoseThatComeLate) {
  constexpr size_t kAtHome = kBusyTurnBytes / (kIoCallBytes + 1);
  for (size_t i = 0; i < kAtHome + 5; ++i) OpenPlain().Write("x");
  EXPECT_EQ(loans(), 5U);
  Turn();
  for (const auto& owner : owners_) {
    owner->OtherReads();
    EXPECT_EQ(owner->at_other, "x");
  }
}

TEST_F(ThreadedStreamTest, OutputBehindARecallKeepsTheStreamLent) {
  Owner& owner = OpenLent();
  BeQuiet();
  TurnAway();
  ASSERT_EQ(owner.Write("late"), IoResult::kOk);
  Turn();
  owner.OtherReads();
  EXPECT_EQ(owner.at_other, "late");
  EXPECT_EQ(threads_.lent(), 1U);
  BeQuiet();
  Turn();
  EXPECT_EQ(threads_.lent(), 0U);
}

TEST_F(ThreadedStreamTest, AWriterThatWaitsAtHomeIsToldOfSpace) {
  Owner& owner = OpenPlain();
  while (owner.Write(Scrambled(10'000)) == IoResult::kOk) TurnHome();
  owner.OtherWrites(Scrambled(kLongBytes));
  TurnHome();
  owner.blocked = false;
  ASSERT_EQ(owner.Write(), IoResult::kWouldBlock);
  owner.Read();
  ASSERT_EQ(owner.received.size(), kLongBytes);
  owner.OtherReads();
  Turn();
  EXPECT_FALSE(owner.blocked);
}

TEST_F(ThreadedStreamTest, AClientThatDoesNotReadHoldsTheWriterBack) {
  Owner& owner = OpenLent();
  constexpr size_t kPiece = 100'000;
  while (owner.Write(Scrambled(kPiece)) == IoResult::kOk) Turn();
  EXPECT_LE(owner.stream->output_bytes(), kPiece);
  // Its output stays where it is.
  BeQuiet();
  Turn();
  EXPECT_TRUE(owner.blocked);
  EXPECT_EQ(threads_.lent(), 1U);
  Until([&] {
    owner.OtherReads();
    clock_.Advance(kLoanQuietTime);
    return threads_.lent() == 0;
  });
  EXPECT_FALSE(owner.blocked);
}

TEST_F(ThreadedStreamTest, AThreadThatStallsHoldsTheWriterBack) {
  Owner& owner = OpenLent();
  EXPECT_EQ(owner.Write(Scrambled(8 << 20)), IoResult::kWouldBlock);
  EXPECT_EQ(owner.stream->output_bytes(), kThreadedUnwrittenBytesMax);
}

TEST_F(ThreadedStreamTest, OutputCrossesInShortPiecesWhileRepliesAreOverTheirShare) {
  Owner& owner = OpenPlain();
  memory_.unread_text.Set(static_cast<size_t>(memory_.replies_bytes_max + 1));
  owner.output.Append(Scrambled(1 << 20));
  Until([&] {
    owner.Write();
    EXPECT_LE(owner.stream->output_bytes(), 128U << 10);
    owner.OtherReads();
    return owner.at_other.size() == 1 << 20;
  });
  EXPECT_TRUE(owner.at_other == Scrambled(1 << 20));
}

TEST_F(ThreadedStreamTest, WhatIsReadAheadIsBoundedForEachStreamAndForAll) {
  constexpr size_t kStreams = 20;
  const std::string_view all = Scrambled(2 << 20);
  for (size_t i = 0; i < kStreams; ++i) {
    Owner& owner = OpenLent();
    owner.OtherWrites(all);
    for (int round = 0; round < 20; ++round) {
      Turn(1);
      owner.OtherWrites();
    }
    ASSERT_LE(*group_.read_ahead, (i + 1) * (kThreadedUnreadBytesMax + kReceiveBufferBytes));
  }
  EXPECT_GT(*group_.read_ahead, kThreadedUnreadTotalBytesMax);
  EXPECT_LE(*group_.read_ahead, kThreadedUnreadTotalBytesMax + kReceiveBufferBytes +
                                    kStreams * kThreadedShortPieceBytes);
  Owner& last = *owners_.back();
  Until([&] {
    last.Read();
    last.OtherWrites();
    return last.received.size() == all.size();
  });
  EXPECT_TRUE(last.received == all);
  owners_.clear();
  Turn();
  EXPECT_EQ(*group_.read_ahead, 0U);
}

TEST_F(ThreadedStreamTest, ShortOutputAndPeersOvertakeLongOutput) {
  for (int i = 0; i < 30; ++i) OpenLent();
  Owner& client = OpenLent();
  group_.peers = true;
  Owner& peer = OpenLent();
  for (int i = 0; i < 30; ++i) owners_[i]->Write(Scrambled(100'000));
  client.Write("reply");
  peer.Write(Scrambled(100'000));
  TurnHome();
  clock_.AdvanceAtEachLook(kPushesPerTurnMax);
  TurnAway();
  EXPECT_EQ(client.stream->output_bytes(), 0U);
  EXPECT_EQ(peer.stream->output_bytes(), 0U);
  EXPECT_GT(owners_[29]->stream->output_bytes(), 0U);
}

TEST_F(ThreadedStreamTest, WhatWasWrittenBeforeACloseIsSent) {
  Owner& owner = OpenLent();
  owner.Write("last words");
  owner.Close();
  Turn();
  owner.OtherReads();
  owner.OtherReads();
  EXPECT_EQ(owner.at_other, "last words");
  EXPECT_EQ(owner.other_end, IoResult::kClosed);
  EXPECT_EQ(threads_.lent(), 0U);
}

TEST_F(ThreadedStreamTest, AnAnswerIsReadAfterAWriteHasFailed) {
  Owner& owner = OpenLent();
  owner.OtherWrites("refused");
  owner.other.reset();
  owner.Write("more");
  Turn();
  EXPECT_EQ(owner.Write("still more"), IoResult::kFailed);
  EXPECT_FALSE(owner.stream->holds_output());
  Until([&] {
    owner.Read();
    return owner.end != IoResult::kOk;
  });
  EXPECT_EQ(owner.received, "refused");
}

TEST_F(ThreadedStreamTest, ATlsStreamIsLentOnlyAfterItsHandshake) {
  Owner& client = OpenTls();
  EXPECT_EQ(loans(), 0U);
  client.Write(Scrambled(kLongBytes));
  EXPECT_EQ(loans(), 1U);
  EXPECT_TRUE(client.stream->ready());
  EXPECT_TRUE(client.stream->encrypted());
}

TEST_F(ThreadedStreamTest, APlainClientOnAPortForBothIsNotEncrypted) {
  MakeContexts();
  const auto [ours, theirs] = Sockets();
  Owner& owner = Open(NewEitherStream(ours, server_.get(), "192.0.2.1:1", {}, nullptr),
                      NewSocketStream(theirs));
  owner.OtherWrites("GET");
  Turn();
  owner.Read();
  EXPECT_EQ(owner.received, "GET");
  EXPECT_TRUE(owner.stream->ready());
  EXPECT_FALSE(owner.stream->encrypted());
}

TEST_F(ThreadedStreamTest, AFailedHandshakeIsTold) {
  MakeContexts();
  const auto [ours, theirs] = Sockets();
  Owner& owner =
      Open(NewTlsServerStream(ours, server_.get(), "192.0.2.1:1"), NewSocketStream(theirs));
  const auto ended = [&] {
    owner.Read();
    return owner.end != IoResult::kOk;
  };
  owner.OtherWrites("GET / HTTP/1.1\r\n\r\n");
  Until(ended);
  EXPECT_EQ(std::exchange(owner.end, IoResult::kOk), IoResult::kFailed);
  EXPECT_FALSE(owner.stream->ready());
  EXPECT_THAT(owner.stream->error_text(),
              HasSubstr("first record does not look like a TLS handshake"));
  // It stays until the client goes, which may want to read the alert.
  Turn();
  EXPECT_FALSE(ended());
  owner.other->ShutdownWrite();
  Until(ended);
  EXPECT_EQ(owner.end, IoResult::kClosed);
}

// With TLS or without, and with a real thread or without.
class RandomLoansTest : public ThreadedStreamTest,
                        public ::testing::WithParamInterface<std::tuple<bool, bool>> {
 protected:
  static constexpr size_t kBytes = 1 << 20;

  RandomLoansTest() {
    if (!std::get<1>(GetParam())) return;
    away_ = nullptr;
    threads_.Start();
  }

  Owner& Begin(int seed) {
    random_.seed(seed);
    sent_ = other_sent_ = 0;
    owners_.clear();
    return std::get<0>(GetParam()) ? OpenTls() : OpenPlain();
  }
  size_t Below(size_t end) { return random_() % end; }
  size_t AnySize() { return 1 + Below(size_t{1} << (6 + Below(12))); }
  std::string_view Next(size_t* sent) {
    const std::string_view piece = Scrambled(kBytes).substr(*sent, AnySize());
    *sent += piece.size();
    return piece;
  }
  // Each party stalls now and then, for many steps.
  void Step(Owner& owner) {
    if (Below(40) == 0) stalled_ = Below(16);
    const size_t who = Below(8);
    if (who == stalled_) return;
    switch (who) {
      case 0:
        return owner.Read(AnySize());
      case 1:
        if (owner.blocked) return;
        ASSERT_NE(owner.Write(Next(&sent_)), IoResult::kFailed);
        return;
      case 2:
        return owner.OtherReads(4 * AnySize());
      case 3:
        ASSERT_NE(owner.OtherWrites(Next(&other_sent_)), IoResult::kFailed);
        return;
      case 4:
        return TurnAway();
      case 5:
        return BeQuiet();
      case 6:
        if (Below(4) == 0) threads_.CountCall(kBusyTurnBytes);
        return;
      default:
        return TurnHome();
    }
  }

  std::mt19937 random_;
  size_t sent_ = 0;
  size_t other_sent_ = 0;
  size_t stalled_ = 0;
};

INSTANTIATE_TEST_SUITE_P(TlsAndThread, RandomLoansTest,
                         ::testing::Combine(::testing::Bool(), ::testing::Bool()));

TEST_P(RandomLoansTest, BytesArriveWholeAndInOrderAndTheEndComesLast) {
  constexpr int kSeeds = 30;
  for (int seed = 0; seed < kSeeds && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    Owner& owner = Begin(seed);
    for (size_t steps = Below(1500); steps > 0; --steps) Step(owner);
    bool shut = false;
    bool other_shut = false;
    Until([&] {
      // Both write on after their shutdown: at a full socket, TLS still holds its last record.
      if (owner.Write() == IoResult::kOk && !std::exchange(shut, true)) {
        owner.stream->ShutdownWrite();
      }
      if (owner.OtherWrites() == IoResult::kOk && !std::exchange(other_shut, true)) {
        owner.other->ShutdownWrite();
      }
      if (Below(4) == 0) BeQuiet();
      owner.Read();
      owner.OtherReads(kReceiveBufferBytes);
      return owner.end != IoResult::kOk && owner.other_end != IoResult::kOk;
    });
    EXPECT_EQ(owner.end, IoResult::kClosed);
    EXPECT_EQ(owner.other_end, IoResult::kClosed);
    EXPECT_TRUE(owner.received == Scrambled(other_sent_));
    EXPECT_TRUE(owner.at_other == Scrambled(sent_));
  }
  // A real thread may be too slow to give a stream back.
  EXPECT_GT(loans(), away_ != nullptr ? 3U * kSeeds : 0U);
}

TEST_P(RandomLoansTest, EitherSideMayCloseAtAnyMoment) {
  for (int seed = 0; seed < 100 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    Owner& owner = Begin(seed);
    for (size_t steps = Below(100); steps > 0; --steps) Step(owner);
    (seed % 2 == 0) ? owner.Close() : owner.other.reset();
    Until([&] {
      if (owner.stream != nullptr) owner.Read();
      if (owner.other != nullptr) owner.OtherReads(kReceiveBufferBytes);
      return owner.end != IoResult::kOk || owner.other_end != IoResult::kOk;
    });
    EXPECT_TRUE(Scrambled(other_sent_).starts_with(owner.received));
    EXPECT_TRUE(Scrambled(sent_).starts_with(owner.at_other));
  }
  owners_.clear();
  EXPECT_EQ(threads_.lent(), 0U);
  Until([&] { return group_.read_ahead.use_count() == 1; });
  EXPECT_EQ(*group_.read_ahead, 0U);
}

TEST(IoThreadsTest, AreForMachinesWithManyProcessors) {
  EXPECT_EQ(IoThreads::CountFor(1), 0);
  EXPECT_EQ(IoThreads::CountFor(3), 0);
  EXPECT_EQ(IoThreads::CountFor(4), 1);
  EXPECT_EQ(IoThreads::CountFor(8), 3);
  EXPECT_EQ(IoThreads::CountFor(128), 6);
}

}  // namespace
}  // namespace etcdd::net
