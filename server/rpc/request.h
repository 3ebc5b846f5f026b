#pragma once

// A unary call as its handler sees it. The handler has no other way to the parts of its service or
// to the client, so it cannot forget the caller:
//
//   void Range(RequestTo<KvParts> request) {
//     ... parse and check request.body(); request.Finish(error) ...
//     const KvParts* kv = request.Admit(Effect::kRead);
//     if (kv == nullptr) return;
//     kv->reads->Range(range, std::move(request).Answer());
//   }
//
// The caller is judged by the method's row (methods.h), in the state in which the request takes
// effect:
//
//   kLocalRead  when admitted, and again when the reply leaves
//   kRead       the same, and a member that may lag catches up before it refuses
//   kWrite      by apply, at the request's entry
//   kChange     after the member has caught up; apply cannot judge these, since etcd's does not
//
// Where the verdict needs a wait, or a change of users or roles has overtaken it, the handler runs
// again from its start. So it does nothing before Admit that must not happen twice.
//
// Confined to the loop. Copies are the same request.

#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "proto/parse_request.h"
#include "server/member/proposals.h"
#include "server/rpc/authorizer.h"
#include "server/rpc/call.h"
#include "server/rpc/methods.h"

namespace etcdd::rpc {

class Request;

// How the requests of one method are served. Outlives them.
struct Route {
  const Method* method = nullptr;
  Authorizer* authorizer = nullptr;
  bool is_stream = false;
  std::function<void(Request)> handler;  // of a unary method
};

class Request {
 public:
  // Requires: the call's admission has its route.
  explicit Request(std::shared_ptr<Call> call) : call_(std::move(call)) {}

  // The serialized message; valid until Finish.
  std::string_view body() const { return call_->request(); }
  // False: it is no such message, and the request has been answered.
  template <typename Message>
  bool Parse(Message* message) const {
    if (proto::ParseRequest(body(), message)) return true;
    Finish(MalformedRequest());
    return false;
  }
  const server::EtcdServerOptions& options() const { return authorizer().server()->options(); }
  bool is_on_refusing_learner() const { return authorizer().server()->refuses_as_learner(); }
  // Only a kLocalRead is admitted then.
  bool lacks_leader() const { return serving().obstacle() == server::Obstacle::kNoLeader; }
  bool follows_cluster() const { return serving().follows_cluster(); }
  // Runs the handler once the member has what is needed, or refuses the request.
  void RunAgainWith(QuorumWait::Need need) const;

  // As of the last Admit; for the request's entries.
  const auth::AuthInfo& who() const { return call_->admission().who; }
  base::MemoryOwner* memory_owner() const { return call_->memory_owner(); }
  std::string_view token() const { return TokenOf(*call_); }

  // Requires: the request was admitted, or `status` is an error.
  void Finish(absl::Status status, base::Reply reply = {}) const;
  // The same with a response that lacks its header. `revision`: the store's, unless it is given.
  void FinishWithHeader(absl::Status status, const google::protobuf::MessageLite& rest,
                        std::optional<int64_t> revision = std::nullopt) const;
  // Finishes the request with whatever the server says.
  server::Done Answer() && {
    return [request = std::move(*this)](absl::Status status, base::Reply reply) {
      request.Finish(std::move(status), std::move(reply));
    };
  }
  // The same for a write: `propose` takes the callback and returns the proposal's id. While there
  // is no leader, a client that gives up takes its write with it (SRV-023). `long_answer`: reading
  // the answer may take long, and is not done for a client that has gone.
  template <typename Propose>
  void AnswerWrite(const Propose& propose, bool long_answer = false) && {
    server::LocalMember* const server = authorizer().server();
    Call* const waiting = call_.get();  // the callback keeps it
    const server::ProposalId id = propose(std::move(*this).Answer());
    if (id == 0) return;
    if (long_answer || !server->has_leader()) {
      waiting->OnCancel([server, id] { server->proposals().Withdraw(id); });
    } else {
      waiting->OnCancel([server, id] { server->proposals().DoNotRepeat(id); });
    }
  }

  // Top charges the request to the keys that this lease has now.
  void ChargeKeysOf(int64_t lease) const;

  bool cancelled() const { return call_->cancelled(); }
  // The same as a function, which is valid until the request is answered.
  auto CancelTest() const {
    return [call = call_.get()] { return call->cancelled(); };
  }
  void OnCancel(absl::AnyInvocable<void()> callback) const { call_->OnCancel(std::move(callback)); }
  // The answer comes when other clients do something, so the caller is judged after each change of
  // users or roles. `stop` runs if the client goes away or is refused; the work must not answer
  // after that.
  void WaitForOthers(absl::AnyInvocable<void()> stop) const;

 protected:
  [[nodiscard]] bool Admit(Effect effect) const;

 private:
  class Wait;

  const Route& route() const { return *call_->admission().route; }
  Authorizer& authorizer() const { return *route().authorizer; }
  const server::Serving& serving() const { return authorizer().server()->serving(); }
  void RunAgain() const;
  // Whether a linearizable read has failed because this member has stopped applying entries.
  bool WasInterrupted(const absl::Status& read) const;
  void CatchUpAndRunAgain(Effect effect) const;
  // False: the request runs again. Else `*status` is its answer.
  bool Review(absl::Status* status) const;

  std::shared_ptr<Call> call_;
};

// A request to the service that works with `Parts`.
template <typename Parts>
class RequestTo : public Request {
 public:
  RequestTo(Request request, const Parts* parts) : Request(std::move(request)), parts_(parts) {}

  // Null: the request has been refused, or will run again. May be called again after a wait.
  [[nodiscard]] const Parts* Admit(Effect effect) const {
    return Request::Admit(effect) ? parts_ : nullptr;
  }

 private:
  const Parts* parts_;  // in the route
};

}  // namespace etcdd::rpc
