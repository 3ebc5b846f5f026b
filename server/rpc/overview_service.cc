#include <utility>

#include "proto/overview.pb.h"
#include "server/member/status/overview.h"
#include "server/rpc/services.h"

namespace etcdd::rpc {

void RegisterOverview(const OverviewParts& parts, ServiceDispatcher* dispatcher) {
  dispatcher->Serve("/etcdd.v1.Overview/Get", parts, [](RequestTo<OverviewParts> request) {
    v1::OverviewRequest asked;
    if (!request.Parse(&asked)) return;
    const OverviewParts* const admitted = request.Admit(Effect::kLocalRead);
    if (admitted != nullptr) admitted->overview->Ask(asked, std::move(request).Answer());
  });
}

}  // namespace etcdd::rpc
