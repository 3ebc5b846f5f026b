#include "server/rpc/wide_txn_queue.h"

#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "proto/parse_request.h"
#include "server/apply/request_reader.h"
#include "server/apply/wide_txn.h"
#include "server/base/status_macros.h"
#include "server/base/threads/arenas.h"
#include "server/base/threads/loop_arena.h"
#include "server/member/memory_accounting.h"
#include "server/rpc/txn_cost.h"
#include "server/rpc/validation.h"

namespace etcdd::rpc {
namespace {

using etcdserverpb::TxnRequest;
using Booking = server::ParseAdmission::Booking;
using Stage = server::ParseAdmission::Stage;

// A Txn that takes more is checked before it is built too, so that an invalid one takes nothing.
constexpr uint64_t kUncheckedTxnBytesMax = 16 << 20;

// ParseAdmission lets a Txn of any size run once it is alone.
absl::Status CheckFits(uint64_t bytes, const server::MemoryAccounting& memory) {
  if (bytes <= memory.budget().transient_bytes_min) return absl::OkStatus();
  const uint64_t spare = memory.SpareBytes();
  if (bytes <= spare) return absl::OkStatus();
  return absl::ResourceExhaustedError(absl::StrCat(
      "etcdserver: nothing is changed: the txn takes about ", bytes,
      " bytes of memory, and this member has ", spare,
      " beside its keys; send fewer operations at a time, or raise this member's memory limit"));
}

// A nested reply takes about three times its length, because each level copies the one below.
uint64_t ReplyBytesBeside(uint64_t bytes, const server::MemoryAccounting& memory) {
  if (bytes <= memory.budget().transient_bytes_min) return UINT64_MAX;
  return std::max(server::Less(memory.SpareBytes(), bytes) / 3,
                  memory.budget().transient_bytes_min / 3);
}

}  // namespace

class WideTxnQueue::Parsed {
 public:
  Parsed(std::shared_ptr<Booking> booking, const TxnCost& cost)
      : booking_(std::move(booking)), cost_(cost) {}
  ~Parsed() { booking_->MoveTo(cost_.stays_parsed() ? Stage::kAnswering : Stage::kProposed); }

  bool writes() const { return cost_.writes; }
  bool has_trial() const { return cost_.writes && cost_.reads; }
  bool needs_freed_memory() const { return cost_.peak_bytes > apply::kFreshMemoryTxnBytes; }
  uint64_t likely_bytes() const { return cost_.likely_bytes; }
  // On the worker. `fits` is returned if it is an error.
  absl::Status Read(std::string_view body, int ops_max, uint64_t bytes_max,
                    const absl::Status& fits) {
    const base::InLoopArena in_loop_arena;
    if (cost_.parsed_bytes > kUncheckedTxnBytesMax) {
      ETCDD_RETURN_IF_ERROR(CheckTxnBytes(body, ops_max));
    }
    ETCDD_RETURN_IF_ERROR(fits);
    if (needs_freed_memory()) base::ReturnFreedMemory();
    txn_ = apply::NewWideTxn();
    if (!proto::ParseRequest(body, txn_.get())) return MalformedRequest();
    ETCDD_RETURN_IF_ERROR(CheckTxn(*txn_, ops_max));
    // Or the loop would rewrite a body that is not plain. One that is too large must stay so.
    if (body.size() > bytes_max || IsReadOnlyTxn(*txn_)) return absl::OkStatus();
    ETCDD_ASSIGN_OR_RETURN(auto plain, apply::BodyForLog(apply::RequestKind::kTxn, body));
    rewritten_ = std::move(plain.rewritten);
    return absl::OkStatus();
  }

  // Requires: Read has succeeded.
  const TxnRequest* txn() const { return txn_.get(); }
  Turn TakeTurn(std::string_view body) {
    if (!cost_.writes) booking_->MoveTo(Stage::kAnswering);
    return {rewritten_ ? std::string_view(*rewritten_) : body, booking_};
  }

 private:
  const std::shared_ptr<Booking> booking_;
  const TxnCost cost_;
  apply::OwnedMessage<TxnRequest> txn_;
  std::optional<std::string> rewritten_;
};

void WideTxnQueue::Add(Request request, const TxnCost& cost, Serve serve) {
  // The check of a reader's permissions parses the request again.
  const bool is_parsed_twice = !cost.writes && member_->auth().enabled();
  const uint64_t bytes = cost.peak_bytes + (is_parsed_twice ? cost.parsed_bytes : 0);
  base::MemoryOwner* const owner = request.memory_owner();
  auto parse = [this, cost, request = std::move(request), serve = std::move(serve)](
                   absl::StatusOr<std::shared_ptr<Booking>> booking) mutable {
    if (!booking.ok()) return request.Finish(booking.status());
    if (request.cancelled()) return request.Finish(absl::CancelledError("context canceled"));
    Parse(std::move(request), std::make_shared<Parsed>(*std::move(booking), cost),
          std::move(serve));
  };
  member_->memory().parse_admission().Ask(owner, bytes, server::ParseAdmission::Kind::kWide,
                                          lifetime_.Guard(std::move(parse)));
}

void WideTxnQueue::Parse(Request request, std::shared_ptr<Parsed> parsed, Serve serve) {
  base::Executor* const worker = parsed->writes() ? decider_ : reader_;
  // The worker borrows both: they belong to the loop.
  auto read = [lent = parsed.get(), body = request.body(), ops_max = request.options().txn_ops_max,
               bytes_max = request.options().request_bytes_max,
               fits = CheckFits(parsed->likely_bytes(), member_->memory())] {
    return lent->Read(body, ops_max, bytes_max, fits);
  };
  auto then = [this, request = std::move(request), parsed = std::move(parsed),
               serve = std::move(serve)](absl::Status status) mutable {
    if (!status.ok()) return request.Finish(std::move(status));
    Turn turn = parsed->TakeTurn(request.body());
    turn.reply_bytes_max = ReplyBytesBeside(parsed->likely_bytes(), member_->memory());
    const TxnRequest* const txn = parsed->txn();
    auto release = [this, alive = lifetime_.token(), parsed](const TxnRequest* /*txn*/) mutable {
      // Its trial has left garbage, and apply comes next on that thread.
      const bool has_garbage = parsed->needs_freed_memory() && parsed->has_trial();
      parsed.reset();
      if (alive && has_garbage && !member_->stopped()) decider_->Post(base::ReturnFreedMemory);
    };
    serve({txn, std::move(release)}, turn);
  };
  base::Offload(worker, std::move(read), &member_->strand(), lifetime_.Guard(std::move(then)));
}

}  // namespace etcdd::rpc
