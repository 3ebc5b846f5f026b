#include <utility>

#include "proto/top.pb.h"
#include "server/member/status/top.h"
#include "server/rpc/services.h"

namespace etcdd::rpc {
namespace {

void ServeTop(const RequestTo<TopParts>& request, const v1::TopRequest& question) {
  const TopParts* const parts = request.Admit(Effect::kLocalRead);
  if (parts == nullptr) return;
  parts->top->Ask(question, [request](absl::Status status, const v1::TopResponse& top) {
    request.FinishWithHeader(std::move(status), top);
  });
}

}  // namespace

void RegisterTop(const TopParts& parts, ServiceDispatcher* dispatcher) {
  dispatcher->Serve("/etcdd.v1.Load/Top", parts, ServeTop);
}

}  // namespace etcdd::rpc
