#include <algorithm>
#include <numeric>
#include <random>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "cmd/etcdd-bench/unary_load.h"

namespace etcdd::bench {
namespace {

constexpr int64_t kLeaseTtl_s = 3600;
constexpr uint64_t kLongRangeKeys = 1000;
constexpr uint64_t kShortRangeKeys = 20;

// Xorshift64* (Vigna 2014): a few instructions a number, far less than std's engines.
class FastRandom {
 public:
  explicit FastRandom(uint64_t seed) : state_(seed * 0x9e3779b97f4a7c15 + 1) {}
  uint64_t Next() {
    state_ ^= state_ >> 12;
    state_ ^= state_ << 25;
    state_ ^= state_ >> 27;
    return state_ * 0x2545f4914f6cdd1d;
  }
  // Uniform in [0, bound) up to a bias of bound / 2^32. Requires: 0 < bound < 2^32.
  uint64_t Uniform(uint64_t bound) { return ((Next() >> 32) * bound) >> 32; }

 private:
  uint64_t state_;
};

class OpSource : public RequestSource {
 public:
  // Chances in percent; they add up to 100.
  struct Mix {
    uint32_t get = 0;
    uint32_t serializable_get = 0;
    uint32_t put = 0;
    uint32_t txn = 0;
    uint32_t range = 0;
    uint32_t lease_grant = 0;
  };

  OpSource(const Options& options, const Mix& mix, uint64_t range_keys)
      : mix_(mix),
        put_method_(options.op == "echo" ? kMethodEcho : kMethodPut),
        keys_(options.keys),
        range_keys_(range_keys),
        random_(options.seed),
        puts_(options),
        get_(RequestTemplate::Range(options.key_bytes, 1, false)),
        serializable_get_(RequestTemplate::Range(options.key_bytes, 1, true)),
        range_method_(options.op == "page-stream" ? kMethodRangeStream : kMethodRange),
        range_(options.op == "page" || options.op == "page-stream"
                   ? RequestTemplate::Page(options.key_bytes, range_keys, options.serializable)
                   : RequestTemplate::Range(options.key_bytes, range_keys, options.serializable)),
        range_reply_(options.op == "page"          ? Expectation::kPageReply
                     : options.op == "page-stream" ? Expectation::kStreamedReply
                                                   : Expectation::kRangeReply),
        lease_grant_(LeaseGrantMessage(kLeaseTtl_s)) {}

  std::optional<Request> Next() override {
    auto chance = static_cast<uint32_t>(random_.Uniform(100));
    const auto chosen = [&chance](uint32_t percent) {
      if (chance < percent) return true;
      chance -= percent;
      return false;
    };
    if (chosen(mix_.get)) {
      return Request{kMethodRange, {get_.Fill(RandomKey(), 0), {}}, {Expectation::kRangeReply, 1}};
    }
    if (chosen(mix_.serializable_get)) {
      return Request{kMethodRange, {serializable_get_.Fill(RandomKey(), 0), {}},
                     {Expectation::kRangeReply, 1}};
    }
    if (chosen(mix_.put)) {
      const uint64_t key = RandomKey();
      return Request{put_method_, puts_.Put(key, MakeStamp(key, random_.Next())),
                     {Expectation::kPutReply, 0}, key};
    }
    if (chosen(mix_.txn)) {
      const uint64_t key = RandomKey();
      return Request{kMethodTxn, puts_.Txn(key, MakeStamp(key, random_.Next())),
                     {Expectation::kTxnReply, 0}, key};
    }
    if (chosen(mix_.range)) {
      const uint64_t first = random_.Uniform(keys_ - range_keys_ + 1);
      return Request{range_method_, {range_.Fill(first, 0), {}},
                     {range_reply_, static_cast<uint32_t>(range_keys_)}};
    }
    return Request{kMethodLeaseGrant, {lease_grant_, {}}, {Expectation::kLeaseGrantReply, 0}};
  }

 private:
  uint64_t RandomKey() { return random_.Uniform(keys_); }

  const Mix mix_;
  const Method put_method_;
  const uint64_t keys_;
  const uint64_t range_keys_;
  FastRandom random_;
  PutMessages puts_;
  RequestTemplate get_;
  RequestTemplate serializable_get_;
  const Method range_method_;
  RequestTemplate range_;
  const Expectation::Kind range_reply_;
  const std::string lease_grant_;
};

// Each key once, in number order.
class DeleteSource : public RequestSource {
 public:
  explicit DeleteSource(const Options& options)
      : keys_(options.keys), delete_(RequestTemplate::Delete(options.key_bytes)) {}

  std::optional<Request> Next() override {
    if (next_ == keys_) return std::nullopt;
    return Request{kMethodDeleteRange, {delete_.Fill(next_++, 0), {}},
                   {Expectation::kDeletedReply, 0}};
  }

 private:
  const uint64_t keys_;
  uint64_t next_ = 0;
  RequestTemplate delete_;
};

class CountSource : public RequestSource {
 public:
  explicit CountSource(const Options& options)
      : keys_(options.keys),
        random_(options.seed),
        count_(RequestTemplate::Count(options.key_bytes)) {}

  std::optional<Request> Next() override {
    return Request{kMethodRange, {count_.Fill(random_.Uniform(keys_), 0), {}},
                   {Expectation::kCountReply, 0}};
  }

 private:
  const uint64_t keys_;
  FastRandom random_;
  RequestTemplate count_;
};

// Grants leases and revokes them, by turns: each once it has been granted, which is certain when
// many more requests have been made since than can be under way.
class LeaseSource : public RequestSource {
 public:
  explicit LeaseSource(const Options& options) : kept_(4 * int64_t{options.outstanding}) {}

  std::optional<Request> Next() override {
    const bool revokes = granted_ - revoked_ > kept_;
    if (revokes) {
      message_ = LeaseIdMessage(++revoked_);
      return Request{kMethodLeaseRevoke, {message_, {}}, {Expectation::kHeaderReply, 0}};
    }
    message_ = LeaseGrantMessage(kLeaseTtl_s, ++granted_);
    return Request{kMethodLeaseGrant, {message_, {}}, {Expectation::kLeaseGrantReply, 0}};
  }

 private:
  const int64_t kept_;
  int64_t granted_ = 0;
  int64_t revoked_ = 0;
  std::string message_;
};

class FillSource : public RequestSource {
 public:
  explicit FillSource(const Options& options)
      : order_(options.keys),
        times_(options.times),
        random_(options.seed),
        puts_(options) {
    std::iota(order_.begin(), order_.end(), 0);
    if (options.random_order) {
      std::shuffle(order_.begin(), order_.end(), std::mt19937_64(options.seed));
    }
  }

  std::optional<Request> Next() override {
    if (next_ == order_.size() && times_ > 1) {
      --times_;
      next_ = 0;
    }
    if (next_ == order_.size()) return std::nullopt;
    const uint64_t key = order_[next_++];
    return Request{kMethodPut, puts_.Put(key, MakeStamp(key, random_.Next())),
                   {Expectation::kPutReply, 0}, key};
  }

 private:
  std::vector<uint32_t> order_;
  size_t next_ = 0;
  uint32_t times_;  // rounds left, the present one among them
  FastRandom random_;
  PutMessages puts_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<RequestSource>> NewOpSource(const Options& options) {
  if (options.op == "delete") return std::make_unique<DeleteSource>(options);
  if (options.op == "count") return std::make_unique<CountSource>(options);
  if (options.op == "lease") return std::make_unique<LeaseSource>(options);
  OpSource::Mix mix;
  uint64_t range_keys = 1;
  if (options.op == "put" || options.op == "echo") {
    mix.put = 100;
  } else if (options.op == "range") {
    (options.serializable ? mix.serializable_get : mix.get) = 100;
  } else if (options.op == "range1000") {
    mix.range = 100;
    range_keys = kLongRangeKeys;
  } else if (options.op == "page" || options.op == "page-stream") {
    mix.range = 100;
    range_keys = options.page_keys;
  } else if (options.op == "txn") {
    mix.txn = 100;
  } else if (options.op == "lease-grant") {
    mix.lease_grant = 100;
  } else if (options.op == "mixed") {
    mix = {.get = 60, .serializable_get = 10, .put = 20, .txn = 5, .range = 5};
    range_keys = kShortRangeKeys;
  } else {
    return absl::InvalidArgumentError(absl::StrCat("unknown op: ", options.op));
  }
  if (options.keys < range_keys) {
    return absl::InvalidArgumentError(absl::StrCat(options.op, " needs --keys ", range_keys));
  }
  return std::make_unique<OpSource>(options, mix, range_keys);
}

std::unique_ptr<RequestSource> NewFillSource(const Options& options) {
  return std::make_unique<FillSource>(options);
}

}  // namespace etcdd::bench
