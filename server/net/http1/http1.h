#pragma once

// HTTP requests as the front door hands them over: /health, /metrics, /version and the JSON gateway
// live behind this interface and see no socket. The form is that of HTTP/1.1; requests over HTTP/2
// and WebSockets are brought into it.
//
// Confined to the connection's loop.

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/time/time.h"
#include "server/base/memory_account.h"
#include "server/net/output_buffer.h"

namespace etcdd::net {

using Http1Headers = std::vector<std::pair<std::string, std::string>>;

// First value of the field (any case), empty if none.
std::string_view FindHeader(const Http1Headers& headers, std::string_view name);

struct Http1Request {
  std::string method;  // "GET"
  std::string target;  // path and query as sent
  Http1Headers headers;  // names as sent; compare without case
  std::string body;      // whole, chunks joined
  std::string remote;    // address of the client
  std::string certificate_common_name;  // of its verified certificate; empty without one
  bool tls = false;                     // it came over TLS
  std::shared_ptr<base::MemoryOwner> owner = nullptr;  // its connection

  std::string_view header(std::string_view name) const { return FindHeader(headers, name); }
  // The target without its query. Escapes are not decoded.
  std::string_view path() const { return std::string_view(target).substr(0, target.find('?')); }
};

// Whether it is the target of a request, by the rules of Go's net/url: a path or a URL, without
// control characters, whose path has no broken escapes; "*" as well.
bool IsRequestTarget(std::string_view target);
// Whether it may be the value of a Host field.
bool IsHostField(std::string_view host);
// The value of an answer's Date field.
std::string HttpDate(absl::Time now);

struct Http1Response {
  int status = 200;
  std::string content_type;  // left out when empty
  Http1Headers headers;      // further fields
  std::string body;          // Content-Length is added
  // For StartStream: the chunks are one text that the handler holds ready. A stopping server waits
  // for its end, and a WebSocket sends it as one message.
  bool finite = false;
  // For StartStream: the stream has an end, like a snapshot. A half-close does not cancel it.
  bool ends_by_itself = false;
};

// How the body of a request reaches its handler; decided when the header has arrived.
struct Http1BodyRule {
  // Longer ones are answered with 413, bytes.
  size_t bytes_max = 2 << 20;
  // The handler gets the request before its body and takes that in pieces (ReadBody).
  bool in_pieces = false;
  // Of a body in pieces: how long the client may send nothing; unset: as long as the session lets
  // any request take.
  std::optional<absl::Duration> pause_max;
  // An upgrade to WebSocket is taken: its messages are the body of a POST, and the lines of the
  // answer are messages.
  bool websocket = false;
};

// Decides for the header of a request (its body is still empty).
using Http1BodyPolicy = absl::AnyInvocable<Http1BodyRule(const Http1Request& head)>;

// One request and the way to answer it: either Respond once, or StartStream, any number of Write
// and then End. Answers after the client has gone are dropped.
class Http1Exchange {
 public:
  virtual ~Http1Exchange() = default;
  virtual const Http1Request& request() const = 0;
  virtual void Respond(Http1Response response) = 0;
  // Instead of an answer. Some clients try another server only after their connection has failed.
  virtual void Disconnect() {
    Http1Response unavailable;
    unavailable.status = 503;
    Respond(std::move(unavailable));
  }
  // The answer comes when another client acts, as for a lock. A half-close cancels such a request.
  virtual void SetWaitsForOthers() {}
  // Sends status and header of an answer whose body follows in chunks (`body` is ignored).
  virtual void StartStream(Http1Response head) = 0;
  // Sends one chunk. False when more than the limit is queued: wait for OnWritable's callback.
  virtual bool Write(std::string chunk) = 0;
  // The same for a chunk of many pieces, which are not joined: takes all bytes of `*chunk`, which
  // is empty afterwards and may be filled again.
  virtual bool WriteChunk(OutputBuffer* chunk) {
    std::string joined = chunk->ToString();
    chunk->Clear();
    return Write(std::move(joined));
  }
  // The bytes of written chunks that the client's socket has not taken yet.
  virtual size_t unsent_bytes() const { return 0; }
  virtual void End() = 0;
  // Runs `callback` each time the queue has drained after Write had said false.
  virtual void OnWritable(absl::AnyInvocable<void()> callback) = 0;
  // Runs `callback` once if the client goes away before the answer is complete.
  virtual void OnCancel(absl::AnyInvocable<void()> callback) = 0;

  // For a body in pieces: gives them to `sink` in order as they arrive; an empty one is the end.
  // Not called from within ReadBody. A request that is answered before the end of its body takes
  // its connection with it.
  using BodySink = absl::AnyInvocable<void(std::string piece)>;
  virtual void ReadBody(BodySink sink) { (void)sink; }
  // While held no further piece is delivered (but the end is), and the client is soon not read any
  // more.
  virtual void HoldBody(bool hold) { (void)hold; }
};

// Handles one request now or later. Requests of one connection come one at a time.
using Http1Handler = absl::AnyInvocable<void(std::shared_ptr<Http1Exchange>)>;

}  // namespace etcdd::net
