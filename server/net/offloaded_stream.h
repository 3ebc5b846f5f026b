#pragma once

// The part of a threaded stream (threaded_stream.h) that moves between threads: the socket, its TLS
// state, and the I/O on them. The home loop, which owns the connection, posts commands to an I/O
// thread and receives updates. One thread owns the stream at a time: the I/O thread from the first
// command on, and the home loop again once an update confirms its last command, GiveBack.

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

// Bytes read ahead for a group of streams. Throttled connections do not consume their input, and
// this shared count keeps the read-ahead from growing with their number.
using ReadAhead = std::atomic<size_t>;

class OffloadedStream final : public std::enable_shared_from_this<OffloadedStream>,
                              private IoHandler,
                              private PushQueue::Client {
 public:
  struct Update {
    InputPiece input;
    IoResult end = IoResult::kOk;  // otherwise the result of Read after `input`
    std::string error;
    bool writable = false;
    bool write_failed = false;
    uint64_t given_back = 0;  // the number of the confirmed GiveBack command
  };
  class Owner {
   public:
    virtual void OnUpdate(Update update) = 0;

   protected:
    ~Owner() = default;
  };

  // State that both threads share without messages. A thread that must wait sets its flag and then
  // reads the count again. The other thread changes the count and then clears the flag. This order
  // prevents lost wake-ups.
  struct Counts {
    std::atomic<size_t> unread{0};       // sum of ChargeOf over input the owner has not read
    std::atomic<size_t> unwritten{0};    // output bytes that the kernel has not accepted
    std::atomic<size_t> input_bytes{0};  // ByteStream::input_bytes after the last read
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

  // --- on the thread that owns the stream
  ByteStream& stream() { return *stream_; }
  // Reports the socket's readiness to `handler`. After its handshake, a stream needs nothing else
  // from a loop.
  void WatchOn(EventLoop* loop, IoHandler* handler);
  // Writes what the kernel accepts without blocking, and closes the socket.
  void Close();

  // --- on the home loop
  void Disown() { owner_ = nullptr; }

  // --- commands, on the I/O thread
  // Must be the first command, and the first one after each GiveBack. Requires: the stream is
  // ready.
  void Take(IoThread* thread);
  void Write(OutputBuffer output);
  void ShutdownWrite();
  void ResumeReading();
  // Requires: all output has been written.
  void GiveBack(uint64_t order);

 private:
  void OnReady(uint32_t events) override;
  // Schedules a step if there is I/O to do.
  void Queue();
  // Runs one step: a write and a read.
  size_t WritePushes() override;
  size_t WriteSome(Update* update);
  size_t ReadSome(Update* update);
  void End(IoResult result, Update* update);
  void Tell(Update update);
  void Leave();

  const bool of_peer_;
  const std::shared_ptr<ReadAhead> read_ahead_;
  Counts counts_;
  Owner* owner_;  // confined to the home loop; null after Disown

  // Confined to the thread that owns the stream.
  std::unique_ptr<ByteStream> stream_;  // null once closed
  IoThread* thread_ = nullptr;          // null while the home loop owns the stream
  PushQueue* queue_ = nullptr;          // the queue that holds its next step, or null
  std::list<OutputBuffer> output_;      // each step writes one buffer
  size_t output_bytes_ = 0;             // total size of output_
  size_t accepted_bytes_ = 0;           // the part of Counts::unwritten that has arrived here
  bool readable_ = false;
  bool writable_ = false;
  bool hung_up_ = false;
  bool ended_ = false;  // nothing more to read
  bool write_failed_ = false;
  bool shutdown_wanted_ = false;
};

}  // namespace etcdd::net
