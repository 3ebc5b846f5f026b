#include "server/rpc/wide_txn_queue.h"

#include <string>
#include <utility>

#include "proto/parse_request.h"
#include "server/apply/request_reader.h"
#include "server/base/status_macros.h"
#include "server/base/threads/loop_arena.h"
#include "server/rpc/validation.h"

namespace etcdd::rpc {

using etcdserverpb::TxnRequest;

struct WideTxnQueue::Parsed {
  std::string body;
  std::unique_ptr<TxnRequest> txn = std::make_unique<TxnRequest>();
};

void WideTxnQueue::Add(Request request, Serve serve) {
  waiting_.push_back({std::move(request), std::move(serve)});
  if (!is_busy_) Next();
}

void WideTxnQueue::Next() {
  is_busy_ = !waiting_.empty();
  if (!is_busy_) return;
  const Request& request = waiting_.front().request;
  auto parse = [parsed = Parsed{std::string(request.body())},
                ops_max = request.options().txn_ops_max,
                bytes_max = request.options().request_bytes_max,
                is_cancelled = request.cancelled()]() mutable -> absl::StatusOr<Parsed> {
    if (is_cancelled) return absl::CancelledError("context canceled");
    const base::InLoopArena arena;
    ETCDD_RETURN_IF_ERROR(CheckTxnBytes(parsed.body, ops_max));
    if (!proto::ParseRequest(parsed.body, parsed.txn.get())) return MalformedRequest();
    ETCDD_RETURN_IF_ERROR(CheckTxn(*parsed.txn, ops_max));
    // Or the loop would rewrite a body that is not plain. One that is too large must stay so.
    if (parsed.body.size() <= bytes_max && !IsReadOnlyTxn(*parsed.txn)) {
      ETCDD_ASSIGN_OR_RETURN(auto plain, apply::BodyForLog(apply::RequestKind::kTxn, parsed.body));
      if (plain.rewritten) parsed.body = *std::move(plain.rewritten);
    }
    return std::move(parsed);
  };
  base::Offload(
      worker_, std::move(parse), loop_,
      lifetime_.Guard([this](absl::StatusOr<Parsed> parsed) { OnParsed(std::move(parsed)); }));
}

void WideTxnQueue::OnParsed(absl::StatusOr<Parsed> parsed) {
  Waiting first = std::move(waiting_.front());
  waiting_.pop_front();
  if (!parsed.ok()) {
    Next();
    return first.request.Finish(parsed.status());
  }
  // A read keeps its request until it is answered, which may take long.
  if (IsReadOnlyTxn(*parsed->txn)) {
    Next();
    return first.serve(std::move(parsed->txn), {parsed->body, nullptr});
  }
  // A member that stops drops its requests after its workers have ended, so the loop comes first.
  std::shared_ptr<void> hold(nullptr, lifetime_.Guard([this](void*) {
    loop_->Post(lifetime_.Guard([this] { Next(); }));
  }));
  auto dispose = [this, hold, alive = lifetime_.token()](TxnRequest* last) mutable {
    std::unique_ptr<TxnRequest> txn(last);
    if (!alive) return;
    loop_->Post(lifetime_.Guard([this, hold = std::move(hold), txn = std::move(txn)]() mutable {
      decider_->Post([loop = loop_, hold = std::move(hold), txn = std::move(txn)]() mutable {
        txn.reset();
        loop->Post([released = std::move(hold)] {});
      });
    }));
  };
  first.serve({parsed->txn.release(), std::move(dispose)}, {parsed->body, hold});
}

}  // namespace etcdd::rpc
