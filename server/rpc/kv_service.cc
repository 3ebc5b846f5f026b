#include <algorithm>
#include <atomic>
#include <memory>
#include <utility>

#include "proto/rpc.pb.h"
#include "server/apply/wide_txn.h"
#include "server/base/api_error.h"
#include "server/member/memory_accounting.h"
#include "server/member/requests/maintenance.h"
#include "server/member/requests/writes.h"
#include "server/rpc/range_stream.h"
#include "server/rpc/services.h"
#include "server/rpc/txn_cost.h"
#include "server/rpc/validation.h"
#include "server/rpc/wide_txn_queue.h"

namespace etcdd::rpc {
namespace {

// A narrow Txn is booked if it takes more than this, and more than so many times its size.
constexpr uint64_t kUnbookedTxnBytesMax = 64 << 10;
constexpr uint64_t kUnbookedTxnCopiesMax = 6;
// No shorter one takes that much.
constexpr size_t kShortTxnBytesMax = 256;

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
  const server::WriteCall call{request.memory_owner(), request.CancelTest()};
  std::move(request).AnswerWrite([&](server::Done done) {
    return parts->writes->Put(*put, body, std::move(done), who, call);
  });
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
  const server::WriteCall call{request.memory_owner(), request.CancelTest()};
  std::move(request).AnswerWrite([&](server::Done done) {
    return parts->writes->DeleteRange(body, std::move(done), who, call);
  });
}

// `turn.body`: empty for a narrow Txn.
void ServeTxn(RequestTo<KvParts> request, std::shared_ptr<const etcdserverpb::TxnRequest> txn,
              const WideTxnQueue::Turn& turn) {
  if (!IsReadOnlyTxn(*txn)) {
    const KvParts* const parts = request.Admit(Effect::kWrite);
    if (parts == nullptr) return;
    const std::string_view body = request.body();
    const auth::AuthInfo& who = request.who();
    const server::WriteCall call{request.memory_owner(), request.CancelTest()};
    return std::move(request).AnswerWrite(
        [&](server::Done done) {
          if (turn.booking != nullptr) {
            done = [then = std::move(done), booking = turn.booking](absl::Status status,
                                                                    base::Reply reply) mutable {
              then(std::move(status), std::move(reply));
            };
          }
          if (turn.body.empty()) return parts->writes->Txn(*txn, body, std::move(done), who, call);
          return parts->writes->WideTxn(txn, turn.body, turn.reply_bytes_max, std::move(done), who,
                                        call);
        },
        /*long_answer=*/true);
  }
  const bool serializable = IsSerializableTxn(*txn);
  const KvParts* const parts = request.Admit(ReadEffect(serializable));
  if (parts == nullptr) return;
  auto cancelled = CancelFlag(request);
  const server::TxnToRead read{txn.get(), serializable, cancelled.get(), request.memory_owner()};
  parts->reads->ReadOnlyTxn(
      read, [request = std::move(request), txn = std::move(txn), cancelled = std::move(cancelled),
             booking = turn.booking](absl::Status answer, base::Reply reply) {
        request.Finish(std::move(answer), std::move(reply));
      });
}

void ServeNarrowTxn(RequestTo<KvParts> request, std::shared_ptr<void> booking) {
  auto txn = std::make_shared<etcdserverpb::TxnRequest>();
  if (!request.Parse(txn.get())) return;
  absl::Status status = CheckTxn(*txn, request.options().txn_ops_max);
  if (!status.ok()) return request.Finish(std::move(status));
  ServeTxn(std::move(request), std::move(txn), {{}, std::move(booking)});
}

// Most narrow Txns are freed within this iteration of the loop, or take little more than their
// bytes, which the front end has counted.
bool NeedsBooking(const TxnCost& cost, size_t body_bytes) {
  const uint64_t unbooked = std::max(kUnbookedTxnBytesMax, kUnbookedTxnCopiesMax * body_bytes);
  return cost.stays_parsed() && cost.peak_bytes > unbooked;
}

void Txn(RequestTo<KvParts> request, server::ParseAdmission* admission, WideTxnQueue* wide) {
  const std::string_view body = request.body();
  const bool is_wide = apply::IsWideTxn(body);
  const TxnCost cost = is_wide || body.size() > kShortTxnBytesMax ? CostOfTxn(body) : TxnCost();
  if (!is_wide && !NeedsBooking(cost, body.size())) {
    return ServeNarrowTxn(std::move(request), nullptr);
  }
  // Without a quorum, earlier Txns keep their bookings until they time out.
  if (!cost.is_local() && !request.follows_cluster()) {
    return request.RunAgainWith(QuorumWait::Need::kCluster);
  }
  if (is_wide) {
    return wide->Add(request, cost, [request](auto txn, const WideTxnQueue::Turn& turn) {
      ServeTxn(request, std::move(txn), turn);
    });
  }
  using Kind = server::ParseAdmission::Kind;
  const Kind kind = cost.is_local() ? Kind::kLocalRead : Kind::kNarrow;
  admission->Ask(request.memory_owner(), cost.peak_bytes, kind, [request](auto booking) {
    if (!booking.ok()) return request.Finish(booking.status());
    if (request.cancelled()) return request.Finish(absl::CancelledError("context canceled"));
    (*booking)->MoveTo(server::ParseAdmission::Stage::kAnswering);
    ServeNarrowTxn(request, *std::move(booking));
  });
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
  const auto wide =
      std::make_shared<WideTxnQueue>(parts.member, parts.writes->reader(), parts.writes->decider());
  server::ParseAdmission* const admission = &parts.member->memory().parse_admission();
  dispatcher->Serve("/etcdserverpb.KV/Txn", parts, [admission, wide](RequestTo<KvParts> request) {
    Txn(std::move(request), admission, wide.get());
  });
  dispatcher->Serve("/etcdserverpb.KV/Compact", parts, Compact);
  dispatcher->ServeStream("/etcdserverpb.KV/RangeStream", [parts](auto stream) {
    ServeRangeStream(parts.member, parts.reads, std::move(stream));
  });
}

}  // namespace etcdd::rpc
