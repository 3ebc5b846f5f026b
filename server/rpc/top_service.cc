#include <string>
#include <utility>

#include "proto/top.pb.h"
#include "server/member/status/top.h"
#include "server/rpc/services.h"

namespace etcdd::rpc {
namespace {

void ServeTop(const Request& request) {
  v1::TopRequest question;
  if (!request.Parse(&question)) return;
  server::EtcdServer* const server = request.Admit(Effect::kLocalRead);
  if (server == nullptr) return;
  server->top().Ask(question, [server, request](absl::Status status, const v1::TopResponse& top) {
    std::string reply;
    server->AppendHeader(&reply);
    top.AppendToString(&reply);
    request.Finish(std::move(status), std::move(reply));
  });
}

}  // namespace

void RegisterTop(ServiceDispatcher* dispatcher) {
  dispatcher->Serve("/etcdd.v1.Load/Top", ServeTop);
}

}  // namespace etcdd::rpc
