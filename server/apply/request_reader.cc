#include "server/apply/request_reader.h"

#include <climits>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "proto/parse.h"
#include "proto/raft_internal.pb.h"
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
    return all;
  }();
  const auto found = kinds->find(kind);
  return found == kinds->end() ? nullptr : &found->second;
}

// Null: it cannot be read.
std::unique_ptr<Message> ReadMessage(RequestKind kind, std::string_view body) {
  const Kind* const known = Find(kind);
  if (known == nullptr || body.size() > INT_MAX) return nullptr;
  std::unique_ptr<Message> message(known->prototype->New());
  // The library is faster, and reads nearly every Txn.
  const bool read = (kind == RequestKind::kTxn &&
                     message->ParseFromArray(body.data(), static_cast<int>(body.size()))) ||
                    proto::ParseKnownFields(body, message.get());
  return read ? std::move(message) : nullptr;
}

bool KnowsAllOperations(const TxnRequest& txn) {
  for (const auto* ops : {&txn.success(), &txn.failure()}) {
    for (const RequestOp& op : *ops) {
      if (op.request_case() == RequestOp::REQUEST_NOT_SET) return false;
      if (op.has_request_txn() && !KnowsAllOperations(op.request_txn())) return false;
    }
  }
  return true;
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

std::optional<ParsedRequest> ReadRequest(RequestKind kind, std::string_view body) {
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
  parsed->message = ReadMessage(kind, body);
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

absl::StatusOr<LogBody> BodyForLog(RequestKind kind, std::string_view body) {
  const Kind* const known = Find(kind);
  if (known == nullptr) return NotForTheLog(kind);
  const std::optional<int> depth = known->plain.DepthOf(body);
  // ReadRequest reads every plain Txn, and would build it a second time.
  if (depth && kind == RequestKind::kTxn) return LogBody{std::nullopt, *depth};
  std::optional<ParsedRequest> parsed = ReadRequest(kind, body);
  if (!parsed) return NotForTheLog(kind);
  if (depth && kind <= RequestKind::kLeaseCheckpoint) return LogBody{std::nullopt, *depth};

  // What is left is not plain, or may hold text.
  const auto message = parsed->message ? std::move(parsed->message) : ReadMessage(kind, body);
  if (message == nullptr) return NotForTheLog(kind);
  message->DiscardUnknownFields();
  std::string plain = message->SerializeAsString();
  const std::optional<int> plain_depth = known->plain.DepthOf(plain);
  if (!plain_depth || !proto::Parse(plain, message.get())) return NotForTheLog(kind);
  if (IsAboutTheCluster(kind)) return LogBody{std::nullopt, *plain_depth};
  return LogBody{std::move(plain), *plain_depth};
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
