#include <utility>

#include "proto/v3lock.pb.h"
#include "server/base/api_error.h"
#include "server/concurrency/contender.h"
#include "server/rpc/contend.h"
#include "server/rpc/services.h"

namespace etcdd::rpc {
namespace {

using concurrency::Contender;

void Lock(const RequestTo<concurrency::Parts>& request, v3lockpb::LockRequest& lock) {
  Contender::Options options;
  options.kind = Contender::Kind::kLock;
  options.name = std::move(*lock.mutable_name());
  options.lease = lock.lease();
  Contend(request, std::move(options), [](const Contender::Place& place) {
    v3lockpb::LockResponse response;
    *response.mutable_header() = place.header;
    response.set_key(place.key);
    return response.SerializeAsString();
  });
}

void Unlock(const RequestTo<concurrency::Parts>& request, const v3lockpb::UnlockRequest& unlock) {
  if (unlock.key().empty()) {
    return request.Finish(concurrency::AsUnknown(base::ApiError(base::ErrorId::kEmptyKey)));
  }
  const concurrency::Parts* const parts = request.Admit(Effect::kWrite);
  if (parts == nullptr) return;
  concurrency::DeleteKey(*parts, request.who(), unlock.key(), [request](const auto& deleted) {
    FinishWithHeaderOf<v3lockpb::UnlockResponse>(request, deleted);
  });
}

}  // namespace

void RegisterLock(const concurrency::Parts& parts, ServiceDispatcher* dispatcher) {
  dispatcher->Serve("/v3lockpb.Lock/Lock", parts, Lock);
  dispatcher->Serve("/v3lockpb.Lock/Unlock", parts, Unlock);
}

}  // namespace etcdd::rpc
