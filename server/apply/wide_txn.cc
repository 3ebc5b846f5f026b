#include "server/apply/wide_txn.h"

#include <cstdint>

#include "proto/rpc.pb.h"
#include "server/base/wire_fields.h"

namespace etcdd::apply {
namespace {

// Returns the field's number, or 0 unless it is a message.
uint64_t TakeMessage(std::string_view* from, std::string_view* message) {
  base::Field field;
  if (!base::TakeAnyField(from, &field) || !field.is_bytes() || !field.has_valid_number()) return 0;
  *message = field.content;
  return field.number;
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
