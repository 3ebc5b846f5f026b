#pragma once

// One gRPC request on an HTTP/2 stream: the common part of unary calls and streams. It cuts request
// bytes into messages, keeps the queue of reply bytes until the peer's windows take them, and knows
// how the request ended. Http2Session drives it; handlers see it as rpc::Call or rpc::Stream.
//
// A stream outlives its HTTP/2 stream while a handler holds it; then it is `closed` and answers are
// dropped. Confined to the connection's loop, including its destruction.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/bytes.h"
#include "server/base/client_memory.h"
#include "server/base/reply.h"
#include "server/base/retry_elsewhere.h"
#include "server/net/http2/message_reader.h"
#include "server/net/http2/request_head.h"
#include "server/net/input_throttle.h"
#include "server/net/output_buffer.h"
#include "server/net/remote_peer.h"
#include "server/net/timer_queue.h"
#include "server/rpc/call.h"

namespace etcdd::net {

class Http2Session;

// Reply bytes in order, each piece owned until it was taken.
class SendQueue {
 public:
  SendQueue() = default;
  ~SendQueue() { Clear(); }
  SendQueue(const SendQueue&) = delete;
  SendQueue& operator=(const SendQueue&) = delete;

  // Counts from here on what waits in the queue. `memory` must live until the queue is empty.
  // Requires: it is empty.
  void CountIn(base::ClientMemory* memory) { memory_ = memory; }
  void Push(base::Reply content);
  // The same behind gRPC's prefix of a message.
  void PushMessage(base::Reply message);
  // Moves the first `count` bytes to `out`. Requires: count <= size().
  void Take(size_t count, OutputBuffer* out);
  size_t size() const { return size_; }
  void Clear();

 private:
  // What was pushed at a time, and how much of it was taken.
  struct Item {
    std::string_view text() const { return long_text != nullptr ? *long_text : short_text; }
    // What comes next: text up to the next record, or that record. Empty at the end.
    std::string_view Next(PieceOwner* owner) const;
    void Drop(size_t count, base::ClientMemory* memory);
    // All that it still holds counts (+1), or no longer (-1).
    void Count(base::ClientMemory* memory, int change) const;

    std::string short_text;  // used when the long one is unset
    std::shared_ptr<const std::string> long_text;
    std::vector<base::Reply::Record> records;
    size_t text_taken = 0;
    size_t records_taken = 0;
    size_t record_taken = 0;  // bytes of the next one
  };
  base::ClientMemory* memory_ = nullptr;
  // Most replies are one item or two.
  std::vector<Item> items_;
  size_t first_ = 0;
  size_t size_ = 0;
};

class GrpcStream;

// Streams in order, without allocation. A stream is in one list at most.
class StreamList {
 public:
  void PushBack(GrpcStream* stream);
  void Remove(GrpcStream* stream);
  GrpcStream* front() const { return front_; }
  bool empty() const { return front_ == nullptr; }

 private:
  GrpcStream* front_ = nullptr;
  GrpcStream* back_ = nullptr;
};

// The HTTP/2 stream below a request: the session's notes, which nobody else touches.
struct StreamWire {
  int64_t granted_bytes = 0;  // by the client beyond its initial window, less what was sent
  int64_t receive_window = 0;
  uint32_t owed_window = 0;   // request bytes dealt with and not yet given back as window
  int64_t body_left = -1;     // by its content-length; -1: any number of bytes
  uint32_t open_bytes = 0;    // what it counts for in its connection's memory
  bool in_reserve = false;    // it is one of kReserveStreamsMax
  bool uses_reserve = false;  // it counts in ClientMemory::in_reserve instead
  bool was_fed = false;       // it counts in MemoryOwner::long_requests
  bool headers_sent = false;
  std::unique_ptr<InputThrottle::LongRequest> feed;  // while its first window was not enough
  std::shared_ptr<void> cancel_token;  // from the client's reset until the handler lets go
  StreamList* list = nullptr;
  GrpcStream* previous = nullptr;
  GrpcStream* next = nullptr;
};

class GrpcStream {
 public:
  virtual ~GrpcStream() = default;
  GrpcStream(const GrpcStream&) = delete;
  GrpcStream& operator=(const GrpcStream&) = delete;

  // --- driven by the session ---
  // Binds the object to a stream; `self` keeps it alive until Close. Starts the deadline.
  void Open(Http2Session* session, int32_t id, std::shared_ptr<const RequestHead> head,
            std::shared_ptr<GrpcStream> self);
  // Hands the request to the dispatcher as far as that needs no body.
  virtual void OnHeadDone() = 0;
  virtual void OnData(std::string_view piece) = 0;
  // After OnData, unless OnEndOfInput follows at once.
  virtual void OnInputGoesOn() {}
  virtual void OnEndOfInput() = 0;
  // After bytes were taken from the queue, outside of nghttp2's callbacks.
  virtual void OnQueueShrunk() {}
  // The HTTP/2 stream is gone. Tells the handler if it does not know yet; may drop the last
  // reference to this.
  void Close();
  // Ends the request with `status` from our side, whatever the handler does later.
  void Abort(const absl::Status& status);
  // Frees what has arrived of messages: the end of an aborted request may wait long for its client.
  // Requires: open, and not within OnData.
  virtual void DropInput();

  int32_t id() const { return id_; }
  bool input_ended() const { return input_ended_; }
  bool finish_set() const { return finish_set_; }
  // False for requests whose answer has no end of its own to wait for.
  bool unary() const { return unary_; }
  void set_endless() { unary_ = false; }
  // It is not gRPC: see http_stream.h.
  bool page() const { return page_; }
  const absl::Status& status() const { return status_; }
  size_t queued() const { return queue_.size(); }
  // It has had no effect and no response, so the client may send it again.
  bool refused() const {
    return base::IsRetryElsewhere(status_) && !wire_.headers_sent && queued() == 0;
  }
  // Moves the first `count` queued bytes to `out`.
  virtual void Take(size_t count, OutputBuffer* out) { queue_.Take(count, out); }
  const RequestHead& head() const { return *head_; }
  bool unknown_encoding() const { return head_->encoding() == MessageEncoding::kUnknown; }
  // It holds a part of a request, or messages that wait.
  bool has_unfinished_input() const { return counted_assembling_ > 0; }
  StreamWire& wire() { return wire_; }
  // Requires: open.
  std::shared_ptr<GrpcStream> Share() const { return self_; }

 protected:
  explicit GrpcStream(bool unary, bool page = false);

  bool closed() const { return session_ == nullptr; }
  // Sets the final status once; the trailers follow what is queued.
  void SetFinish(const absl::Status& status);
  // The same for a reply that the session takes whole: nothing is queued, no trailers are owed.
  void SetFinished();
  // Takes complete messages off `piece` and gives each to OnMessage until that says stop.
  void ReadMessages(std::string_view* piece);
  // One request message. False stops ReadMessages.
  virtual bool OnMessage(std::string_view message) = 0;
  // Keeps the session's count of incomplete messages.
  void CountAssembling(size_t bytes);
  // The request is over for the handler: client gone, deadline passed, request malformed, or
  // finished. May be called more than once.
  virtual void TellHandler() = 0;
  // Called once when the HTTP/2 stream goes, while session_ is still there.
  virtual void OnClosing() {}
  const std::shared_ptr<GrpcStream>& self() const { return self_; }

  Http2Session* session_ = nullptr;  // nullptr once closed
  int32_t id_ = 0;
  std::shared_ptr<const RequestHead> head_;
  MessageReader reader_;
  SendQueue queue_;
  std::shared_ptr<const RemotePeer> peer_;
  absl::Duration deadline_ = absl::InfiniteDuration();
  absl::Status status_;
  size_t counted_assembling_ = 0;
  bool input_ended_ = false;
  bool finish_set_ = false;
  bool cancelled_ = false;

 private:
  void OnDeadline();

  bool unary_;
  const bool page_;
  Timer deadline_timer_;
  std::shared_ptr<GrpcStream> self_;
  StreamWire wire_;
};

// A streaming request.
class StreamCall final : public GrpcStream, public rpc::Stream {
 public:
  StreamCall() : GrpcStream(false) {}

  std::string_view method() const override { return head_->path(); }
  bool is_grpc() const override { return true; }
  std::optional<std::string_view> metadata(std::string_view name) const override {
    return head_->Find(name);
  }
  std::string_view peer() const override { return peer_->address; }
  bool is_tls() const override { return peer_->tls; }
  std::string_view certificate_common_name() const override {
    return peer_->certificate_common_name;
  }
  base::MemoryOwner* memory_owner() const override { return peer_->owner.get(); }
  absl::Duration deadline() const override { return deadline_; }
  void SetEvents(Events events) override;
  bool Send(std::string head, const base::Bytes& tail) override;
  bool SendReply(base::Reply message) override;
  bool Push(std::string_view head, const base::Bytes& tail) override;
  bool PushReply(base::Reply message) override;
  size_t unsent_bytes() const override { return queued(); }
  bool writable() const override;
  void Finish(absl::Status status) override;

  void OnHeadDone() override;
  void OnData(std::string_view piece) override;
  void OnEndOfInput() override;
  void OnQueueShrunk() override;
  void DropInput() override;
  void Take(size_t count, OutputBuffer* out) override;

 private:
  bool OnMessage(std::string_view message) override;
  void TellHandler() override;
  void OnClosing() override;
  // Whether a message of so many bytes is to be sent.
  bool BeginSend(size_t size);
  // A `head` that must be queued is moved if it is a string, and copied if it is a view.
  template <typename Text>
  bool SendPieces(Text& head, const base::Bytes& tail);
  bool Enqueue(base::Reply message);
  // True while the handler may be given input.
  bool Accepting() const { return !closed() && !finish_set_ && !send_blocked_; }
  void DrainWaitingInput();
  // Gives the handler the messages of `input` that it may have, and keeps the rest.
  void ReadOrKeep(std::string_view input);

  Events events_;
  bool told_ = false;
  bool half_close_told_ = false;
  bool send_blocked_ = false;   // Send said false, on_writable is owed
  std::string waiting_input_;   // arrived while send_blocked_; its window is not given back yet
};

}  // namespace etcdd::net
