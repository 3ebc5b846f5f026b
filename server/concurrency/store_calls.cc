#include "server/concurrency/store_calls.h"

#include <memory>
#include <string>
#include <utility>

#include "server/apply/prefix_quotas.h"
#include "server/apply/txn.h"
#include "server/base/check.h"
#include "server/member/leases/leases.h"
#include "server/member/requests/reads.h"
#include "server/member/requests/writes.h"

namespace etcdd::concurrency {
namespace {

// Passes an answer of the server on, decoded.
template <typename Response, typename Done>
auto Decoded(Done done) {
  return [done = std::move(done)](absl::Status status, const std::string& reply) mutable {
    if (!status.ok()) return done(AsUnknown(status));
    Response response;
    ETCDD_CHECK(response.ParseFromString(reply));
    done(std::move(response));
  };
}

// The code is that of the server, not yet Unknown.
void Read(const Parts& parts, std::shared_ptr<const etcdserverpb::RangeRequest> request,
          server::Done done) {
  const apply::RangeView view = apply::ToRangeView(*request);
  parts.reads->Range(view, [request = std::move(request), done = std::move(done)](
                               absl::Status status, base::Reply reply) mutable {
    done(std::move(status), std::move(reply));
  });
}

// All writes to queues wait as one client, so they keep their order. If a Lock passed the Unlock or
// the withdrawal of a request that has given up, it would lose its key after it was granted.
auth::AuthInfo WithCommonShare(auth::AuthInfo who) {
  who.client = 0;
  who.connection = 0;
  return who;
}

}  // namespace

absl::Status AsUnknown(const absl::Status& status) {
  return status.ok() || apply::IsOverQuota(status) ? status : absl::UnknownError(status.message());
}

void EnsureLease(const Parts& parts, int64_t lease, const auth::AuthInfo& who, LeaseDone done) {
  if (lease != 0) return done(lease);
  parts.leases->Grant(
      0, kOwnLeaseTtlSeconds,
      Decoded<etcdserverpb::LeaseGrantResponse>(
          [done =
               std::move(done)](absl::StatusOr<etcdserverpb::LeaseGrantResponse> granted) mutable {
            if (!granted.ok()) return done(granted.status());
            done(granted->id());
          }),
      who);
}

void RunTxn(const Parts& parts, const auth::AuthInfo& who, const etcdserverpb::TxnRequest& request,
            TxnDone done) {
  parts.writes->Txn(request, request.SerializeAsString(),
                    Decoded<etcdserverpb::TxnResponse>(std::move(done)), WithCommonShare(who));
}

void ReadRange(const Parts& parts, etcdserverpb::RangeRequest request, RangeDone done) {
  Read(parts, std::make_shared<const etcdserverpb::RangeRequest>(std::move(request)),
       Decoded<etcdserverpb::RangeResponse>(std::move(done)));
}

void ReadPatiently(const Parts& parts, etcdserverpb::RangeRequest request, Wanted wanted,
                   RangeDone done) {
  auto shared = std::make_shared<const etcdserverpb::RangeRequest>(std::move(request));
  Read(parts, shared,
       [parts, shared, wanted = std::move(wanted), done = std::move(done)](
           absl::Status status, std::string reply) mutable {
         if (!wanted()) return;
         if (status.code() != absl::StatusCode::kUnavailable || parts.member->stopped()) {
           auto decoded = Decoded<etcdserverpb::RangeResponse>(std::move(done));
           return decoded(std::move(status), reply);
         }
         parts.member->strand().PostAfter(
             kRetryInterval,
             [parts, shared, wanted = std::move(wanted), done = std::move(done)]() mutable {
               if (!wanted()) return;
               ReadPatiently(parts, *shared, std::move(wanted), std::move(done));
             });
       });
}

void DeleteKey(const Parts& parts, const auth::AuthInfo& who, std::string_view key,
               DeleteDone done) {
  etcdserverpb::DeleteRangeRequest request;
  request.set_key(std::string(key));
  parts.writes->DeleteRange(request.SerializeAsString(),
                            Decoded<etcdserverpb::DeleteRangeResponse>(std::move(done)),
                            WithCommonShare(who));
}

}  // namespace etcdd::concurrency
