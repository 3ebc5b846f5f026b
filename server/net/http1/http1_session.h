#pragma once

// The server side of one HTTP/1.1 connection: http1_head.h parses the headers, answers are written
// in the order of the requests, one request is handled at a time. A handler gets a request when all
// of it has arrived or, if the body policy says so, at its header. Limits: header and body size,
// and the time a request may take to arrive (slow-loris).
//
// Confined to the connection's loop.

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/time/time.h"
#include "server/net/http1/http1.h"
#include "server/net/http1/http1_body_reader.h"
#include "server/net/http1/http1_head.h"
#include "server/net/limits.h"
#include "server/net/output_buffer.h"
#include "server/net/protocol_session.h"
#include "server/net/timer_queue.h"

namespace etcdd::net {

// Pointers must outlive the sessions.
struct Http1Options {
  Http1Handler* handler = nullptr;
  // Largest request body, bytes. Where `body_policy` is set that decides instead.
  size_t body_bytes_max = 2 << 20;
  Http1BodyPolicy* body_policy = nullptr;
  // Time for the header of a request to arrive once it has begun, and between two pieces of its
  // body.
  absl::Duration request_wait_max = kHttp1RequestWaitMax;
};

// Queued bytes of an answer above which its handler waits. Thousands of connections may each have a
// queue.
inline size_t Http1QueueBytesHigh(const base::ClientMemory& memory) {
  return memory.HasTooMuchUnread() ? 0 : kHttp1QueueBytesHigh;
}

class Http1Session final : public ProtocolSession, private TurnHook {
 public:
  // All must outlive the session.
  Http1Session(const Http1Options* options, SessionHost* host);
  ~Http1Session() override;

  void Receive(std::string_view bytes) override;
  void Produce(OutputBuffer* out) override;
  void SetOutputBlocked(bool blocked) override;
  bool wants_input() const override;
  InputThrottle::Requests requests() const override {
    if (exchange_ != nullptr && !in_pieces_) return InputThrottle::Requests::kComplete;
    return arriving_.bytes() == 0 ? InputThrottle::Requests::kFew
                                  : InputThrottle::Requests::kArriving;
  }
  bool OnEndOfInput() override;
  bool finished() const override;
  bool failed() const override { return failed_; }
  void OnConnectionLost() override;
  void SayWhyClosed(const absl::Status& why) override;
  void Drain() override;

 private:
  class Exchange;

  void OnTurn() override;
  void CountMemory();
  // The memory of the request's header, as far as it has come.
  size_t HeadBytes() const;
  // False: there is no memory for it, and the request is refused.
  bool KeepHead();
  void NextRequest();
  void ScheduleTimeout();
  void OnTimeout();
  // The client has taken nothing for long: it is let go if others need the memory.
  void OnStalled();
  bool MayParse() const;
  // Parses what has arrived; dispatches when a request is complete and none is running.
  void Advance();
  // After the end of input: closes when no request is left, or when the running one must not wait.
  void CloseIfDone();
  // These two return false when they need more input.
  bool ParseHeader();
  bool ParseBody();
  // What is no HTTP, or cannot be held: the connection ends.
  void OnMalformed(int status, std::string_view text);
  // The header is complete; false when the request was refused.
  bool OnHeader();
  // The rest of the connection belongs to a WebSocket.
  void Upgrade(const Http1BodyRule& rule);
  void DeliverBody();
  // What has arrived of a body that its handler does not want.
  void SkipBody();
  void SendContinue();
  Http1Request Head() const;
  void AppendText(std::string text);
  void Dispatch();
  // The client of a request handled right now gets no more answer than what was sent.
  void AbandonExchange();
  void SendError(int status, std::string_view text);
  void SendHead(const Http1Response& head, bool chunked);
  void OnAnswered();

  const Http1Options* const options_;
  SessionHost* const host_;
  std::optional<Http1HeadParser> parser_;
  std::string body_;  // as far as it is read and not handed over
  Http1BodyReader body_reader_;
  size_t body_bytes_max_ = 0;
  std::string input_;   // received, not parsed yet
  OutputBuffer output_;  // to be produced
  std::shared_ptr<Exchange> exchange_;  // the request being handled; handlers hold it too
  std::shared_ptr<ProtocolSession> successor_;  // after an upgrade, everything is its business
  bool advancing_ = false;
  bool reads_head_ = false;  // input_ is a line of a header, and has not ended
  bool keep_alive_ = true;   // of the request being handled
  bool head_only_ = false;   // it was a HEAD request
  bool http_1_0_ = false;    // its client knows no chunks
  bool in_pieces_ = false;   // its body is, and has not ended
  bool body_held_ = false;
  absl::Duration wait_max_;    // for more of the request that is arriving
  bool expects_continue_ = false;
  bool write_refused_ = false;  // Write said false
  bool closing_ = false;
  bool failed_ = false;
  Timer request_timer_;
  Timer stall_timer_;
  bool input_ended_ = false;
  absl::Duration dispatched_at_;
  Timer half_close_timer_{[this] { Advance(); }};
  Timer backlog_timer_{[this] { OnTurn(); }};  // pipelined requests wait for their next time slice
  base::MemoryAccount head_bytes_;
  base::MemoryAccount arriving_;
  base::MemoryAccount unanswered_;
  base::MemoryAccount unread_;
};

}  // namespace etcdd::net
