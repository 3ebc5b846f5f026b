#include <atomic>
#include <memory>
#include <string>
#include <utility>

#include "proto/rpc.pb.h"
#include "server/base/api_error.h"
#include "server/rpc/answer.h"
#include "server/rpc/range_stream.h"
#include "server/rpc/services.h"
#include "server/rpc/validation.h"

namespace etcdd::rpc {
namespace {

using server::EtcdServer;

// Whether the client has gone. For reads that may be long and happen on another thread, which must
// not ask the call itself.
std::shared_ptr<const std::atomic<bool>> CancelFlag(Call* call) {
  auto cancelled = std::make_shared<std::atomic<bool>>(false);
  call->OnCancel([cancelled] { *cancelled = true; });
  return cancelled;
}

void Range(EtcdServer* server, std::shared_ptr<Call> call) {
  auto range = apply::ParseRange(call->request());
  if (!range) return call->Finish(MalformedRequest(), {});
  absl::Status status = CheckRange(*range);
  if (!status.ok()) return call->Finish(std::move(status), {});
  if (server->is_learner() && !range->serializable) {  // CLUS-031
    return call->Finish(base::ApiError(base::ErrorId::kNotSupportedForLearner), {});
  }
  const auth::AuthInfo& who = call->who();
  if (range->range_end.empty())
    return server->reads().Range(*range, FinishWith(std::move(call)), who);
  auto cancelled = CancelFlag(call.get());
  range->cancelled = cancelled.get();
  server->reads().Range(
      *range,
      [call = std::move(call), cancelled = std::move(cancelled)](absl::Status answer,
                                                                 base::Reply reply) {
        call->Finish(std::move(answer), std::move(reply));
      },
      who);
}

void Put(EtcdServer* server, std::shared_ptr<Call> call) {
  const std::string_view body = call->request();
  const auto put = apply::ParsePut(body);
  if (!put) return call->Finish(MalformedRequest(), {});
  absl::Status status = CheckPut(*put);
  if (!status.ok()) return call->Finish(std::move(status), {});
  const auth::AuthInfo& who = call->who();
  AnswerWrite(server, std::move(call), [&](server::Done done) {
    return server->writes().Put(*put, body, std::move(done), who);
  });
}

void DeleteRange(EtcdServer* server, std::shared_ptr<Call> call) {
  const std::string_view body = call->request();
  const auto request = apply::ParseDeleteRange(body);
  if (!request) return call->Finish(MalformedRequest(), {});
  absl::Status status = CheckDeleteRange(*request);
  if (!status.ok()) return call->Finish(std::move(status), {});
  const auth::AuthInfo& who = call->who();
  AnswerWrite(server, std::move(call), [&](server::Done done) {
    return server->writes().DeleteRange(body, std::move(done), who);
  });
}

void Txn(EtcdServer* server, std::shared_ptr<Call> call) {
  const std::string_view body = call->request();
  auto request = std::make_shared<etcdserverpb::TxnRequest>();
  if (!Parse(body, request.get())) return call->Finish(MalformedRequest(), {});
  absl::Status status = CheckTxn(*request, server->options().txn_ops_max);
  if (!status.ok()) return call->Finish(std::move(status), {});
  const auth::AuthInfo& who = call->who();
  if (!IsReadOnlyTxn(*request)) {
    return AnswerWrite(
        server, std::move(call),
        [&](server::Done done) {
          return server->writes().Txn(*request, body, std::move(done), who);
        },
        /*long_answer=*/true);
  }
  auto cancelled = CancelFlag(call.get());
  const server::TxnToRead txn{request.get(), IsSerializableTxn(*request), cancelled.get()};
  server->reads().ReadOnlyTxn(
      txn,
      [call = std::move(call), request = std::move(request), cancelled = std::move(cancelled)](
          absl::Status answer, base::Reply reply) {
        call->Finish(std::move(answer), std::move(reply));
      },
      who);
}

void Compact(EtcdServer* server, std::shared_ptr<Call> call) {
  const std::string_view body = call->request();
  etcdserverpb::CompactionRequest request;
  if (!request.ParseFromArray(body.data(), static_cast<int>(body.size()))) {
    return call->Finish(MalformedRequest(), {});
  }
  AnswerWrite(server, std::move(call), [&](server::Done done) {
    return server->maintenance().Compact(body, std::move(done));
  });
}

}  // namespace

void RegisterKv(EtcdServer* server, base::Strand* strand, ServiceDispatcher* dispatcher) {
  const auto unary = [&](const char* method, void (*handler)(EtcdServer*, std::shared_ptr<Call>)) {
    dispatcher->Handle(method, UnaryHandler([server, handler](std::shared_ptr<Call> call) {
                         handler(server, std::move(call));
                       }));
  };
  unary("/etcdserverpb.KV/Range", Range);
  unary("/etcdserverpb.KV/Put", Put);
  unary("/etcdserverpb.KV/DeleteRange", DeleteRange);
  unary("/etcdserverpb.KV/Txn", Txn);
  unary("/etcdserverpb.KV/Compact", Compact);
  dispatcher->Handle("/etcdserverpb.KV/RangeStream",
                     StreamHandler([server, strand](std::shared_ptr<Stream> stream) {
                       ServeRangeStream(server, strand, std::move(stream));
                     }));
}

}  // namespace etcdd::rpc
