#include "server/apply/request_reader.h"

#include <algorithm>
#include <climits>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "proto/parse.h"
#include "proto/parse_request.h"
#include "proto/raft_internal.pb.h"
#include "proto/usage.pb.h"
#include "server/apply/txn_ops.h"
#include "server/apply/wide_txn.h"
#include "server/membership/member.h"

namespace etcdd::apply {
namespace {

using etcdserverpb::RequestOp;
using etcdserverpb::TxnRequest;
using google::protobuf::Message;

struct Kind {
  Kind(std::string field_name, const Message& message)
      : name(std::move(field_name)), prototype(&message), plain(message.GetDescriptor()) {}
  std::string name;
  const Message* prototype;
  proto::PlainCheck plain;
};

// Null: this release does not know it.
const Kind* Find(RequestKind kind) {
  static const auto* const kinds = [] {
    auto* all = new std::map<RequestKind, Kind>;
    const auto& entry = etcdserverpb::InternalRaftRequest::default_instance();
    for (int i = 0; i < entry.GetDescriptor()->field_count(); ++i) {
      const auto* field = entry.GetDescriptor()->field(i);
      if (field->message_type() == nullptr || field->name() == "header") continue;
      all->try_emplace(static_cast<RequestKind>(field->number()), field->name(),
                       entry.GetReflection()->GetMessage(entry, field));
    }
    all->try_emplace(RequestKind::kQuotaChange, "quota_change",
                     v1::QuotaChange::default_instance());
    return all;
  }();
  const auto found = kinds->find(kind);
  return found == kinds->end() ? nullptr : &found->second;
}

// Null: it cannot be read.
OwnedMessage<Message> ReadMessage(RequestKind kind, std::string_view body, bool of_old_etcd) {
  const Kind* const known = Find(kind);
  if (known == nullptr || body.size() > INT_MAX) return nullptr;
  const bool is_wide = kind == RequestKind::kTxn && IsWideTxn(body);
  OwnedMessage<Message> message(is_wide ? NewWideTxn().release() : known->prototype->New());
  // The library is faster, and reads nearly every request of these kinds, which hold no text.
  const bool try_library = kind >= RequestKind::kTxn && kind <= RequestKind::kLeaseCheckpoint &&
                           (!of_old_etcd || known->plain.DepthOf(body).has_value());
  const bool read =
      (try_library && message->ParseFromArray(body.data(), static_cast<int>(body.size()))) ||
      proto::ParseKnownFields(body, message.get());
  return read ? std::move(message) : nullptr;
}

std::string PlainPut(const PutView& put) {
  etcdserverpb::PutRequest plain;
  plain.set_key(std::string(put.key));
  plain.set_value(std::string(put.value));
  plain.set_lease(put.lease);
  plain.set_prev_kv(put.prev_kv);
  plain.set_ignore_value(put.ignore_value);
  plain.set_ignore_lease(put.ignore_lease);
  return plain.SerializeAsString();
}

std::string PlainDeleteRange(const DeleteRangeView& erase) {
  etcdserverpb::DeleteRangeRequest plain;
  plain.set_key(std::string(erase.key));
  plain.set_range_end(std::string(erase.range_end));
  plain.set_prev_kv(erase.prev_kv);
  return plain.SerializeAsString();
}

// The request as the parser reads it by which a member validates this kind, written anew.
std::optional<std::string> Rewritten(RequestKind kind, const Kind& known, std::string_view body) {
  if (kind == RequestKind::kPut) {
    const auto put = ParsePut(body);
    return put ? std::optional(PlainPut(*put)) : std::nullopt;
  }
  if (kind == RequestKind::kDeleteRange) {
    const auto erase = ParseDeleteRange(body);
    return erase ? std::optional(PlainDeleteRange(*erase)) : std::nullopt;
  }
  const std::unique_ptr<Message> message(known.prototype->New());
  if (!proto::ParseRequest(body, message.get())) return std::nullopt;
  message->DiscardUnknownFields();
  std::string plain = message->SerializeAsString();
  // The library cuts a tag to 32 bits, and so may find a field that the client did not send.
  const bool alike =
      proto::ParseKnownFields(body, message.get()) && message->SerializeAsString() == plain;
  return alike ? std::optional(std::move(plain)) : std::nullopt;
}

bool HasEmptyKey(const TxnRequest& txn) {
  const auto compares_one = [](const TxnRequest& each) {
    return std::ranges::any_of(each.compare(), [](const auto& one) { return one.key().empty(); });
  };
  return compares_one(txn) || AnyOp(txn, [&](const RequestOp& op) {
           return (op.has_request_range() && op.request_range().key().empty()) ||
                  (op.has_request_put() && op.request_put().key().empty()) ||
                  (op.has_request_delete_range() && op.request_delete_range().key().empty()) ||
                  (op.has_request_txn() && compares_one(op.request_txn()));
         });
}

bool KnowsAllOperations(const TxnRequest& txn) {
  return !AnyOp(
      txn, [](const RequestOp& op) { return op.request_case() == RequestOp::REQUEST_NOT_SET; });
}

bool ReadV2(std::string_view body, V2RequestView* request) {
  const auto read = ParseV2Request(body);
  if (!read) return false;
  *request = *read;
  return read->method != "PUT" || !membership::MemberIdFromAttributesPath(read->path) ||
         membership::AttributesFromJson(read->value).ok();
}

// Members write these themselves, some with a field that only etcdd knows.
bool IsAboutTheCluster(RequestKind kind) { return kind >= RequestKind::kClusterVersionSet; }

absl::Status NotForTheLog(RequestKind kind) {
  return absl::InvalidArgumentError(absl::StrCat("etcdserver: members could not read this request ",
                                                 "from their log: ", UnreadableRequestText(kind)));
}

}  // namespace

void MessageDeleter::operator()(Message* message) const {
  if (const google::protobuf::Arena* const arena = message->GetArena()) {
    delete arena;
  } else {
    delete message;
  }
}

OwnedMessage<TxnRequest> NewWideTxn() {
  // jemalloc joins larger blocks when they are freed, and then does not cut them up again.
  google::protobuf::ArenaOptions options;
  options.start_block_size = options.max_block_size = 8 << 10;
  auto arena = std::make_unique<google::protobuf::Arena>(options);
  return OwnedMessage<TxnRequest>(
      google::protobuf::Arena::CreateMessage<TxnRequest>(arena.release()));
}

std::optional<ParsedRequest> ReadRequest(RequestKind kind, std::string_view body,
                                         bool of_old_etcd) {
  std::optional<ParsedRequest> parsed(std::in_place);
  if (kind == RequestKind::kPut) {
    if (const auto put = ParsePut(body)) {
      parsed->put = *put;
      return parsed;
    }
  } else if (kind == RequestKind::kDeleteRange) {
    if (const auto erase = ParseDeleteRange(body)) {
      parsed->delete_range = *erase;
      return parsed;
    }
  } else if (kind == RequestKind::kV2) {
    if (!ReadV2(body, &parsed->v2)) parsed.reset();
    return parsed;
  }
  parsed->message = ReadMessage(kind, body, of_old_etcd);
  if (parsed->message == nullptr ||
      (kind == RequestKind::kTxn && !KnowsAllOperations(parsed->as<TxnRequest>()))) {
    parsed.reset();
  } else if (kind == RequestKind::kPut) {
    const auto& put = parsed->as<etcdserverpb::PutRequest>();
    parsed->put = {put.key(),     put.value(),        put.lease(),
                   put.prev_kv(), put.ignore_value(), put.ignore_lease()};
  } else if (kind == RequestKind::kDeleteRange) {
    const auto& erase = parsed->as<etcdserverpb::DeleteRangeRequest>();
    parsed->delete_range = {erase.key(), erase.range_end(), erase.prev_kv()};
  }
  return parsed;
}

bool HasEmptyKey(RequestKind kind, const ParsedRequest& request) {
  return (kind == RequestKind::kPut && request.put.key.empty()) ||
         (kind == RequestKind::kDeleteRange && request.delete_range.key.empty()) ||
         (kind == RequestKind::kTxn && HasEmptyKey(request.as<TxnRequest>()));
}

absl::StatusOr<LogBody> BodyForLog(RequestKind kind, std::string_view body) {
  const Kind* const known = Find(kind);
  if (known == nullptr) return NotForTheLog(kind);
  std::optional<std::string> rewritten;
  const bool may_hold_text = kind > RequestKind::kLeaseCheckpoint;
  if (may_hold_text || !known->plain.DepthOf(body)) {
    rewritten = Rewritten(kind, *known, body);
    if (!rewritten || !known->plain.DepthOf(*rewritten)) return NotForTheLog(kind);
    if (IsAboutTheCluster(kind)) rewritten.reset();
  }
  // ReadRequest reads every plain Txn, and would build it a second time.
  if (kind != RequestKind::kTxn && !ReadRequest(kind, rewritten ? *rewritten : body)) {
    return NotForTheLog(kind);
  }
  return LogBody{std::move(rewritten)};
}

absl::Status UnreadableEntry(uint64_t index, uint64_t term, std::string_view what) {
  return absl::UnimplementedError(absl::StrCat(
      "cannot read entry ", index, " of term ", term, " in the log: ", std::string(what),
      ". Other members may have applied it, so it is not skipped. Start this member with a newer "
      "release of etcdd, or replace it by a member that runs the program which wrote the entry"));
}

std::string UnreadableRequestText(RequestKind kind) {
  if (kind == RequestKind::kNone) return "it holds no request";
  if (kind == RequestKind::kV2) return "its request of kind v2 is malformed";
  const Kind* const known = Find(kind);
  if (known == nullptr) {
    return absl::StrCat("its request is of the unknown kind ", static_cast<uint32_t>(kind));
  }
  return absl::StrCat("its request of kind ", known->name,
                      " is malformed, too deep, or has an unknown operation");
}

}  // namespace etcdd::apply
