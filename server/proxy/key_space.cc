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

// --- requests

template <typename Request>
void EnterRange(const KeySpace& space, Request* request) {
  if (!request->key().empty()) space.Enter(request->mutable_key(), request->mutable_range_end());
}

void EnterKey(const KeySpace& space, std::string* key) {
  std::string none;
  if (!key->empty()) space.Enter(key, &none);
}

void EnterAll(const KeySpace& space, etcdserverpb::TxnRequest* txn);

void EnterAll(const KeySpace& space, RepeatedPtrField<etcdserverpb::RequestOp>* ops) {
  for (etcdserverpb::RequestOp& op : *ops) {
    if (op.has_request_range()) EnterRange(space, op.mutable_request_range());
    if (op.has_request_delete_range()) EnterRange(space, op.mutable_request_delete_range());
    if (op.has_request_put()) EnterKey(space, op.mutable_request_put()->mutable_key());
    if (op.has_request_txn()) EnterAll(space, op.mutable_request_txn());
  }
}

void EnterAll(const KeySpace& space, etcdserverpb::TxnRequest* txn) {
  for (etcdserverpb::Compare& compare : *txn->mutable_compare()) EnterRange(space, &compare);
  EnterAll(space, txn->mutable_success());
  EnterAll(space, txn->mutable_failure());
}

// --- replies

void LeavePairs(const KeySpace& space, RepeatedPtrField<mvccpb::KeyValue>* pairs) {
  for (mvccpb::KeyValue& pair : *pairs) space.Leave(pair.mutable_key());
}

void LeaveAll(const KeySpace& space, etcdserverpb::TxnResponse* txn) {
  for (etcdserverpb::ResponseOp& op : *txn->mutable_responses()) {
    if (op.has_response_range()) LeavePairs(space, op.mutable_response_range()->mutable_kvs());
    if (op.has_response_delete_range()) {
      LeavePairs(space, op.mutable_response_delete_range()->mutable_prev_kvs());
    }
    if (op.has_response_put() && op.response_put().has_prev_kv()) {
      space.Leave(op.mutable_response_put()->mutable_prev_kv()->mutable_key());
    }
    if (op.has_response_txn()) LeaveAll(space, op.mutable_response_txn());
  }
}

// --- by method

using Change = bool (*)(const KeySpace& space, std::string* body);

template <typename Message, void (*change)(const KeySpace&, Message*)>
bool Apply(const KeySpace& space, std::string* body) {
  Message message;
  if (!proto::Parse(*body, &message)) return false;
  change(space, &message);
  return message.SerializeToString(body);
}

struct Changes {
  Change request = nullptr;
  Change reply = nullptr;
};

void EnterPut(const KeySpace& space, etcdserverpb::PutRequest* put) {
  EnterKey(space, put->mutable_key());
}
void LeavePut(const KeySpace& space, etcdserverpb::PutResponse* put) {
  if (put->has_prev_kv()) space.Leave(put->mutable_prev_kv()->mutable_key());
}
void LeaveRange(const KeySpace& space, etcdserverpb::RangeResponse* range) {
  LeavePairs(space, range->mutable_kvs());
}
void LeaveRangeStream(const KeySpace& space, etcdserverpb::RangeStreamResponse* piece) {
  LeavePairs(space, piece->mutable_range_response()->mutable_kvs());
}
void LeaveDelete(const KeySpace& space, etcdserverpb::DeleteRangeResponse* deleted) {
  LeavePairs(space, deleted->mutable_prev_kvs());
}
void LeaveLease(const KeySpace& space, etcdserverpb::LeaseTimeToLiveResponse* lease) {
  RepeatedPtrField<std::string> inside;
  for (std::string& key : *lease->mutable_keys()) {
    if (space.Leave(&key)) inside.Add(std::move(key));
  }
  lease->mutable_keys()->Swap(&inside);
}

// An empty prefix is the whole namespace.
template <typename Request>
void EnterPrefix(const KeySpace& space, Request* request) {
  std::string no_end;
  space.Enter(request->mutable_prefix(), &no_end);
}
void EnterLevel(const KeySpace& space, v1::UsageListRequest* list) {
  EnterPrefix(space, list);
  std::string no_end;
  if (list->has_after()) space.Enter(list->mutable_after()->mutable_name(), &no_end);
}
void LeaveLevel(const KeySpace& space, v1::UsageListResponse* level) {
  space.Leave(level->mutable_total()->mutable_name());
  for (v1::UsageEntry& entry : *level->mutable_entries()) space.Leave(entry.mutable_name());
}
void EnterSearch(const KeySpace& space, v1::UsageSearchRequest* search) {
  EnterPrefix(space, search);
  EnterKey(space, search->mutable_from());
}
void LeaveSearch(const KeySpace& space, v1::UsageSearchResponse* found) {
  space.Leave(found->mutable_next());
  for (v1::UsageEntry& key : *found->mutable_keys()) space.Leave(key.mutable_name());
}
void LeaveQuotas(const KeySpace& space, v1::QuotaListResponse* list) {
  RepeatedPtrField<v1::QuotaStatus> inside;
  for (v1::QuotaStatus& quota : *list->mutable_quotas()) {
    if (space.Leave(quota.mutable_prefix())) inside.Add(std::move(quota));
  }
  list->mutable_quotas()->Swap(&inside);
}

Changes UsageChangesOf(std::string_view method) {
  if (method == "/etcdd.v1.Usage/List") {
    return {Apply<v1::UsageListRequest, EnterLevel>, Apply<v1::UsageListResponse, LeaveLevel>};
  }
  if (method == "/etcdd.v1.Usage/Search") {
    return {Apply<v1::UsageSearchRequest, EnterSearch>,
            Apply<v1::UsageSearchResponse, LeaveSearch>};
  }
  if (method == "/etcdd.v1.Quota/Set") {
    return {Apply<v1::QuotaSetRequest, EnterPrefix<v1::QuotaSetRequest>>, nullptr};
  }
  if (method == "/etcdd.v1.Quota/Remove") {
    return {Apply<v1::QuotaRemoveRequest, EnterPrefix<v1::QuotaRemoveRequest>>, nullptr};
  }
  return {nullptr, Apply<v1::QuotaListResponse, LeaveQuotas>};
}

Changes ChangesOf(std::string_view method) {
  switch (rpc::MethodAt(method).keys) {
    case rpc::Keys::kRange:
      return {Apply<etcdserverpb::RangeRequest, EnterRange<etcdserverpb::RangeRequest>>,
              Apply<etcdserverpb::RangeResponse, LeaveRange>};
    case rpc::Keys::kRangeStream:
      return {Apply<etcdserverpb::RangeRequest, EnterRange<etcdserverpb::RangeRequest>>,
              Apply<etcdserverpb::RangeStreamResponse, LeaveRangeStream>};
    case rpc::Keys::kPut:
      return {Apply<etcdserverpb::PutRequest, EnterPut>,
              Apply<etcdserverpb::PutResponse, LeavePut>};
    case rpc::Keys::kDeleteRange:
      return {Apply<etcdserverpb::DeleteRangeRequest, EnterRange<etcdserverpb::DeleteRangeRequest>>,
              Apply<etcdserverpb::DeleteRangeResponse, LeaveDelete>};
    case rpc::Keys::kTxn:
      return {Apply<etcdserverpb::TxnRequest, EnterAll>,
              Apply<etcdserverpb::TxnResponse, LeaveAll>};
    case rpc::Keys::kLeaseTimeToLive:
      return {nullptr, Apply<etcdserverpb::LeaseTimeToLiveResponse, LeaveLease>};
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
