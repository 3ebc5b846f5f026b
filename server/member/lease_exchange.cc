#include "server/member/lease_exchange.h"

#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "proto/lease.pb.h"
#include "proto/rpc.pb.h"
#include "server/base/api_error.h"
#include "server/base/coding.h"
#include "server/base/strict_fields.h"

namespace etcdd::server {
namespace {

constexpr int kHttpOk = 200;
constexpr int kHttpNotFound = 404;

// Fields of a LeaseTimeToLiveResponse.
constexpr uint32_t kIdField = 2;
constexpr uint32_t kTtlField = 3;
constexpr uint32_t kGrantedTtlField = 4;
constexpr uint32_t kKeysField = 5;
// The one field of a LeaseInternalResponse.
constexpr uint32_t kResponseField = 1;
// Fields of a batch of keepalives. A name begins a caller, who has sent the ids after it.
enum BatchField : uint32_t {
  kBatchId = 1,
  kBatchName,
  kBatchRevision,
  kBatchStamp,
  kBatchToken,
  kBatchRefused
};
// A tag and a varint.
constexpr size_t kNumberFieldBytesMax = 11;
// All that comes before the keys.
constexpr size_t kFrontBytesMax = 128;

PeerRequest Question(const char* path, std::string body) {
  return {"POST", path, "application/protobuf", std::move(body), {}, /*repeatable=*/true};
}

}  // namespace

absl::Status LeaseReplyStatus(const absl::StatusOr<PeerReply>& reply) {
  const int status = reply.ok() ? reply->status : 0;
  if (status == kHttpOk || status == kHttpNotFound) return absl::OkStatus();
  return base::ApiError(status == kHttpOldAuthRevision ? base::ErrorId::kAuthOldRevision
                                                       : base::ErrorId::kTimeout);
}

std::string EncodeCaller(const auth::AuthInfo& authorized) {
  return absl::StrCat(authorized.revision, ":", absl::Base64Escape(authorized.username));
}

auth::AuthInfo ParseCaller(std::string_view header) {
  const size_t colon = header.find(':');
  auth::AuthInfo authorized;
  const bool is_whole =
      colon != std::string_view::npos &&
      absl::SimpleAtoi(std::string(header.substr(0, colon)), &authorized.revision) &&
      absl::Base64Unescape(std::string(header.substr(colon + 1)), &authorized.username);
  return is_whole ? authorized : kUncheckedCaller;
}

// A key has a tag and its length before it; a longer length takes a byte more for each seven bits.
uint64_t LeaseInfo::BytesOf(uint64_t keys, uint64_t key_bytes) {
  return 2 * keys + key_bytes + key_bytes / 128;
}

void LeaseInfo::Reserve(uint64_t bytes) { key_fields.reserve(bytes + kFrontBytesMax); }

void LeaseInfo::AddKey(std::string_view key) {
  base::AppendBytesField(kKeysField, key, &key_fields);
}

absl::Status LeaseInfo::ForEachKey(
    absl::FunctionRef<absl::Status(std::string_view key)> visit) const {
  std::string_view rest = key_fields;
  while (const std::optional<base::Field> field = base::TakeField(&rest)) {
    if (absl::Status status = visit(field->content); !status.ok()) return status;
  }
  return absl::OkStatus();
}

std::string LeaseInfoResponse(std::string header, int64_t id, LeaseInfo info) {
  std::string front = std::move(header);
  base::AppendVarintField(kIdField, static_cast<uint64_t>(id), &front);
  base::AppendVarintField(kTtlField, static_cast<uint64_t>(info.ttl_seconds), &front);
  base::AppendVarintField(kGrantedTtlField, static_cast<uint64_t>(info.granted_ttl_seconds),
                          &front);
  info.key_fields.insert(0, front);
  return std::move(info.key_fields);
}

PeerRequest RenewalRequest(int64_t id) {
  etcdserverpb::LeaseKeepAliveRequest request;
  request.set_id(id);
  return Question("/leases", request.SerializeAsString());
}

std::optional<int64_t> ParseRenewalRequest(const std::string& body) {
  etcdserverpb::LeaseKeepAliveRequest request;
  if (!request.ParseFromString(body)) return std::nullopt;
  return request.id();
}

std::string RenewalReplyBody(int64_t id, int64_t ttl_seconds) {
  etcdserverpb::LeaseKeepAliveResponse response;
  response.set_id(id);
  response.set_ttl(ttl_seconds);
  return response.SerializeAsString();
}

int64_t ParseRenewalReply(const PeerReply& reply) {
  etcdserverpb::LeaseKeepAliveResponse response;
  if (reply.status != kHttpOk || !response.ParseFromString(reply.body)) return 0;
  return response.ttl();
}

size_t BytesInBatch(const KeepAlive& keepalive, const KeepAlive* previous) {
  if (previous != nullptr && previous->caller == keepalive.caller) return kNumberFieldBytesMax;
  const LeaseCaller& caller = *keepalive.caller;
  return kBatchRefused * kNumberFieldBytesMax + caller.authorized.username.size() +
         caller.token.size();
}

PeerRequest KeepAlivesRequest(const std::vector<KeepAlive>& keepalives) {
  std::string body;
  const LeaseCaller* previous = nullptr;
  for (const auto& [id, caller] : keepalives) {
    if (std::exchange(previous, caller.get()) != caller.get()) {
      base::AppendBytesField(kBatchName, caller->authorized.username, &body);
      base::AppendVarintField(kBatchRevision, caller->authorized.revision, &body);
      base::AppendVarintField(kBatchStamp, caller->authorized.password_stamp, &body);
      base::AppendBytesField(kBatchToken, caller->token, &body);
      base::AppendVarintField(kBatchRefused, caller->refused_by_member ? 1 : 0, &body);
    }
    base::AppendVarint(base::VarintTag(kBatchId), &body);  // also for id 0
    base::AppendVarint(static_cast<uint64_t>(id), &body);
  }
  return Question(kKeepAlivesPath, std::move(body));
}

std::vector<KeepAlive> ParseKeepAlivesRequest(std::string_view body) {
  std::vector<KeepAlive> keepalives;
  std::shared_ptr<LeaseCaller> caller;
  while (!body.empty()) {
    const std::optional<base::Field> field = base::TakeField(&body);
    if (!field) return {};
    const auto [tag, field_number, number, bytes] = *field;
    if (tag == base::BytesTag(kBatchName)) {
      caller = std::make_shared<LeaseCaller>(LeaseCaller{{std::string(bytes)}});
    }
    if (caller == nullptr) return {};
    auth::AuthInfo& authorized = caller->authorized;
    if (tag == base::VarintTag(kBatchRevision)) authorized.revision = number;
    if (tag == base::VarintTag(kBatchStamp))
      authorized.password_stamp = static_cast<uint32_t>(number);
    if (tag == base::BytesTag(kBatchToken)) caller->token = bytes;
    if (tag == base::VarintTag(kBatchRefused)) caller->refused_by_member = number != 0;
    if (tag == base::VarintTag(kBatchId)) {
      keepalives.push_back({static_cast<int64_t>(number), caller});
    }
  }
  return keepalives;
}

std::string KeepAlivesReplyBody(const std::vector<int64_t>& results) {
  std::string body;
  for (const int64_t result : results) base::AppendVarint(static_cast<uint64_t>(result), &body);
  return body;
}

std::vector<int64_t> ParseKeepAlivesReply(const PeerReply& reply) {
  if (reply.status != kHttpOk) return {};
  std::vector<int64_t> results;
  std::string_view rest = reply.body;
  while (const std::optional<uint64_t> result = base::TakeVarint(&rest)) {
    results.push_back(static_cast<int64_t>(*result));
  }
  return results;
}

PeerRequest LeaseInfoRequest(const LeaseInfoQuestion& question) {
  leasepb::LeaseInternalRequest request;
  request.mutable_leasetimetoliverequest()->set_id(question.id);
  request.mutable_leasetimetoliverequest()->set_keys(question.with_keys);
  return Question("/leases/internal", request.SerializeAsString());
}

std::optional<LeaseInfoQuestion> ParseLeaseInfoRequest(const std::string& body) {
  leasepb::LeaseInternalRequest request;
  if (!request.ParseFromString(body)) return std::nullopt;
  const auto& asked = request.leasetimetoliverequest();
  return LeaseInfoQuestion{asked.id(), asked.keys()};
}

std::string LeaseInfoReplyBody(std::string header, int64_t id, LeaseInfo info) {
  std::string body = LeaseInfoResponse(std::move(header), id, std::move(info));
  std::string front;
  base::AppendVarint(base::BytesTag(kResponseField), &front);
  base::AppendVarint(body.size(), &front);
  body.insert(0, front);
  return body;
}

// The generated parser would make a string of each key.
LeaseInfo ParseLeaseInfoReply(const PeerReply& reply) {
  if (reply.status != kHttpOk) return {};
  std::string_view rest = reply.body;
  const std::optional<base::Field> response = base::TakeField(&rest);
  if (!response || response->tag != base::BytesTag(kResponseField)) return {};
  LeaseInfo info{0, 0, {}};
  info.Reserve(response->content.size());
  for (rest = response->content; !rest.empty();) {
    const std::optional<base::Field> field = base::TakeField(&rest);
    if (!field) return {};
    const auto number = static_cast<int64_t>(field->varint);
    if (field->tag == base::VarintTag(kTtlField)) info.ttl_seconds = number;
    if (field->tag == base::VarintTag(kGrantedTtlField)) info.granted_ttl_seconds = number;
    if (field->tag == base::BytesTag(kKeysField)) info.AddKey(field->content);
  }
  return info;
}

PeerRequest LeaseTimesRequest(const LeaseTimes& page) {
  std::string body;
  for (const uint64_t number : {page.cluster_id, page.term, page.applied_index}) {
    base::AppendBigEndian64(number, &body);
  }
  for (const lease::TimeLeft& left : page.times) {
    base::AppendBigEndian64(static_cast<uint64_t>(left.id), &body);
    base::AppendBigEndian64(static_cast<uint64_t>(left.milliseconds), &body);
  }
  return {"POST", kLeaseTimesPath, "application/octet-stream", std::move(body), {}};
}

std::optional<LeaseTimes> ParseLeaseTimesRequest(std::string_view body) {
  constexpr size_t kHeadBytes = 24;
  constexpr size_t kLeaseBytes = 16;
  if (body.size() < kHeadBytes || (body.size() - kHeadBytes) % kLeaseBytes != 0) {
    return std::nullopt;
  }
  const auto take = [&body] {
    const uint64_t number = base::ReadBigEndian64(body.data());
    body.remove_prefix(sizeof(number));
    return number;
  };
  LeaseTimes page{take(), take(), take(), {}};
  while (!body.empty()) {
    page.times.push_back({static_cast<int64_t>(take()), static_cast<int64_t>(take())});
    if (page.times.back().milliseconds < 0) return std::nullopt;
  }
  return page;
}

}  // namespace etcdd::server
