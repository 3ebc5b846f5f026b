#pragma once

// Method path -> handler, what every request is checked for before its handler sees it (SRV-040,
// SRV-043), and the one place that hears of its end.
//
// Confined to the loop; methods are registered before the first request.

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "server/base/lifetime.h"
#include "server/rpc/authorized_stream.h"
#include "server/rpc/authorizer.h"
#include "server/rpc/call.h"
#include "server/rpc/client_versions.h"
#include "server/rpc/request.h"
#include "server/rpc/request_stats.h"

namespace etcdd::rpc {

using UnaryHandler = std::function<void(std::shared_ptr<Call>)>;
using StreamHandler = std::function<void(std::shared_ptr<Stream>)>;

class ServiceDispatcher final : public Dispatcher, private CallObserver {
 public:
  // Knows all methods of the API from the start, and ends the process if one of them has no row in
  // methods.h. `server` must outlive the dispatcher.
  explicit ServiceDispatcher(server::LocalMember* server);

  // Requires: the API has this method, of this kind.
  void Serve(std::string_view method, std::function<void(Request)> handler);
  // The same for a handler of RequestTo<Parts>.
  template <typename Parts, typename Handler>
  void Serve(std::string_view method, const Parts& parts, Handler handler) {
    Serve(method, [parts, handler](Request request) { handler({std::move(request), &parts}); });
  }
  // The same for one that takes the parsed message too. It does not see a malformed request.
  template <typename Parts, typename To, typename Message>
  void Serve(std::string_view method, const Parts& parts, void (*handler)(To, Message&)) {
    Serve(method, [parts, handler](Request request) {
      std::remove_const_t<Message> message;
      if (request.Parse(&message)) handler({std::move(request), &parts}, message);
    });
  }
  void ServeStream(std::string_view method, AuthorizedStream::Handler handler);
  // The same for a handler that does not use the server. Requires: anyone may call the method.
  void Handle(std::string_view method, UnaryHandler handler);
  void Handle(std::string_view method, StreamHandler handler);

  // Unary requests that take longer than `slow` are logged from now on (request_stats.h); with
  // `histograms` the time of every request goes into grpc_server_handling_seconds. `clock` is the
  // one of loop and server, and outlives the dispatcher. To be called once, before the first
  // request.
  void TimeCalls(const base::RecentClock* clock, absl::Duration slow, bool histograms);
  // Until it says that the member is ready, only Status, the member list and the methods of Handle
  // are served.
  QuorumWait& quorum_wait() { return authorizer_.quorum_wait(); }
  Authorizer& authorizer() { return authorizer_; }
  // `begin` gives each call its trace, or null.
  using BeginTrace = std::function<std::shared_ptr<CallTrace>(const CallContext&)>;
  void Trace(BeginTrace begin) { begin_trace_ = std::move(begin); }

  // All that were dispatched so far.
  uint64_t calls() const;

  MethodKind Classify(std::string_view method) const override;
  Connections connections() const override { return authorizer_.quorum_wait().connections(); }
  void Dispatch(std::shared_ptr<Call> call) override;
  void Dispatch(std::shared_ptr<Stream> stream) override;

 private:
  // Its requests point into it.
  struct Entry {
    Route route;
    base::Metrics::Labels labels;
    base::Counter* started = nullptr;
    MethodCounters counters;
    UnaryHandler unary;  // null: the route's handler
    StreamHandler stream;
  };
  struct Hash {
    using is_transparent = void;
    size_t operator()(std::string_view text) const { return std::hash<std::string_view>()(text); }
  };

  Entry& EntryOf(std::string_view method, bool is_stream);
  // Counts the request, and checks what needs no caller.
  absl::Status Begin(const Entry& entry, CallContext& context);
  absl::Status LearnerRefusal(const CallContext& context) const;
  void OnEnd(CallContext& call, int64_t took_ns, const base::Reply& reply) override;
  // Ends streams that the member can no longer serve: those that asked for a leader when there has
  // been none for a while (SRV-041), and those of a standby that has turned out to be corrupt.
  void ScheduleStreamCheck();
  void CheckStreams();

  server::LocalMember* const server_;
  Authorizer authorizer_;
  std::vector<std::weak_ptr<Stream>> leader_required_;
  std::vector<std::weak_ptr<Stream>> served_as_standby_;
  bool checking_streams_ = false;
  int checks_without_leader_ = 0;  // in a row
  ClientVersions client_versions_;
  int64_t slow_ns_ = INT64_MAX;
  std::optional<RequestStats> slow_log_;
  BeginTrace begin_trace_;  // null: tracing is off
  std::unordered_map<std::string, Entry, Hash, std::equal_to<>> entries_;
  std::unordered_set<std::string, Hash, std::equal_to<>> services_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::rpc
