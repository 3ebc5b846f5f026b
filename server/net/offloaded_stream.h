#pragma once

// The half of a threaded stream (threaded_stream.h) that crosses threads: the socket with its TLS,
// and what an I/O thread does with it. The home loop sends orders and gets news. One of the two has
// the stream at a time: the I/O thread from an order on, and the home loop again when it hears that
// its last order, GiveBack, was obeyed.

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <string>

#include "server/net/byte_stream.h"
#include "server/net/io_threads.h"
#include "server/net/output_buffer.h"
#include "server/net/push_queue.h"

namespace etcdd::net {

// Bytes that were read ahead for a group of streams. Connections that wait for memory are not read,
// and what is read for them must not grow with their number.
using ReadAhead = std::atomic<size_t>;

class OffloadedStream final : public std::enable_shared_from_this<OffloadedStream>,
                              private IoHandler,
                              private PushQueue::Client {
 public:
  // Of the handshake.
  struct Outcome {
    bool encrypted = false;
    std::string common_name;
  };
  struct Update {
    std::unique_ptr<Outcome> ready;
    InputPiece input;
    IoResult end = IoResult::kOk;  // else what Read says after the input
    std::string error;
    bool writable = false;
    bool write_failed = false;
    uint64_t given_back = 0;  // the number of that order
  };
  class Owner {
   public:
    virtual void OnUpdate(Update update) = 0;

   protected:
    ~Owner() = default;
  };

  // What both sides know without a message. A side that waits sets its flag and looks at the count
  // again; the other changes the count and takes the flag. So nobody sleeps while there is room.
  struct Counts {
    std::atomic<size_t> unread{0};     // ChargeOf the pieces that the owner has not taken
    std::atomic<size_t> unwritten{0};  // bytes that the kernel has not taken
    std::atomic<bool> socket_full{false};
    std::atomic<bool> reader_waits{false};
    std::atomic<bool> writer_waits{false};
  };
  static size_t ChargeOf(const InputPiece& piece);

  OffloadedStream(std::unique_ptr<ByteStream> stream, Owner* owner, bool of_peer,
                  std::shared_ptr<ReadAhead> read_ahead);
  ~OffloadedStream();

  // --- on any thread
  Counts& counts() { return counts_; }
  ReadAhead& read_ahead() { return *read_ahead_; }

  // --- by the side that has the stream
  ByteStream& stream() { return *stream_; }
  // Tells `handler` of the socket's readiness. A ready stream needs nothing else of a loop.
  void WatchOn(EventLoop* loop, IoHandler* handler);
  // Sends what the kernel takes at once, and closes the socket.
  void Close();

  // --- on the home loop
  void Disown() { owner_ = nullptr; }

  // --- orders, on the I/O thread
  // Comes before the others, and again after GiveBack.
  void Take(IoThread* thread);
  void Write(OutputBuffer output);
  void ShutdownWrite();
  void ResumeReading();
  // Requires: nothing is unwritten.
  void GiveBack(uint64_t order);

 private:
  void OnReady(uint32_t events) override;
  // Asks for a step if there is something to do.
  void Queue();
  // One step: a write and a read.
  size_t WritePushes() override;
  size_t WriteSome(Update* update);
  size_t ReadSome(Update* update);
  void End(IoResult result, Update* update);
  void Tell(Update update);
  void Leave();

  const bool of_peer_;
  const std::shared_ptr<ReadAhead> read_ahead_;
  Counts counts_;
  Owner* owner_;  // confined to the home loop; null once it is gone

  // Confined to the side that has the stream.
  std::unique_ptr<ByteStream> stream_;  // null once closed
  IoThread* thread_ = nullptr;          // null at home
  PushQueue* queue_ = nullptr;          // where it waits for its step
  std::list<OutputBuffer> output_;      // one for each step
  size_t output_bytes_ = 0;             // of these
  size_t accepted_bytes_ = 0;           // its part of Counts::unwritten
  bool told_ready_ = false;
  bool readable_ = false;
  bool writable_ = false;
  bool hung_up_ = false;
  bool refused_ = false;  // the handshake has failed
  bool ended_ = false;    // nothing more to read
  bool write_failed_ = false;
  bool shutdown_wanted_ = false;
};

}  // namespace etcdd::net
