#include "cmd/etcddutl/undo/cluster.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/time/clock.h"
#include "proto/overview.grpc.pb.h"
#include "proto/rpc.grpc.pb.h"
#include "server/base/api_error.h"
#include "server/base/status_macros.h"
#include "server/membership/peer_identity.h"

namespace etcdd::undo {
namespace {

// Together they outlast an election.
constexpr int kRepeatsMax = 10;
constexpr absl::Duration kRepeatPause = absl::Milliseconds(500);

constexpr absl::Duration kEventsTimeout = absl::Minutes(10);
constexpr absl::Duration kProgressPause = absl::Milliseconds(20);

constexpr size_t kLeasesRememberedMax = 100'000;

constexpr int64_t kPageBytes = 4 << 20;
constexpr int64_t kFirstPageKeys = 16;
constexpr int64_t kPageKeysMax = 1000;

etcdserverpb::RangeRequest CountRequest(const std::string& key, int64_t revision) {
  etcdserverpb::RangeRequest request;
  request.set_key(key);
  request.set_revision(revision);
  request.set_count_only(true);
  return request;
}

// Such a compare holds again once the key was put and deleted.
bool WantsAbsence(const etcdserverpb::Compare& compare) { return compare.mod_revision() == 0; }

}  // namespace

KeyRange RangeOfPrefix(const std::string& prefix) {
  const std::string zero(1, '\0');
  std::string end = prefix.substr(0, prefix.find_last_not_of('\xff') + 1);
  if (!end.empty()) end.back() = static_cast<char>(static_cast<uint8_t>(end.back()) + 1);
  return {prefix.empty() ? zero : prefix, end.empty() ? zero : end};
}

absl::Status Cluster::Repeat(absl::FunctionRef<absl::Status()> call) {
  absl::Status status = call();
  for (int i = 0; i < kRepeatsMax && has_answered_; ++i) {
    if (!IsReplyLost(status) && !client::IsAnswer(status, base::ErrorId::kTooManyRequests)) break;
    absl::SleepFor(kRepeatPause);
    status = call();
  }
  has_answered_ = has_answered_ || status.ok();
  return status;
}

absl::StatusOr<etcdserverpb::RangeResponse> Cluster::Range(
    const etcdserverpb::RangeRequest& request) {
  etcdserverpb::RangeResponse response;
  ETCDD_RETURN_IF_ERROR(
      Repeat([&] { return client_.Call(&etcdserverpb::KV::Stub::Range, request, &response); }));
  revision_ = response.header().revision();
  return response;
}

absl::StatusOr<etcdserverpb::TxnResponse> Cluster::Txn(const etcdserverpb::TxnRequest& request) {
  const auto& compares = request.compare();
  const bool may_succeed_twice = std::any_of(compares.begin(), compares.end(), WantsAbsence);
  etcdserverpb::TxnResponse response;
  absl::Status status;
  const auto send = [&] {
    if (!may_succeed_twice) {
      return status = client_.Call(&etcdserverpb::KV::Stub::Txn, request, &response);
    }
    // OK ends the repeats, and leaves the error in `status`.
    if (IsReplyLost(status) && !IsUnchanged(compares[0].key())) return absl::OkStatus();
    return status = client_.CallOnce(&etcdserverpb::KV::Stub::Txn, request, &response);
  };
  Repeat(send).IgnoreError();
  ETCDD_RETURN_IF_ERROR(status);
  revision_ = response.header().revision();
  return response;
}

bool Cluster::IsUnchanged(const std::string& readable_key) {
  const int64_t before = revision_;
  return Header(readable_key).ok() && revision_ == before;
}

absl::StatusOr<bool> Cluster::HasLease(int64_t id) {
  if (const auto known = leases_.find(id); known != leases_.end()) return known->second;
  etcdserverpb::LeaseTimeToLiveRequest request;
  request.set_id(id);
  etcdserverpb::LeaseTimeToLiveResponse response;
  const absl::Status status = Repeat([&] {
    return client_.Call(&etcdserverpb::Lease::Stub::LeaseTimeToLive, request, &response);
  });
  if (!status.ok() && !absl::IsNotFound(status)) return status;
  if (leases_.size() == kLeasesRememberedMax) leases_.clear();
  return leases_[id] = status.ok() && response.ttl() >= 0;
}

absl::StatusOr<etcdserverpb::ResponseHeader> Cluster::Header(const std::string& key) {
  ETCDD_ASSIGN_OR_RETURN(const etcdserverpb::RangeResponse reply, Range(CountRequest(key, 0)));
  return reply.header();
}

absl::StatusOr<int64_t> Cluster::OldestRevision(const std::string& key) {
  ETCDD_ASSIGN_OR_RETURN(const etcdserverpb::ResponseHeader header, Header(key));
  int64_t compacted = 0;
  int64_t readable = header.revision();
  while (compacted + 1 < readable) {
    const int64_t middle = compacted + (readable - compacted) / 2;
    const absl::Status status = Range(CountRequest(key, middle)).status();
    if (!status.ok() && !IsCompacted(status)) return status;
    (status.ok() ? readable : compacted) = middle;
  }
  return readable;
}

// A progress reply marks the end of the past, but a watch that is still catching up gets none
// (WATCH-036). So an invalid watch follows each progress request. Its refusal always arrives
// (WATCH-005), and prompts the next request.
absl::Status Cluster::ReadEvents(const etcdserverpb::WatchCreateRequest& watch,
                                 absl::FunctionRef<bool(const mvccpb::Event&)> take) {
  ETCDD_ASSIGN_OR_RETURN(const etcdserverpb::ResponseHeader header, Header(watch.key()));
  if (watch.start_revision() > header.revision()) return absl::OkStatus();
  etcdserverpb::WatchRequest create;
  *create.mutable_create_request() = watch;
  create.mutable_create_request()->set_fragment(true);
  etcdserverpb::WatchRequest invalid = create;
  invalid.mutable_create_request()->set_start_revision(-1);
  etcdserverpb::WatchRequest progress;
  progress.mutable_progress_request();

  absl::Status status = absl::UnavailableError("the cluster ended a watch early");
  const auto end_with = [&status](absl::Status result) {
    status = std::move(result);
    return false;
  };
  bool is_watching = false;
  const auto on_reply = [&](const etcdserverpb::WatchResponse& reply, const auto& send) {
    if (reply.compact_revision() != 0) return end_with(base::ApiError(base::ErrorId::kCompacted));
    if (reply.created() && is_watching) {
      if (!reply.canceled()) {
        return end_with(absl::UnimplementedError("this server's watches do not report progress"));
      }
      absl::SleepFor(kProgressPause);
      send(progress);
    } else if (reply.canceled()) {
      return end_with(absl::AbortedError("the cluster ended a watch: " + reply.cancel_reason()));
    }
    if (reply.created()) {
      is_watching = true;
      send(invalid);
      return true;
    }
    for (const mvccpb::Event& event : reply.events()) {
      if (event.kv().mod_revision() > header.revision() || !take(event)) {
        return end_with(absl::OkStatus());
      }
    }
    const bool is_complete =
        reply.watch_id() == -1 && reply.header().revision() >= header.revision();
    return !is_complete || end_with(absl::OkStatus());
  };
  ETCDD_RETURN_IF_ERROR(
      client_.Converse(&etcdserverpb::Watch::Stub::Watch, create, kEventsTimeout, on_reply));
  return status;
}

absl::StatusOr<v1::OverviewResponse> Cluster::Overview() {
  v1::OverviewResponse overview;
  const absl::Status status = Repeat(
      [&] { return client_.Call(&v1::Overview::Stub::Get, v1::OverviewRequest(), &overview); });
  if (!status.ok() && !absl::IsUnimplemented(status) && !absl::IsPermissionDenied(status)) {
    return status;
  }
  return overview;
}

absl::StatusOr<std::string> Cluster::TimelineName() {
  ETCDD_ASSIGN_OR_RETURN(const v1::OverviewResponse overview, Overview());
  std::string name;
  for (const v1::MemberOverview& member : overview.members()) {
    const v1::BackupVitals& backup = member.vitals().backup();
    if (name.empty() || backup.is_shipping()) name = backup.timeline();
  }
  return name;
}

absl::StatusOr<std::optional<uint64_t>> Cluster::FailoverId() {
  ETCDD_ASSIGN_OR_RETURN(const v1::OverviewResponse overview, Overview());
  for (const v1::MemberOverview& member : overview.members()) {
    const auto told = membership::ParsePeerIdentity(member.vitals().peer_identity());
    if (told.has_value() && (told->bootstrap.origin == membership::Origin::kFailedOver ||
                             told->bootstrap.origin == membership::Origin::kForced)) {
      return std::optional(told->bootstrap.value);
    }
  }
  return std::optional<uint64_t>();
}

absl::StatusOr<const mvccpb::KeyValue*> PairCursor::Peek() {
  if (place_ == page_.kvs_size() && page_.more()) {
    ETCDD_ASSIGN_OR_RETURN(page_, read_(next_key_));
    place_ = 0;
    if (!page_.kvs().empty()) {
      next_key_ = page_.kvs().rbegin()->key() + '\0';
    } else if (page_.more()) {
      return absl::InternalError("a page of keys is empty, but is not the last one");
    }
  }
  return place_ < page_.kvs_size() ? &page_.kvs(place_) : nullptr;
}

PageReader Pages(RangeReader read, std::string range_end, int64_t revision) {
  etcdserverpb::RangeRequest request;
  request.set_range_end(std::move(range_end));
  request.set_revision(revision);
  request.set_limit(kFirstPageKeys);
  return [read = std::move(read), request](const std::string& first_key) mutable {
    request.set_key(first_key);
    absl::StatusOr<etcdserverpb::RangeResponse> page = read(request);
    while (absl::IsResourceExhausted(page.status()) && request.limit() > 1) {
      request.set_limit(request.limit() / 2);
      page = read(request);
    }
    if (page.ok() && page->kvs_size() > 0) {
      const int64_t pair_bytes = static_cast<int64_t>(page->ByteSizeLong()) / page->kvs_size() + 1;
      request.set_limit(std::clamp<int64_t>(kPageBytes / pair_bytes, 1,
                                            std::min(2 * request.limit(), kPageKeysMax)));
    }
    return page;
  };
}

bool IsReplyLost(const absl::Status& status) {
  return absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status);
}

bool IsCompacted(const absl::Status& status) {
  return client::IsAnswer(status, base::ErrorId::kCompacted);
}

bool IsTooLarge(const absl::Status& status) {
  // gRPC's own refusal has the same code as a full database, and a text with sizes.
  return client::IsAnswer(status, base::ErrorId::kRequestTooLarge) ||
         absl::StrContains(status.message(), "message larger than max");
}

}  // namespace etcdd::undo
