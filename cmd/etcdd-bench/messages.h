#pragma once

// The requests the generator sends, encoded once as templates whose key (and the head of whose
// value) is overwritten per request, and the parts of replies that it looks at while it measures.
// These are read by hand: a decoded reply would cost the generator more than it cost the server.
// Pure.
//
// Keys are `key_bytes` long: 'k' and the key's number in decimal, zero-filled, so that number order
// is byte order.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/etcdd-bench/options.h"
#include "cmd/etcdd-bench/values.h"
#include "server/base/strict_fields.h"

namespace etcdd::bench {

// gRPC methods, in the order of kMethodPaths.
enum Method : uint32_t {
  kMethodRange,
  kMethodRangeStream,
  kMethodPut,
  kMethodDeleteRange,
  kMethodTxn,
  kMethodCompact,
  kMethodWatch,
  kMethodLeaseGrant,
  kMethodLeaseRevoke,
  kMethodLeaseKeepAlive,
  kMethodEcho,  // of tests/server/net/echo_server
};
inline constexpr const char* kMethodPaths[] = {"/etcdserverpb.KV/Range",
                                               "/etcdserverpb.KV/RangeStream",
                                               "/etcdserverpb.KV/Put",
                                               "/etcdserverpb.KV/DeleteRange",
                                               "/etcdserverpb.KV/Txn",
                                               "/etcdserverpb.KV/Compact",
                                               "/etcdserverpb.Watch/Watch",
                                               "/etcdserverpb.Lease/LeaseGrant",
                                               "/etcdserverpb.Lease/LeaseRevoke",
                                               "/etcdserverpb.Lease/LeaseKeepAlive",
                                               "/test.Echo/Unary"};

// A request in two parts. The tail is not copied, and must stay until the request has ended.
struct Message {
  std::string_view head;
  std::string_view tail;
};

// Writes key number `index` over `out`. Requires: out has key_bytes bytes, 2 <= key_bytes, and the
// number fits key_bytes - 1 digits.
void WriteKey(uint64_t index, size_t key_bytes, char* out);
std::string MakeKey(uint64_t index, size_t key_bytes);

// One request message and the places that change from call to call. Messages with a value end with
// the stamp, the value's first bytes (values.h): the rest of the value is sent after them without
// being copied here.
class RequestTemplate {
 public:
  // A PutRequest. Requires: value_bytes >= kStampBytes.
  static RequestTemplate Put(size_t key_bytes, size_t value_bytes);
  // A RangeRequest for one key (keys == 1) or for `keys` adjacent keys by number.
  static RequestTemplate Range(size_t key_bytes, uint64_t keys, bool serializable);
  // A RangeRequest for all keys from one on, of which the first `limit` are wanted.
  static RequestTemplate Page(size_t key_bytes, uint64_t limit, bool serializable);
  // A RangeRequest for the number of keys from one on.
  static RequestTemplate Count(size_t key_bytes);
  static RequestTemplate Delete(size_t key_bytes);
  // If version(key) > 0 then Put(key, value) else Range(key).
  static RequestTemplate Txn(size_t key_bytes, size_t value_bytes);

  // The message for key number `index`; `stamp` is of the value, if there is one. The view is valid
  // until the next call.
  std::string_view Fill(uint64_t index, uint64_t stamp);

 private:
  // `message` has markers for its keys, and ends with a value of `value_bytes` unless that is 0.
  // The end of its range is `keys` numbers behind the beginning.
  RequestTemplate(std::string message, size_t key_bytes, size_t value_bytes = 0, uint64_t keys = 0);

  struct KeyPlace {
    size_t offset;
    uint64_t added;  // to the key number
  };
  std::string message_;
  size_t key_bytes_;
  std::vector<KeyPlace> keys_;
  size_t stamp_offset_ = 0;  // 0: no value
};

// Requests with a value of one of several sizes: templates for each size, and the texts.
class PutMessages {
 public:
  explicit PutMessages(const Options& options);

  // A put of key number `index`, with the value that has this stamp; by itself or in the Txn of
  // RequestTemplate. The message's head is valid until the next call, its tail as long as this
  // object.
  Message Put(uint64_t index, uint64_t stamp);
  Message Txn(uint64_t index, uint64_t stamp);

 private:
  const Values values_;
  std::vector<RequestTemplate> puts_;  // by size, as in values_.sizes()
  std::vector<RequestTemplate> txns_;
};

// `id` 0: the server chooses one.
std::string LeaseGrantMessage(int64_t ttl_s, int64_t id = 0);
// A LeaseRevokeRequest or a LeaseKeepAliveRequest: they are alike.
std::string LeaseIdMessage(int64_t id);

// What a reply must look like to count as one.
struct Expectation {
  enum Kind {
    kPutReply, kRangeReply, kPageReply, kStreamedReply, kTxnReply, kLeaseGrantReply, kHeaderReply,
    kDeletedReply,  // one key was there
    kCountReply
  };
  Kind kind = kHeaderReply;
  uint32_t kvs = 0;  // kRangeReply, kPageReply: key-values in it
};
// Looks at the top level of one message. Only a kStreamedReply may have several.
bool ReplyMatches(const Expectation& expected, std::string_view message);

// Calls `visit` with each field. False when the message is malformed.
template <typename Visit>
bool VisitFields(std::string_view message, Visit visit) {
  while (!message.empty()) {
    const auto field = base::TakeField(&message);
    if (!field.has_value()) return false;
    visit(*field);
  }
  return true;
}

// The last fields with the numbers 1 to N; an absent one is all zeros. nullopt when malformed.
template <size_t N>
std::optional<std::array<base::Field, N>> LastFields(std::string_view message) {
  std::array<base::Field, N> fields;
  const bool whole = VisitFields(message, [&fields](const base::Field& field) {
    if (field.number - 1 < N) fields[field.number - 1] = field;
  });
  return whole ? std::optional(fields) : std::nullopt;
}

// header.revision of any etcd reply message; nullopt without a header.
std::optional<int64_t> HeaderRevision(std::string_view message);

struct WatchEvent {
  int64_t version = 0;
  uint64_t stamp = 0;  // the first 8 value bytes; 0 when the value is shorter
};
struct WatchReply {
  int64_t watch_id = 0;
  bool created = false;
  bool canceled = false;
  std::vector<WatchEvent> events;
};
// Parses a WatchResponse into `reply`, whose memory is reused. False when malformed.
bool ParseWatchReply(std::string_view message, WatchReply* reply);

}  // namespace etcdd::bench
