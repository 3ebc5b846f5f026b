#include "server/concurrency/contender.h"

#include <utility>

#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/concurrency/key_queue.h"

namespace etcdd::concurrency {
namespace {

constexpr char kSessionExpired[] = "mutex: session is expired";
constexpr char kNotLeader[] = "election: not leader";

// By its text, since the code is Unknown here.
bool IsDenial(const absl::Status& status) {
  using enum base::ErrorId;
  for (const auto id : {kPermissionDenied, kUserEmpty, kAuthOldRevision, kInvalidAuthToken}) {
    if (status.message() == base::ApiError(id).message()) return true;
  }
  return false;
}

}  // namespace

Contender::Contender(const Parts& parts, Options options, Done done)
    : parts_(parts), options_(std::move(options)), done_(std::move(done)) {}

void Contender::Start() {
  EnsureLease(parts_, options_.lease, options_.who,
              [self = shared_from_this()](absl::StatusOr<int64_t> lease) {
                self->OnLease(std::move(lease));
              });
}

auth::AuthInfo Contender::Admitted() const { return parts_.member->auth().AsOfNow(options_.who); }

void Contender::OnLease(absl::StatusOr<int64_t> lease) {
  if (over_) return;
  if (!lease.ok()) return Fail(lease.status());
  place_.lease = *lease;
  place_.key = QueueKey(options_.name, *lease);
  claim_ = std::make_unique<Claim>(parts_.claims, place_.key);
  Enter();
}

void Contender::Enter() {
  RunTxn(parts_, Admitted(), EnterQueue({options_.name, options_.value, place_.lease}),
         [self = shared_from_this()](absl::StatusOr<etcdserverpb::TxnResponse> entered) {
           self->OnEntered(std::move(entered));
         });
}

void Contender::OnEntered(absl::StatusOr<etcdserverpb::TxnResponse> entered) {
  if (!entered.ok()) return Fail(entered.status());
  place_.header = entered->header();
  bool stale_value = false;
  if (entered->succeeded()) {
    place_.create_revision = entered->header().revision();
    has_created_ = true;
    claim_->Created(place_.create_revision);
  } else {
    const auto& found = entered->responses(0).response_range();
    ETCDD_CHECK(found.kvs_size() == 1);
    place_.create_revision = found.kvs(0).create_revision();
    stale_value = found.kvs(0).value() != options_.value;
  }
  if (over_) return Withdraw(kWithdrawalsMax);  // cancelled meanwhile
  if (options_.kind == Kind::kCampaign && stale_value) return Proclaim();
  const auto& oldest = entered->responses(1).response_range();
  ETCDD_CHECK(oldest.kvs_size() == 1);
  if (oldest.kvs(0).create_revision() != place_.create_revision) return Wait();
  OnFirst(oldest.kvs(0).version());
}

void Contender::Proclaim() {
  etcdserverpb::TxnRequest txn = IfCreatedAt(place_.key, place_.create_revision);
  auto* put = txn.add_success()->mutable_request_put();
  put->set_key(place_.key);
  put->set_value(options_.value);
  put->set_lease(place_.lease);
  RunTxn(parts_, Admitted(), txn,
         [self = shared_from_this()](absl::StatusOr<etcdserverpb::TxnResponse> proclaimed) {
           if (self->over_) return;
           if (!proclaimed.ok()) return self->Fail(proclaimed.status());
           if (!proclaimed->succeeded()) return self->Lose();
           self->Wait();
         });
}

// Read from this member's own state: it has applied the entry, and no earlier key can appear after
// it. An earlier key that is gone here is gone.
void Contender::Wait() {
  etcdserverpb::RangeRequest earlier = NewestKeyBefore(options_.name, place_.create_revision);
  earlier.set_serializable(true);
  earlier.set_keys_only(true);
  ReadRange(parts_, std::move(earlier),
            [self = shared_from_this()](absl::StatusOr<etcdserverpb::RangeResponse> found) {
              self->OnEarlier(std::move(found));
            });
}

void Contender::OnEarlier(absl::StatusOr<etcdserverpb::RangeResponse> earlier) {
  if (over_) return;
  if (!earlier.ok()) return Fail(earlier.status());
  if (earlier->kvs_size() > 0) {
    return WatchDeletion(earlier->kvs(0).key(), earlier->header().revision());
  }
  Verify();
}

// `revision` is the one at which the key was there.
void Contender::WatchDeletion(const std::string& key, int64_t revision) {
  mvcc::WatchCreate create;
  create.key = key;
  create.start_revision = revision + 1;
  create.no_put = true;
  auto again = [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (self == nullptr || self->over_) return;
    self->watch_.reset();
    self->Wait();
  };
  watch_ = std::make_unique<HubWatch>(
      parts_.watch_hub, create,
      [server = parts_.member, again, told = false](const etcdserverpb::WatchResponse&) mutable {
        if (!std::exchange(told, true)) server->strand().Post(again);
        return true;
      });
}

// The wait may have been longer than the lease.
void Contender::Verify() {
  etcdserverpb::RangeRequest own;
  own.set_key(place_.key);
  ReadPatiently(
      parts_, std::move(own), [self = shared_from_this()] { return !self->over_; },
      [self = shared_from_this()](absl::StatusOr<etcdserverpb::RangeResponse> found) {
        if (!found.ok()) return self->Fail(found.status());
        if (found->kvs_size() == 0 ||
            found->kvs(0).create_revision() != self->place_.create_revision) {
          return self->Lose();
        }
        if (self->options_.kind == Kind::kLock) self->place_.header = found->header();
        self->OnFirst(found->kvs(0).version());
      });
}

// Another member may have created the key for a request that has given up, and may delete it at any
// later time. A second write takes that right away (LeaveQueue).
void Contender::OnFirst(int64_t version) {
  if (has_created_ || version > 1 || parts_.member->cluster().members().size() == 1) return Win();
  etcdserverpb::TxnRequest txn = IfCreatedAt(place_.key, place_.create_revision);
  auto* put = txn.add_success()->mutable_request_put();
  put->set_key(place_.key);
  put->set_ignore_value(true);
  put->set_ignore_lease(true);
  RunTxn(parts_, Admitted(), txn,
         [self = shared_from_this()](absl::StatusOr<etcdserverpb::TxnResponse> written) {
           if (self->over_) return;
           // If the request failed here, its key would keep the first place.
           if (!written.ok() && !IsDenial(written.status()) && !self->parts_.member->stopped()) {
             self->parts_.member->strand().PostAfter(kRetryInterval, [self] {
               if (!self->over_) self->Verify();
             });
             return;
           }
           if (!written.ok()) return self->Fail(written.status());
           if (written->succeeded()) return self->Win();
           // It was withdrawn just now, and this request has not left.
           self->place_.create_revision = 0;
           self->Enter();
         });
}

void Contender::Lose() {
  place_.create_revision = 0;
  Fail(absl::UnknownError(options_.kind == Kind::kLock ? kSessionExpired : kNotLeader));
}

void Contender::Win() {
  const auto self = shared_from_this();
  over_ = true;
  claim_->Grant(place_.create_revision);
  std::exchange(done_, nullptr)(std::move(place_));
}

void Contender::Fail(const absl::Status& status) {
  if (std::exchange(over_, true)) return;
  const auto self = shared_from_this();
  // Such a request is run again, and keeps its place.
  if (status.message() == base::ApiError(base::ErrorId::kAuthOldRevision).message()) {
    place_.create_revision = 0;
  }
  Withdraw(kWithdrawalsMax);
  std::exchange(done_, nullptr)(status);
}

void Contender::Cancel() {
  if (std::exchange(over_, true)) return;
  const auto self = shared_from_this();
  watch_.reset();
  done_ = nullptr;
  Withdraw(kWithdrawalsMax);
}

void Contender::Withdraw(int tries_left) {
  if (claim_ == nullptr) return;
  claim_->Leave();
  if (place_.create_revision == 0 || tries_left == 0 || parts_.member->stopped()) return;
  const auto again = [self = shared_from_this(), tries_left] {
    self->parts_.member->strand().PostAfter(kRetryInterval,
                                            [self, tries_left] { self->Withdraw(tries_left - 1); });
  };
  // The other request may fail before it learns of the key.
  if (!claim_->MayDelete()) return again();
  const etcdserverpb::TxnRequest txn = LeaveQueue(options_.name, place_.key, place_.create_revision,
                                                  claim_->IsUnused(place_.create_revision));
  // As root: the client that could put the key may have lost that right since.
  RunTxn(
      parts_, {std::string(auth::kRootUser), auth::kAnyRevision, 0, options_.who.call}, txn,
      [server = parts_.member, again](const absl::StatusOr<etcdserverpb::TxnResponse>& withdrawn) {
        if (!withdrawn.ok() && !server->stopped()) again();
      });
}

}  // namespace etcdd::concurrency
