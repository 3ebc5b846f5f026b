#include "server/proxy/key_space.h"

#include "proto/parse.h"
#include "proto/rpc.pb.h"
#include "proto/usage.pb.h"
#include "server/rpc/methods.h"

namespace etcdd::proxy {
namespace {

using google::protobuf::RepeatedPtrField;

std::string EndOf(std::string prefix) {
  while (!prefix.empty() && prefix.back() == '\xff') prefix.pop_back();
  if (prefix.empty()) return std::string(kToTheEnd);
  ++prefix.back();
  return prefix;
}

// --- requests: Translate puts their keys into the namespace

void EnterKey(const KeySpace& space, std::string* key) {
  std::string none;
  if (!key->empty()) space.Enter(key, &none);
}

// An empty prefix is the whole namespace.
void EnterPrefix(const KeySpace& space, std::string* prefix) {
  std::string no_end;
  space.Enter(prefix, &no_end);
}

// A range, a deletion or a compare; or else a change of a quota.
template <typename Request>
void Translate(const KeySpace& space, Request* request) {
  if constexpr (requires { request->range_end(); }) {
    if (!request->key().empty()) space.Enter(request->mutable_key(), request->mutable_range_end());
  } else {
    EnterPrefix(space, request->mutable_prefix());
  }
}
void Translate(const KeySpace& space, etcdserverpb::PutRequest* put) {
  EnterKey(space, put->mutable_key());
}
void Translate(const KeySpace& space, etcdserverpb::TxnRequest* txn) {
  for (etcdserverpb::Compare& compare : *txn->mutable_compare()) Translate(space, &compare);
  for (auto* ops : {txn->mutable_success(), txn->mutable_failure()}) {
    for (etcdserverpb::RequestOp& op : *ops) {
      if (op.has_request_range()) Translate(space, op.mutable_request_range());
      if (op.has_request_delete_range()) Translate(space, op.mutable_request_delete_range());
      if (op.has_request_put()) Translate(space, op.mutable_request_put());
      if (op.has_request_txn()) Translate(space, op.mutable_request_txn());
    }
  }
}
void Translate(const KeySpace& space, v1::UsageListRequest* list) {
  EnterPrefix(space, list->mutable_prefix());
  if (list->has_after()) EnterPrefix(space, list->mutable_after()->mutable_name());
}
void Translate(const KeySpace& space, v1::UsageSearchRequest* search) {
  EnterPrefix(space, search->mutable_prefix());
  EnterKey(space, search->mutable_from());
}

// --- replies: Translate takes their keys out of it

void Translate(const KeySpace& space, etcdserverpb::PutResponse* put) {
  if (put->has_prev_kv()) space.Leave(put->mutable_prev_kv()->mutable_key());
}
void Translate(const KeySpace& space, etcdserverpb::RangeResponse* range) {
  for (mvccpb::KeyValue& pair : *range->mutable_kvs()) space.Leave(pair.mutable_key());
}
void Translate(const KeySpace& space, etcdserverpb::RangeStreamResponse* piece) {
  Translate(space, piece->mutable_range_response());
}
void Translate(const KeySpace& space, etcdserverpb::DeleteRangeResponse* deleted) {
  for (mvccpb::KeyValue& pair : *deleted->mutable_prev_kvs()) space.Leave(pair.mutable_key());
}
void Translate(const KeySpace& space, etcdserverpb::TxnResponse* txn) {
  for (etcdserverpb::ResponseOp& op : *txn->mutable_responses()) {
    if (op.has_response_range()) Translate(space, op.mutable_response_range());
    if (op.has_response_delete_range()) Translate(space, op.mutable_response_delete_range());
    if (op.has_response_put()) Translate(space, op.mutable_response_put());
    if (op.has_response_txn()) Translate(space, op.mutable_response_txn());
  }
}
void Translate(const KeySpace& space, etcdserverpb::LeaseTimeToLiveResponse* lease) {
  RepeatedPtrField<std::string> inside;
  for (std::string& key : *lease->mutable_keys()) {
    if (space.Leave(&key)) inside.Add(std::move(key));
  }
  lease->mutable_keys()->Swap(&inside);
}
void Translate(const KeySpace& space, v1::UsageListResponse* level) {
  space.Leave(level->mutable_total()->mutable_name());
  for (v1::UsageEntry& entry : *level->mutable_entries()) space.Leave(entry.mutable_name());
}
void Translate(const KeySpace& space, v1::UsageSearchResponse* found) {
  space.Leave(found->mutable_next());
  for (v1::UsageEntry& key : *found->mutable_keys()) space.Leave(key.mutable_name());
}
void Translate(const KeySpace& space, v1::QuotaListResponse* list) {
  RepeatedPtrField<v1::QuotaStatus> inside;
  for (v1::QuotaStatus& quota : *list->mutable_quotas()) {
    if (space.Leave(quota.mutable_prefix())) inside.Add(std::move(quota));
  }
  list->mutable_quotas()->Swap(&inside);
}

// --- by method

using Change = bool (*)(const KeySpace& space, std::string* body);

template <typename Message>
bool Apply(const KeySpace& space, std::string* body) {
  Message message;
  if (!proto::Parse(*body, &message)) return false;
  Translate(space, &message);
  return message.SerializeToString(body);
}

struct Changes {
  Change request = nullptr;
  Change reply = nullptr;
};

Changes UsageChangesOf(std::string_view method) {
  if (method == "/etcdd.v1.Usage/List") {
    return {Apply<v1::UsageListRequest>, Apply<v1::UsageListResponse>};
  }
  if (method == "/etcdd.v1.Usage/Search") {
    return {Apply<v1::UsageSearchRequest>, Apply<v1::UsageSearchResponse>};
  }
  if (method == "/etcdd.v1.Quota/Set") return {Apply<v1::QuotaSetRequest>, nullptr};
  if (method == "/etcdd.v1.Quota/Remove") return {Apply<v1::QuotaRemoveRequest>, nullptr};
  return {nullptr, Apply<v1::QuotaListResponse>};
}

Changes ChangesOf(std::string_view method) {
  switch (rpc::MethodAt(method).keys) {
    case rpc::Keys::kRange:
      return {Apply<etcdserverpb::RangeRequest>, Apply<etcdserverpb::RangeResponse>};
    case rpc::Keys::kRangeStream:
      return {Apply<etcdserverpb::RangeRequest>, Apply<etcdserverpb::RangeStreamResponse>};
    case rpc::Keys::kPut:
      return {Apply<etcdserverpb::PutRequest>, Apply<etcdserverpb::PutResponse>};
    case rpc::Keys::kDeleteRange:
      return {Apply<etcdserverpb::DeleteRangeRequest>, Apply<etcdserverpb::DeleteRangeResponse>};
    case rpc::Keys::kTxn:
      return {Apply<etcdserverpb::TxnRequest>, Apply<etcdserverpb::TxnResponse>};
    case rpc::Keys::kLeaseTimeToLive:
      return {nullptr, Apply<etcdserverpb::LeaseTimeToLiveResponse>};
    case rpc::Keys::kUsage:
      return UsageChangesOf(method);
    case rpc::Keys::kNone:
      break;
  }
  return {};
}

}  // namespace

KeySpace::KeySpace(std::string prefix) : prefix_(std::move(prefix)), end_(EndOf(prefix_)) {}

void KeySpace::Enter(std::string* key, std::string* range_end) const {
  key->insert(0, prefix_);
  if (*range_end == kToTheEnd) {
    *range_end = end_;
  } else if (!range_end->empty()) {
    range_end->insert(0, prefix_);
  }
}

bool KeySpace::Leave(std::string* key) const {
  if (!key->starts_with(prefix_)) return false;
  key->erase(0, prefix_.size());
  return true;
}

bool KeySpace::EnterRequest(std::string_view method, std::string* body) const {
  if (empty()) return true;
  const Change change = ChangesOf(method).request;
  return change == nullptr || change(*this, body);
}

bool KeySpace::LeaveReply(std::string_view method, std::string* body) const {
  if (empty()) return true;
  const Change change = ChangesOf(method).reply;
  return change == nullptr || change(*this, body);
}

}  // namespace etcdd::proxy
