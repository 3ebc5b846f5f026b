#include <atomic>
#include <memory>
#include <utility>

#include "proto/rpc.pb.h"
#include "server/apply/wide_txn.h"
#include "server/base/api_error.h"
#include "server/member/requests/maintenance.h"
#include "server/member/requests/writes.h"
#include "server/rpc/range_stream.h"
#include "server/rpc/services.h"
#include "server/rpc/validation.h"
#include "server/rpc/wide_txn_queue.h"

namespace etcdd::rpc {
namespace {

// Whether the client has gone. For reads that may be long and happen on another thread, which must
// not ask the call itself.
std::shared_ptr<const std::atomic<bool>> CancelFlag(const Request& request) {
  auto cancelled = std::make_shared<std::atomic<bool>>(false);
  request.OnCancel([cancelled] { *cancelled = true; });
  return cancelled;
}

Effect ReadEffect(bool serializable) { return serializable ? Effect::kLocalRead : Effect::kRead; }

void Range(RequestTo<KvParts> request) {
  auto range = apply::ParseRange(request.body());
  if (!range) return request.Finish(MalformedRequest());
  absl::Status status = CheckRange(*range);
  if (!status.ok()) return request.Finish(std::move(status));
  if (request.is_on_refusing_learner() && !range->serializable) {  // CLUS-031
    return request.Finish(base::ApiError(base::ErrorId::kNotSupportedForLearner));
  }
  const KvParts* const parts = request.Admit(ReadEffect(range->serializable));
  if (parts == nullptr) return;
  range->owner = request.memory_owner();
  if (range->range_end.empty()) return parts->reads->Range(*range, std::move(request).Answer());
  auto cancelled = CancelFlag(request);
  range->cancelled = cancelled.get();
  parts->reads->Range(*range, [request = std::move(request), cancelled = std::move(cancelled)](
                                  absl::Status answer, base::Reply reply) {
    request.Finish(std::move(answer), std::move(reply));
  });
}

void Put(RequestTo<KvParts> request) {
  const std::string_view body = request.body();
  const auto put = apply::ParsePut(body);
  if (!put) return request.Finish(MalformedRequest());
  absl::Status status = CheckPut(*put);
  if (!status.ok()) return request.Finish(std::move(status));
  const KvParts* const parts = request.Admit(Effect::kWrite);
  if (parts == nullptr) return;
  const auth::AuthInfo& who = request.who();
  std::move(request).AnswerWrite(
      [&](server::Done done) { return parts->writes->Put(*put, body, std::move(done), who); });
}

void DeleteRange(RequestTo<KvParts> request) {
  const std::string_view body = request.body();
  const auto deletion = apply::ParseDeleteRange(body);
  if (!deletion) return request.Finish(MalformedRequest());
  absl::Status status = CheckDeleteRange(*deletion);
  if (!status.ok()) return request.Finish(std::move(status));
  const KvParts* const parts = request.Admit(Effect::kWrite);
  if (parts == nullptr) return;
  const auth::AuthInfo& who = request.who();
  std::move(request).AnswerWrite(
      [&](server::Done done) { return parts->writes->DeleteRange(body, std::move(done), who); });
}

// `wide`: empty for a narrow Txn.
void ServeTxn(RequestTo<KvParts> request, std::shared_ptr<const etcdserverpb::TxnRequest> txn,
              const WideTxnQueue::Turn& wide = {}) {
  if (!IsReadOnlyTxn(*txn)) {
    const KvParts* const parts = request.Admit(Effect::kWrite);
    if (parts == nullptr) return;
    const std::string_view body = request.body();
    const auth::AuthInfo& who = request.who();
    return std::move(request).AnswerWrite(
        [&](server::Done done) {
          if (wide.body.empty()) return parts->writes->Txn(*txn, body, std::move(done), who);
          auto answer = [done = std::move(done), hold = wide.hold](absl::Status status,
                                                                   base::Reply reply) mutable {
            done(std::move(status), std::move(reply));
          };
          return parts->writes->WideTxn(txn, wide.body, std::move(answer), who);
        },
        /*long_answer=*/true);
  }
  const bool serializable = IsSerializableTxn(*txn);
  const KvParts* const parts = request.Admit(ReadEffect(serializable));
  if (parts == nullptr) return;
  auto cancelled = CancelFlag(request);
  const server::TxnToRead read{txn.get(), serializable, cancelled.get(), request.memory_owner()};
  parts->reads->ReadOnlyTxn(
      read, [request = std::move(request), txn = std::move(txn), cancelled = std::move(cancelled)](
                absl::Status answer, base::Reply reply) {
        request.Finish(std::move(answer), std::move(reply));
      });
}

void Txn(RequestTo<KvParts> request, WideTxnQueue* wide) {
  if (apply::IsWideTxn(request.body())) {
    return wide->Add(request, [request](auto txn, const WideTxnQueue::Turn& turn) {
      ServeTxn(request, std::move(txn), turn);
    });
  }
  auto txn = std::make_shared<etcdserverpb::TxnRequest>();
  if (!request.Parse(txn.get())) return;
  absl::Status status = CheckTxn(*txn, request.options().txn_ops_max);
  if (!status.ok()) return request.Finish(std::move(status));
  ServeTxn(std::move(request), std::move(txn));
}

void Compact(RequestTo<KvParts> request, const etcdserverpb::CompactionRequest& /*valid*/) {
  const KvParts* const parts = request.Admit(Effect::kChange);
  if (parts == nullptr) return;
  const std::string_view body = request.body();
  const auth::AuthInfo& who = request.who();
  std::move(request).AnswerWrite(
      [&](server::Done done) { return parts->maintenance->Compact(body, std::move(done), who); });
}

}  // namespace

void RegisterKv(const KvParts& parts, ServiceDispatcher* dispatcher) {
  dispatcher->Serve("/etcdserverpb.KV/Range", parts, Range);
  dispatcher->Serve("/etcdserverpb.KV/Put", parts, Put);
  dispatcher->Serve("/etcdserverpb.KV/DeleteRange", parts, DeleteRange);
  const auto wide = std::make_shared<WideTxnQueue>(&parts.member->strand(), parts.writes->reader(),
                                                   parts.writes->decider());
  dispatcher->Serve("/etcdserverpb.KV/Txn", parts,
                    [wide](RequestTo<KvParts> request) { Txn(std::move(request), wide.get()); });
  dispatcher->Serve("/etcdserverpb.KV/Compact", parts, Compact);
  dispatcher->ServeStream("/etcdserverpb.KV/RangeStream", [parts](auto stream) {
    ServeRangeStream(parts.member, parts.reads, std::move(stream));
  });
}

}  // namespace etcdd::rpc
