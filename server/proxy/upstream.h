#pragma once

// The cluster behind the proxy: a connection to each endpoint, kept and made again, and requests
// that go to them in turn.
//
// One rule holds for all requests, unary or streams. A request that no member has seen goes to the
// next member. If none takes it, it waits until its owner gives it up, or until too much waits.
// A request that a member may have carried out is sent again only if it is `repeatable`, and never
// after a part of its answer has arrived.
//
// A member that is cut off or stalled is asked to refuse a request at once. Only after all
// connected members have had the request may one hold it, and answer as it would without a proxy.
// After an error that describes one member, each other member is asked once more.
//
// etcd's Go client may have other proxies. So its requests do not wait for long: it is sent away as
// by a member that cannot serve (ADR 0038), and comes back if it has no other endpoint.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/net/dialer.h"
#include "server/net/http2/grpc_link.h"
#include "server/net/timer_queue.h"
#include "server/rpc/retry_pacer.h"

namespace etcdd::proxy {

using net::AnswerHandler;
using net::GrpcLink;
using net::RequestEnd;
using net::RequestStart;

inline constexpr absl::Duration kConnectWaitMax = absl::Seconds(5);
// Between two tries of an endpoint that cannot be reached: doubled from the first to the last.
inline constexpr absl::Duration kReconnectDelayMin = absl::Milliseconds(100);
inline constexpr absl::Duration kReconnectDelayMax = absl::Seconds(1);
// Before a request goes to a member that has had it already: doubled from the first to the last.
inline constexpr absl::Duration kResendDelayMin = absl::Milliseconds(25);
inline constexpr absl::Duration kResendDelayMax = absl::Milliseconds(500);
// The least time between pings to a member that has refused them. By default it allows 5 s.
inline constexpr absl::Duration kRefusedPingAfter = absl::Seconds(10);
// How long one try of the Go client waits for a member. A stream has time to return to one that has
// refused it, and then takes no connection for a second.
inline constexpr absl::Duration kGoCallWaitMax = absl::Seconds(7);
inline constexpr absl::Duration kGoStreamWaitMax = absl::Seconds(2);
// Limit for all requests that wait for a member. Each counts with its metadata and messages, plus
// kWaitingRequestBytes for the state of its call.
inline constexpr size_t kWaitingBytesMax = 64 << 20;
inline constexpr size_t kWaitingRequestBytes = 4 << 10;
// Between two warnings that all connected members refuse requests.
inline constexpr absl::Duration kRefusalWarningInterval = absl::Seconds(30);

// Whether the owner of a stream that has ended so should continue its work in a new one.
// `answered`: a message has arrived. Otherwise, the upstream has asked the other members already.
bool MayResume(const absl::Status& status, bool answered);

class Upstream {
  class Member;

 public:
  struct Options {
    std::vector<net::DialTarget> endpoints;  // not empty
    GrpcLink::Options link;                  // of all connections; authority and TLS are theirs
    size_t waiting_bytes_max = kWaitingBytesMax;
  };

  // `dialer` must outlive it. Begins to connect.
  Upstream(net::Dialer* dialer, Options options);
  ~Upstream();
  Upstream(const Upstream&) = delete;
  Upstream& operator=(const Upstream&) = delete;

  // One request through all its tries. Destroying it gives up the answer; it must not outlive the
  // upstream.
  class Request final : private AnswerHandler {
   public:
    ~Request();
    void Send(std::string message);
    void CloseSend();
    // See GrpcLink::Hold.
    void Hold(bool hold);
    // Calls `tell` once, as soon as `delay` has passed and the request waits for a member. Replaces
    // an earlier call. `tell` runs later, and may destroy the request.
    void IfWaitingAfter(absl::Duration delay, absl::AnyInvocable<void()> tell);
    // Whether its member was allowed to hold it. Such a stream stays there in a later outage, too.
    bool may_be_held() const { return may_be_held_; }
    // The number of the member that has it, if one does.
    std::optional<uint64_t> member() const {
      return state_ == State::kSent ? std::optional(tried_.back()) : std::nullopt;
    }

   private:
    friend class Upstream;
    enum class State {
      kOutside,   // neither at a member nor in the queue: new, between two tries, or over
      kWaiting,   // in the upstream's queue
      kSent,      // at a member
      kRejected,  // the queue was full; the timer tells the handler
    };

    Request(Upstream* upstream, RequestStart start, bool repeatable, AnswerHandler* handler);
    // Sends it to a member if one may have it at this moment, and queues it otherwise.
    void SendOrWait();
    void SendTo(const Member& member);
    void LeaveQueue();
    void RejectIfQueueIsFull();
    void DropMessages();
    // If not, `end` has the status for the handler.
    bool MaySendAgain(RequestEnd* end);
    bool HasUntriedMember() const;
    void OnTimer();
    void ScheduleTell();
    void OnTellTimer();
    void OnMessage(std::string_view message) override;
    void OnEnd(RequestEnd end) override;

    Upstream* const upstream_;
    const RequestStart start_;
    const bool repeatable_;
    AnswerHandler* const handler_;
    State state_ = State::kOutside;
    std::list<Request*>::iterator place_;  // while kWaiting
    GrpcLink* link_ = nullptr;             // while kSent
    int32_t id_ = 0;                       // likewise
    // All messages so far, until the answer begins or they are too many to wait.
    std::vector<std::string> messages_;
    bool has_all_messages_ = true;
    size_t bytes_ = kWaitingRequestBytes;  // what it counts in the queue
    bool send_closed_ = false;
    bool held_ = false;
    std::vector<uint64_t> tried_;  // numbers of the members that have had it, the latest last
    std::set<uint64_t> learners_;  // those whose latest answer was that they are learners
    // The latest error that describes one member. It is the answer unless another member serves.
    absl::Status member_error_;
    bool may_be_held_ = false;
    size_t losses_ = 0;  // members that went away while they had it
    absl::Duration resend_delay_ = kResendDelayMin;
    net::Timer timer_;  // while it runs, only a member that has not had the request gets it
    absl::AnyInvocable<void()> tell_;  // see IfWaitingAfter
    absl::Duration tell_at_;
    net::Timer tell_timer_;
  };

  // `repeatable`: it does no harm if several members carry the request out. `handler` must live
  // until its OnEnd or the end of the request; it is not called from within Start or Send, and may
  // destroy the request. A request that finds the queue full ends with base::RetryElsewhere.
  // The caller destroys the request at its deadline. The members whose numbers are in `tried` count
  // as having had it, so the others get it first.
  std::unique_ptr<Request> Start(RequestStart start, bool repeatable, AnswerHandler* handler,
                                 std::vector<uint64_t> tried = {});

  // A unary request keeps itself alive. This tells it that nobody waits for the answer any more.
  using Cancel = absl::AnyInvocable<void()>;
  using Answer = absl::AnyInvocable<void(absl::Status status, std::string reply)>;
  // Like Start, but it ends by itself at its deadline, or by sending the Go client away. `answer`
  // is not called from within Ask.
  Cancel Ask(RequestStart start, std::string message, bool repeatable, Answer answer);

  // The cluster's endpoints have changed. Requests at former ones go on to their end. Requires: not
  // empty.
  void SetEndpoints(std::vector<net::DialTarget> endpoints);

  net::EventLoop& loop() const { return dialer_->loop(); }
  size_t endpoints() const { return members_.size(); }
  // Of what is connected now; empty when nothing is.
  std::vector<const net::DialTarget*> connected() const;
  // OK while a connection is open or being made. Otherwise, why the last one has failed.
  absl::Status reachability() const;
  // The number of requests that wait for a member.
  size_t waiting() const { return waiting_.size(); }

 private:
  class Unary;

  // The next connected member in turn whose number is not in `tried`; null if there is none.
  const Member* NextUntried(const std::vector<uint64_t>& tried);
  // The connected member that comes first in `tried`; null if there is none.
  const Member* FirstConnected(const std::vector<uint64_t>& tried) const;
  void OnReady();
  void WarnOfRefusals(const absl::Status& last);

  net::Dialer* const dialer_;
  const Options options_;
  uint64_t last_member_number_ = 0;
  std::vector<std::unique_ptr<Member>> members_;
  std::vector<std::unique_ptr<Member>> former_;  // with requests
  size_t turn_ = 0;
  std::list<Request*> waiting_;
  size_t waiting_bytes_ = 0;
  rpc::RetryPacer pacer_{kGoCallWaitMax};
  bool reported_full_ = false;  // since a connection was last made
  absl::Duration warned_of_refusals_at_ = -absl::InfiniteDuration();
  absl::Status last_error_ = absl::UnavailableError("no endpoint is connected");
};

}  // namespace etcdd::proxy
