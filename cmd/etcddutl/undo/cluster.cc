#include "cmd/etcddutl/undo/cluster.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/time/clock.h"
#include "proto/rpc.grpc.pb.h"
#include "server/base/status_macros.h"

namespace etcdd::undo {
namespace {

// Together they outlast an election.
constexpr int kRepeatsMax = 10;
constexpr absl::Duration kRepeatPause = absl::Milliseconds(500);

constexpr size_t kLeasesRememberedMax = 100'000;

constexpr int64_t kPageBytes = 4 << 20;
constexpr int64_t kFirstPageKeys = 16;
constexpr int64_t kPageKeysMax = 1000;

bool MayPass(const absl::Status& status) {
  return IsReplyLost(status) ||
         absl::StrContains(status.message(), "etcdserver: too many requests");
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
  for (int i = 0; i < kRepeatsMax && has_answered_ && MayPass(status); ++i) {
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
  etcdserverpb::RangeRequest request;
  request.set_key(readable_key);
  request.set_count_only(true);
  return Range(request).ok() && revision_ == before;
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
  return absl::StrContains(status.message(), "required revision has been compacted");
}

bool IsTooLarge(const absl::Status& status) {
  return absl::StrContains(status.message(), "request is too large") ||
         absl::StrContains(status.message(), "message larger than max");
}

}  // namespace etcdd::undo
