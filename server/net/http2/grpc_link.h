#pragma once

// The client side of gRPC: one HTTP/2 connection to one member, with any number of requests on it.
// The protocol is libnghttp2's; this adds messages, statuses, and the loop. It is for programs that
// pay for each request, the proxy and the load generator; others use server/client (ADR 0018).
//
// Confined to the loop.

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/net/byte_stream.h"
#include "server/net/event_loop.h"
#include "server/net/output_buffer.h"
#include "server/net/receive_buffer.h"
#include "server/net/timer_queue.h"

struct nghttp2_session;

namespace etcdd::net {

// Request bytes of one connection beyond which they wait in their requests.
inline constexpr size_t kUnsentBytesMax = 512 << 10;

// How a request begins.
struct RequestStart {
  std::string method;                                         // "/etcdserverpb.KV/Range"
  std::vector<std::pair<std::string, std::string>> metadata;  // lower-case names
  absl::Duration deadline = absl::InfiniteDuration();         // on the loop's clock
};

// How it ended.
struct RequestEnd {
  absl::Status status;
  // The member has not looked at the request: it can be sent again, whatever it asks for.
  bool untouched = false;
  // The connection was lost before the end: nobody knows what the member did.
  bool lost = false;
};

// Gets the answer to one request.
class AnswerHandler {
 public:
  // A message, valid during the call.
  virtual void OnMessage(std::string_view message) = 0;
  // The last call.
  virtual void OnEnd(RequestEnd end) = 0;

 protected:
  ~AnswerHandler() = default;
};

class GrpcLink final : private IoHandler {
 public:
  class Owner {
   public:
    // The member has answered: the link can be used.
    virtual void OnLinkReady(GrpcLink* link) = 0;
    // It takes no more requests. Those under way go on, unless `over`: then they have ended, and
    // the owner destroys the link, but not within this call. `why` is OK when nothing is wrong with
    // the member: the link has used up its stream ids.
    virtual void OnLinkClosing(GrpcLink* link, const absl::Status& why, bool over) = 0;

   protected:
    ~Owner() = default;
  };

  struct Options {
    std::string authority;  // "host:port"
    bool tls = false;
    size_t message_bytes_max = INT32_MAX;  // of a reply
    // From the first byte to the member's first frame, a TLS handshake included.
    absl::Duration greeting_wait_max = absl::Seconds(10);
    // Pings a member that has been silent for `ping_after` (infinite: never). The member must
    // answer within `ping_wait_max`.
    absl::Duration ping_after = absl::InfiniteDuration();
    absl::Duration ping_wait_max = absl::Seconds(20);
    bool ping_without_requests = false;
    // Reply bytes that a member may send of one request, and of all, before any was taken.
    int32_t reply_window_bytes = 1 << 20;
    int32_t replies_window_bytes = 64 << 20;  // at least 65535
    std::string user_agent = {};              // empty: none
    // Output leaves after each read, not only at the end of the turn. Where replies lead to new
    // requests, the member then works while other links are read.
    bool write_after_read = false;
  };

  // `loop`, `buffer` (scratch of the loop) and `owner` must outlive the link.
  GrpcLink(EventLoop* loop, const ReceiveBuffer* buffer, Owner* owner,
           std::unique_ptr<ByteStream> stream, Options options);
  ~GrpcLink();
  GrpcLink(const GrpcLink&) = delete;
  GrpcLink& operator=(const GrpcLink&) = delete;

  // Takes no more requests; the connection ends after the last one.
  void CloseWhenIdle();
  // True between OnLinkReady and OnLinkClosing.
  bool ready() const { return ready_ && !closing_; }
  // Whether the server has ended the connection for that.
  bool pinged_too_often() const { return pinged_too_often_; }

  // Begins a request and returns its id. `handler` must live until OnEnd or Cancel; it is not
  // called from within Open, but the owner's OnLinkClosing may be. Requires: ready().
  // Requests above the member's limit of streams wait for their turn.
  int32_t Open(const RequestStart& start, AnswerHandler* handler);
  // Both do nothing for a request that has ended. A request's last message may end in a `tail`,
  // which is not copied and must stay until the request ends.
  void Send(int32_t id, std::string_view message, std::string_view tail = {});
  void CloseSend(int32_t id);
  // Ends a request without a further call of its handler.
  void Cancel(int32_t id);
  // While held, the member sends about reply_window_bytes more of this answer; they are delivered.
  void Hold(int32_t id, bool hold);

 private:
  struct Request;
  struct Callbacks;
  struct Hook final : TurnHook {
    Hook(GrpcLink* l, void (GrpcLink::*m)()) : link(l), method(m) {}
    void OnTurn() override { (link->*method)(); }
    GrpcLink* const link;
    void (GrpcLink::*const method)();
  };

  void OnReady(uint32_t events) override;
  void ReadInput();
  void Flush();
  void WantFlush() { loop_->AtEndOfTurn(&flush_hook_); }
  void WatchSilence(absl::Duration wait);
  void OnSilence();
  Request* Find(int32_t id);
  void TakeData(Request* request, std::string_view bytes);
  void GiveBack(Request* request);
  void EndRequest(Request* request, RequestEnd end);
  void OnAnswerEnded(int32_t id);
  void OnStreamClosed(int32_t id, uint32_t error_code);
  void NoteReady();
  void BeginClosing(const absl::Status& why);
  void Fail(const absl::Status& why);

  EventLoop* const loop_;
  const ReceiveBuffer* const buffer_;
  Owner* const owner_;
  const Options options_;
  const std::unique_ptr<ByteStream> stream_;
  nghttp2_session* session_ = nullptr;
  absl::flat_hash_map<int32_t, std::unique_ptr<Request>> requests_;
  Request* last_found_ = nullptr;  // most look-ups are for the same request as the one before
  OutputBuffer output_;
  bool ready_ = false;
  bool closing_ = false;  // no new requests
  bool over_ = false;
  bool pinged_ = false;
  bool pinged_too_often_ = false;
  bool hung_up_ = false;  // no further event will tell of the end of the input
  Hook read_hook_;
  Hook flush_hook_;
  Timer silence_timer_;
};

}  // namespace etcdd::net
