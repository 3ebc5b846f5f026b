#include <algorithm>
#include <memory>
#include <numeric>
#include <random>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "cmd/etcdd-bench/unary_load.h"
#include "server/base/random.h"
#include "server/base/status_macros.h"

namespace etcdd::bench {
namespace {

constexpr int64_t kLeaseTtl_s = 3600;
constexpr uint64_t kLongRangeKeys = 1000;
constexpr uint64_t kShortRangeKeys = 20;

// The sources of a mix share one sequence.
using SharedRandom = std::shared_ptr<base::Random>;

// Puts a random key; kMethodTxn does so in a Txn.
RequestSource Puts(const Options& options, SharedRandom random, Method method) {
  return [=, keys = options.keys, puts = PutMessages(options)]() mutable {
    const uint64_t key = random->Uniform(keys);
    const uint64_t stamp = MakeStamp(key, random->Next());
    return method == kMethodTxn
               ? Request{method, puts.Txn(key, stamp), {Expectation::kTxnReply, 0}, key}
               : Request{method, puts.Put(key, stamp), {Expectation::kPutReply, 0}, key};
  };
}

// Asks for `count` keys from a random one on. The kind of the reply says how.
absl::StatusOr<RequestSource> Reads(const Options& options, SharedRandom random,
                                    Expectation::Kind reply, uint64_t count, bool serializable) {
  if (options.keys < count) {
    return absl::InvalidArgumentError(absl::StrCat(options.op, " needs --keys ", count));
  }
  const size_t bytes = options.key_bytes;
  RequestTemplate range = reply == Expectation::kCountReply ? RequestTemplate::Count(bytes)
                          : reply == Expectation::kRangeReply
                              ? RequestTemplate::Range(bytes, count, serializable)
                              : RequestTemplate::Page(bytes, count, serializable);
  const Method method = reply == Expectation::kStreamedReply ? kMethodRangeStream : kMethodRange;
  const Expectation expected{reply, static_cast<uint32_t>(count)};
  return RequestSource([=, firsts = options.keys - count + 1]() mutable {
    return Request{method, {range.Fill(random->Uniform(firsts), 0), {}}, expected};
  });
}

absl::StatusOr<RequestSource> Mixed(const Options& options, SharedRandom random) {
  const auto reads = [&](uint64_t count, bool serializable) {
    return Reads(options, random, Expectation::kRangeReply, count, serializable);
  };
  ETCDD_ASSIGN_OR_RETURN(RequestSource range, reads(kShortRangeKeys, options.serializable));
  return RequestSource([random, get = *reads(1, false), serializable_get = *reads(1, true),
                        put = Puts(options, random, kMethodPut),
                        txn = Puts(options, random, kMethodTxn),
                        range = std::move(range)]() mutable {
    const uint64_t percent = random->Uniform(100);
    if (percent < 60) return get();
    if (percent < 70) return serializable_get();
    if (percent < 90) return put();
    return percent < 95 ? txn() : range();
  });
}

// Each key once, in number order.
RequestSource Deletions(const Options& options) {
  return [deletion = RequestTemplate::Delete(options.key_bytes), keys = options.keys,
          next = uint64_t{0}]() mutable -> std::optional<Request> {
    if (next == keys) return std::nullopt;
    return Request{kMethodDeleteRange, {deletion.Fill(next++, 0), {}},
                   {Expectation::kDeletedReply, 0}};
  };
}

RequestSource Grants() {
  return [message = LeaseGrantMessage(kLeaseTtl_s)] {
    return Request{kMethodLeaseGrant, {message, {}}, {Expectation::kLeaseGrantReply, 0}};
  };
}

// Grants leases and revokes them, by turns: each once it has been granted, which is certain when
// many more requests have been made since than can be under way.
RequestSource GrantsAndRevocations(const Options& options) {
  return [kept = 4 * int64_t{options.outstanding}, granted = int64_t{0}, revoked = int64_t{0},
          message = std::string()]() mutable {
    if (granted - revoked > kept) {
      message = LeaseIdMessage(++revoked);
      return Request{kMethodLeaseRevoke, {message, {}}, {Expectation::kHeaderReply, 0}};
    }
    message = LeaseGrantMessage(kLeaseTtl_s, ++granted);
    return Request{kMethodLeaseGrant, {message, {}}, {Expectation::kLeaseGrantReply, 0}};
  };
}

}  // namespace

absl::StatusOr<RequestSource> NewOpSource(const Options& options) {
  const SharedRandom random = base::NewSeededRandom(options.seed);
  const auto reads = [&](Expectation::Kind reply, uint64_t count) {
    return Reads(options, random, reply, count, options.serializable);
  };
  if (options.op == "put") return Puts(options, random, kMethodPut);
  if (options.op == "echo") return Puts(options, random, kMethodEcho);
  if (options.op == "txn") return Puts(options, random, kMethodTxn);
  if (options.op == "range") return reads(Expectation::kRangeReply, 1);
  if (options.op == "range1000") return reads(Expectation::kRangeReply, kLongRangeKeys);
  if (options.op == "page") return reads(Expectation::kPageReply, options.page_keys);
  if (options.op == "page-stream") return reads(Expectation::kStreamedReply, options.page_keys);
  if (options.op == "count") return reads(Expectation::kCountReply, 1);
  if (options.op == "mixed") return Mixed(options, random);
  if (options.op == "delete") return Deletions(options);
  if (options.op == "lease-grant") return Grants();
  if (options.op == "lease") return GrantsAndRevocations(options);
  return absl::InvalidArgumentError(absl::StrCat("unknown op: ", options.op));
}

RequestSource NewFillSource(const Options& options) {
  std::vector<uint32_t> order(options.keys);
  std::iota(order.begin(), order.end(), 0);
  if (options.random_order) std::shuffle(order.begin(), order.end(), std::mt19937_64(options.seed));
  return [order = std::move(order), next = uint64_t{0}, end = options.keys * options.times,
          random = base::NewSeededRandom(options.seed),
          puts = PutMessages(options)]() mutable -> std::optional<Request> {
    if (next == end) return std::nullopt;
    const uint64_t key = order[next++ % order.size()];
    const Message put = puts.Put(key, MakeStamp(key, random->Next()));
    return Request{kMethodPut, put, {Expectation::kPutReply, 0}, key};
  };
}

}  // namespace etcdd::bench
