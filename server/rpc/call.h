#pragma once

// What a request is to us, free of any transport (architecture.md D2). The same handlers run behind
// the HTTP/2 front door, the JSON gateway and the simulator.
//
// A front end makes one Call (or Stream) per request and hands it to the Dispatcher. The handler
// may answer at once or later; it must answer exactly once.
//
// Confined to the loop.

#include <algorithm>
#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/auth/auth_info.h"
#include "server/base/bytes.h"
#include "server/base/memory_account.h"
#include "server/base/metrics.h"
#include "server/base/recent_clock.h"
#include "server/base/reply.h"
#include "server/rpc/call_trace.h"

namespace etcdd::rpc {

class CallContext;
struct Route;

// A timeout in one of the units of the header "grpc-timeout"; nullopt for any other unit.
inline std::optional<absl::Duration> TimeoutOf(int64_t count, char unit) {
  switch (unit) {
    case 'H': return absl::Hours(count);
    case 'M': return absl::Minutes(count);
    case 'S': return absl::Seconds(count);
    case 'm': return absl::Milliseconds(count);
    case 'u': return absl::Microseconds(count);
    case 'n': return absl::Nanoseconds(count);
    default: return std::nullopt;
  }
}

// Hears of the end of every request that reached the dispatcher, once.
class CallObserver {
 public:
  virtual ~CallObserver() = default;
  // `reply`: of a unary request that was answered.
  virtual void OnEnd(CallContext& call, int64_t took_ns, const base::Reply& reply) = 0;
};

// Where the loop alone counts the requests of one method. Made once; outlives its requests.
struct MethodCounters {
  base::Counter* received = nullptr;
  base::Counter* sent = nullptr;
  base::Counter* received_bytes = nullptr;
  base::Counter* sent_bytes = nullptr;
  std::array<base::Counter*, 17> handled{};  // by status code
  // Requests are timed by the last reading that anybody made. The loop reads the clock when it
  // wakes up, and the server after each apply, so that only work on the loop since then is missing.
  const base::RecentClock* clock = nullptr;  // null: not timed
  base::Histogram* seconds = nullptr;        // null: not wanted
  CallObserver* observer = nullptr;
};

// What a request does, which decides when its caller is judged (request.h).
enum class Effect : uint8_t {
  kNone,       // it has not been admitted
  kLocalRead,  // shows this member's state as it is
  kRead,       // shows the cluster's newest state
  kWrite,      // becomes an entry whose caller apply judges
  kChange,     // changes something else
};

// What the dispatcher knows of a request's caller. Front ends and handlers do not touch it.
struct Admission {
  const Route* route = nullptr;
  std::shared_ptr<CallTrace> trace;     // null: the call is not traced
  std::optional<auth::AuthInfo> login;  // what the token has proved
  auth::AuthInfo who;                   // at the last judgement
  uint64_t auth_changes = 0;            // AuthStore::changes() at that time
  uint64_t applied_index = 0;           // likewise
  Effect effect = Effect::kNone;
  uint8_t repeats = 0;  // after a change of users or roles
  bool has_awaited_token = false;
  bool has_caught_up = false;  // with the cluster, since the request came
  std::optional<std::pair<std::string, std::string>> lease_keys;  // the first and last, for top
  // The auditor's.
  bool has_line = false;  // in the audit log
  uint64_t proposal = 0;  // of its last entry, until that is applied
};

// Facts about the caller, the same for unary calls and streams.
class CallContext {
 public:
  virtual ~CallContext() = default;

  // Given by the dispatcher; the front end then tells of each message and of the end. Only the
  // first CountEnd of a request counts; nothing is counted without counters.
  void set_counters(const MethodCounters* counters) {
    counters_ = counters;
    if (counters->clock != nullptr) started_ns_ = counters->clock->recent_ns();
  }
  void CountReceived(size_t bytes) const {
    if (counters_ == nullptr) return;
    counters_->received->AddAsOnlyWriter();
    counters_->received_bytes->AddAsOnlyWriter(bytes);
  }
  void CountSent(size_t bytes) const {
    if (counters_ == nullptr) return;
    counters_->sent->AddAsOnlyWriter();
    counters_->sent_bytes->AddAsOnlyWriter(bytes);
    if (admission_.trace != nullptr) admission_.trace->OnSent();
  }
  // `reply`: of a unary request that was answered.
  void CountEnd(absl::StatusCode code, const base::Reply& reply = {}) {
    if (counters_ == nullptr) return;
    const MethodCounters& counters = *std::exchange(counters_, nullptr);
    counters.handled[static_cast<size_t>(code)]->AddAsOnlyWriter();
    const int64_t now_ns = counters.clock == nullptr ? 0 : counters.clock->recent_ns();
    const int64_t took_ns = std::max<int64_t>(now_ns - started_ns_, 0);
    if (counters.seconds != nullptr) counters.seconds->Observe(static_cast<double>(took_ns) * 1e-9);
    if (admission_.trace != nullptr) std::exchange(admission_.trace, nullptr)->OnEnd(code, reply);
    counters.observer->OnEnd(*this, took_ns, reply);
  }
  // The end of a request that nobody waits for any more.
  void CountAbandoned(absl::StatusCode code) {
    CountEnd(code == absl::StatusCode::kOk ? absl::StatusCode::kCancelled : code);
  }

  Admission& admission() { return admission_; }
  const Admission& admission() const { return admission_; }

  // Full method path, "/etcdserverpb.KV/Put".
  virtual std::string_view method() const = 0;
  // First value of a request header (lower-case name), or nullopt. Binary ("-bin") values are
  // already base64-decoded.
  virtual std::optional<std::string_view> metadata(std::string_view name) const = 0;
  // False for the JSON gateway.
  virtual bool is_grpc() const { return false; }
  // Remote address as text, "127.0.0.1:41234".
  virtual std::string_view peer() const = 0;
  virtual bool is_tls() const { return false; }
  // Common name of the client's verified TLS certificate; empty without one.
  virtual std::string_view certificate_common_name() const { return {}; }
  // Who holds the memory of this request; valid while it lives. Null: the member itself.
  virtual base::MemoryOwner* memory_owner() const { return nullptr; }
  // Point on Clock::Monotonic() after which the client no longer waits; InfiniteDuration if none.
  virtual absl::Duration deadline() const = 0;

 private:
  const MethodCounters* counters_ = nullptr;
  int64_t started_ns_ = 0;
  Admission admission_;
};

// One unary request.
class Call : public CallContext {
 public:
  // The serialized request message; valid, like all facts about the caller, while the Call lives.
  virtual std::string_view request() const = 0;
  // True once the client has gone or its deadline has passed; the reply will be dropped. Handlers
  // with long work look at it.
  virtual bool cancelled() const = 0;
  // Runs `callback` once if the client goes away or its deadline passes before Finish (not after).
  virtual void OnCancel(absl::AnyInvocable<void()> callback) = 0;
  // The answer comes when other clients do something: a server that stops does not wait for it.
  virtual void SetWaitsForOthers() {}
  // Sends the reply. `reply` is the serialized response message, ignored unless `status` is OK.
  // The Call may be destroyed by its owner afterwards.
  virtual void Finish(absl::Status status, base::Reply reply) = 0;
};

// One streaming request of any kind (server streaming: the handler gets exactly one message and
// then the half-close).
class Stream : public CallContext {
 public:
  // What the handler wants to hear. Callbacks run on the connection's loop, one at a time.
  struct Events {
    // One request message. The view is valid during the callback only. Not called while writable()
    // is false: a client that does not read its replies is not read either.
    absl::AnyInvocable<void(std::string_view message)> on_message;
    // The client sends no more messages.
    absl::AnyInvocable<void()> on_half_close;
    // The bytes queued by Send have shrunk below the low mark after Send had said false.
    absl::AnyInvocable<void()> on_writable;
    // The stream is over (client gone, deadline passed, or Finish done). Last callback.
    absl::AnyInvocable<void()> on_done;
  };
  // Requires: called once, by the handler, before it returns to the dispatcher.
  virtual void SetEvents(Events events) = 0;
  // Queues one message made of `head` followed by `tail`; `tail` is shared, not copied. Returns
  // false when more bytes are queued than the stream's limit: the message is queued all the same,
  // but the handler must send no more until on_writable.
  virtual bool Send(std::string head, const base::Bytes& tail) = 0;
  // The same for what the client has not just asked for, such as an event: it may leave a little
  // later than replies.
  virtual bool Push(std::string_view head, const base::Bytes& tail) {
    return Send(std::string(head), tail);
  }
  bool Send(std::string message) { return Send(std::move(message), base::Bytes()); }
  // The same for a message of any number of pieces.
  virtual bool SendReply(base::Reply message) { return Send(std::string(std::move(message))); }
  virtual bool PushReply(base::Reply message) { return SendReply(std::move(message)); }
  // How many times the length of a message it takes to send one.
  virtual size_t copies() const { return 1; }
  // The bytes of sent messages that the client's socket has not taken yet.
  virtual size_t unsent_bytes() const { return 0; }
  // True when Send would still say true.
  virtual bool writable() const = 0;
  // Ends the stream with this status after everything queued.
  virtual void Finish(absl::Status status) = 0;
};

// Below the two seconds that etcdctl gives a connection.
inline constexpr absl::Duration kConnectionDelay = absl::Seconds(1);

// Where front ends deliver requests. Implemented over the service handlers.
class Dispatcher {
 public:
  virtual ~Dispatcher() = default;
  enum class MethodKind { kUnknownService, kUnknownMethod, kUnary, kStream };
  virtual MethodKind Classify(std::string_view method) const = 0;
  // What a new gRPC connection gets. Unless it is kServe, the answer base::RetryElsewhere brings a
  // GOAWAY. Open streams go on, and new calls use other members until the client connects again.
  enum class Connections { kServe, kDelay, kRefuse };
  virtual Connections connections() const { return Connections::kServe; }
  // The front end keeps the Call alive until Finish; it hands over ownership here, the handler
  // side drops it after Finish. Requires: Classify(call->method()) == kUnary.
  virtual void Dispatch(std::shared_ptr<Call> call) = 0;
  // Requires: Classify(stream->method()) == kStream.
  virtual void Dispatch(std::shared_ptr<Stream> stream) = 0;
};

// What a member answers to a request that is no message of its kind (ERR-011).
inline absl::Status MalformedRequest() {
  return absl::InternalError(
      "grpc: error unmarshalling request: cannot parse invalid wire-format data");
}

}  // namespace etcdd::rpc
