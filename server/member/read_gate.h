#pragma once

// The problem: a thousand requests of a few bytes can ask for gigabytes. A read asks here before it
// takes memory, and has its turn when earlier replies have been read. Its reply must not be longer
// than its pass; gated_read.h sees to that.
//
// Reads wait in lanes, by their length, and keep their order within a lane. Each short lane has a
// reserve beyond what the longer ones can fill, so a get does not wait for lists that their clients
// leave unread. Short reads pause now and then for a long one that waits, so that it cannot starve.
//
// A client that leaves its replies unread holds up others only once these take memory of their own:
// values that lie in memory anyway are free until there is no room for others beside them.
//
// Confined to the loop but for limits(), and so is the end of a Pass, which may outlive
// the gate.

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/base/client_memory.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"

namespace etcdd::server {

// A read of unknown length tries with so much when it cannot have more.
inline constexpr uint64_t kSmallReadBytes = 64 << 10;
// However little memory there is, a reply may be so long.
inline constexpr uint64_t kReplyBytesMin = 1 << 20;
// How often it is looked at whether clients have read enough for the next one in the queue.
inline constexpr absl::Duration kReadGateInterval = absl::Milliseconds(5);
// A pause for a long read ends after so many looks at which clients have taken nothing.
inline constexpr int kIdleLooksMax = 20;

class ReadGate {
 public:
  // Reads that run, and what they may take.
  struct Running {
    size_t reads = 0;
    uint64_t bytes = 0;
  };
  class Pass {
   public:
    Pass(Pass&& other) noexcept = default;
    Pass& operator=(Pass&& other) noexcept {
      std::swap(running_, other.running_);
      std::swap(bytes_, other.bytes_);
      return *this;
    }
    ~Pass() {
      if (running_ == nullptr) return;
      --running_->reads;
      running_->bytes -= bytes_;
    }
    uint64_t bytes() const { return bytes_; }

   private:
    friend class ReadGate;
    Pass(std::shared_ptr<Running> running, uint64_t bytes)
        : running_(std::move(running)), bytes_(bytes) {
      ++running_->reads;
      running_->bytes += bytes_;
    }

    std::shared_ptr<Running> running_;
    uint64_t bytes_;
  };
  using Run = absl::AnyInvocable<void(absl::StatusOr<Pass> pass)>;

  struct Limits {
    uint64_t bytes_max = UINT64_MAX;        // of all replies, made or being made
    uint64_t reply_bytes_max = UINT64_MAX;  // of one, which may be more when it is alone
  };

  // A guess may be far too high. So it does not wait for memory: it gets a small pass instead, with
  // which the read ends or finds out its length.
  enum class Length { kKnown, kGuessed };

  // `strand` and `clients` outlive the gate; `clients` may be null.
  ReadGate(base::Strand* strand, base::ClientMemory* clients, const Limits& limits)
      : strand_(strand), clients_(clients) {
    SetLimits(limits);
  }
  ~ReadGate();

  // Runs `run` now or later. With an error when the reply would be longer than any may be, or when
  // the server stops.
  void Ask(uint64_t bytes, Run run, Length length = Length::kKnown);
  // A pass has ended: those who wait need not wait for the next look.
  void LetIn();
  // Refuses all who wait and all who come with `status`.
  void Stop(const absl::Status& status);
  bool stopped() const { return !stopped_.ok(); }

  // A reply that is made and handed over in this turn of the strand needs no pass. It may be so
  // long, and is told to Passed.
  uint64_t Room() const;
  void Passed(uint64_t bytes);
  // What a read may ask for just in case, without holding up another.
  uint64_t Spare() const;

  // Refuses a reply that turned out longer than any may be: gRPC's text.
  absl::Status CheckReply(uint64_t bytes) const;
  // The same for one that was given up when it had so many bytes, or would have taken more memory
  // than that to make.
  absl::Status TooLong(uint64_t bytes) const;
  // The same for what a change should be answered with: it is carried out.
  static absl::Status TooLongAfterChange();
  // From any thread.
  Limits limits() const { return {bytes_max_, reply_bytes_max_}; }
  // In place of those at the start. Ends what TakeAway said.
  void SetLimits(const Limits& limits);
  // While something else takes so much of the memory for one long reply.
  void TakeAway(uint64_t bytes);
  Running running() const;
  size_t waiting() const;
  // False once the gate is gone.
  base::Lifetime::Token alive() const { return lifetime_.token(); }

 private:
  struct Waiting {
    uint64_t bytes;
    Run run;
    Length length;
  };
  struct Lane {
    std::shared_ptr<Running> running = std::make_shared<Running>();
    std::deque<Waiting> waiting;
    size_t guesses = 0;  // among these
  };
  // Places in lanes_. Tiny replies cost no more than their requests, and never wait for memory.
  static constexpr size_t kTiny = 0;
  static constexpr size_t kSmall = 1;
  static constexpr size_t kLong = 4;

  uint64_t Share() const;
  uint64_t Longest() const;
  uint64_t Unread() const;
  uint64_t LaneBytesMax(size_t lane) const;
  size_t LaneOf(uint64_t bytes) const;
  uint64_t LongRoom() const;
  bool HasMemory(size_t lane, uint64_t bytes) const;
  bool Pauses() const;
  void Enqueue(Waiting read);
  // False: the first one in the lane waits for memory.
  bool Serve(size_t lane);
  void ShortenGuesses(size_t lane);
  void WatchPause();
  void SetReadsWait(bool wait);
  void LookLater();

  base::Strand* const strand_;
  base::ClientMemory* const clients_;
  uint64_t full_reply_bytes_max_;
  // Threads that make replies read these.
  std::atomic<uint64_t> bytes_max_;
  std::atomic<uint64_t> reply_bytes_max_;
  std::array<Lane, kLong + 1> lanes_;
  bool letting_in_ = false;
  bool look_again_ = false;             // something has changed while reads were let in
  uint64_t overtaken_bytes_ = 0;        // what has passed the first long read that waits
  uint64_t least_unread_ = UINT64_MAX;  // in this pause
  int idle_looks_ = 0;
  base::TimerId timer_ = 0;
  absl::Status stopped_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
