#pragma once

// How a unary request becomes a message, and the server's answer gets to its caller.
//
// Confined to the server strand.

#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "proto/parse.h"
#include "server/member/etcd_server.h"
#include "server/rpc/call.h"

namespace etcdd::rpc {

// False when `body` is no such message.
template <typename Request>
bool Parse(std::string_view body, Request* request) {
  return proto::Parse(body, request);
}

// Answers the call with whatever the server says.
inline auto FinishWith(std::shared_ptr<Call> call) {
  return [call = std::move(call)](absl::Status status, base::Reply reply) {
    call->Finish(std::move(status), std::move(reply));
  };
}

// The same for a write: `propose` takes the callback and returns the proposal's id. While there is
// no leader, a client that gives up takes its write with it (SRV-023). `long_answer`: reading the
// answer may take long, and is not done for a client that has gone.
template <typename Propose>
void AnswerWrite(server::EtcdServer* server, std::shared_ptr<Call> call, Propose propose,
                 bool long_answer = false) {
  Call* const waiting = call.get();  // the callback keeps it
  const server::ProposalId id = propose(FinishWith(std::move(call)));
  if (id != 0 && (long_answer || !server->has_leader())) {
    waiting->OnCancel([server, id] { server->Withdraw(id); });
  }
}

}  // namespace etcdd::rpc
