#include <utility>

#include "proto/overview.pb.h"
#include "server/member/status/overview.h"
#include "server/rpc/services.h"

namespace etcdd::rpc {

void RegisterOverview(ServiceDispatcher* dispatcher) {
  dispatcher->Serve("/etcdd.v1.Overview/Get", [](Request request) {
    v1::OverviewRequest asked;
    if (!request.Parse(&asked)) return;
    server::EtcdServer* const server = request.Admit(Effect::kLocalRead);
    if (server != nullptr) server->overview().Ask(asked, std::move(request).Answer());
  });
}

}  // namespace etcdd::rpc
