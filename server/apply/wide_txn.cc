#include "server/apply/wide_txn.h"

#include <cstdint>
#include <optional>

#include "proto/rpc.pb.h"
#include "server/base/coding.h"

namespace etcdd::apply {
namespace {

// Returns the field's number, or 0 unless it is a message.
uint64_t TakeMessage(std::string_view* from, std::string_view* message) {
  const uint64_t tag = base::TakeVarint(from).value_or(0);
  const std::optional<uint64_t> size = base::TakeVarint(from);
  if (tag != base::BytesTag(static_cast<uint32_t>(tag / 8)) || !size || *size > from->size()) {
    return 0;
  }
  *message = from->substr(0, *size);
  from->remove_prefix(*size);
  return tag / 8;
}

bool HasAtMost(std::string_view txn, size_t* parts) {
  for (std::string_view part; !txn.empty();) {
    const uint64_t list = TakeMessage(&txn, &part);
    if (list == 0 || (*parts)-- == 0) return false;
    if (list == etcdserverpb::TxnRequest::kCompareFieldNumber || part.empty()) continue;
    std::string_view request;
    const uint64_t kind = TakeMessage(&part, &request);
    if (kind == 0 || !part.empty()) return false;
    if (kind == etcdserverpb::RequestOp::kRequestTxnFieldNumber && !HasAtMost(request, parts)) {
      return false;
    }
  }
  return true;
}

}  // namespace

bool IsWideTxn(std::string_view body) {
  size_t parts = kNarrowTxnPartsMax;
  return body.size() > 2 * parts && !HasAtMost(body, &parts);  // each has a tag and a length
}

}  // namespace etcdd::apply
