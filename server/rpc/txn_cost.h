#pragma once

// The memory that a Txn takes once it is parsed, estimated from its bytes. The pairs in its answer
// are not included (member/admission/read_admission.h).
//
// Thread-safe.

#include <cstdint>
#include <string_view>

namespace etcdd::rpc {

struct TxnCost {
  uint64_t parsed_bytes = 0;  // of one parsed copy
  uint64_t peak_bytes = 0;    // with what it takes to check it and to carry it out
  // For a refusal. peak_bytes adds up steps that do not overlap, and lists that may double.
  uint64_t likely_bytes = 0;
  bool writes = false;        // as !IsReadOnlyTxn
  bool reads = false;         // its answer may have pairs
  bool linearizable = false;  // one of its ranges is

  // Whether the parsed request may still exist while the answer waits for a reader.
  bool stays_parsed() const { return reads || !writes; }
  // Whether the member can answer it without the others.
  bool is_local() const { return !writes && !linearizable; }
};

// Allocates nothing. It ignores the bytes from a malformed field on, as no parser gets further.
TxnCost CostOfTxn(std::string_view body);

}  // namespace etcdd::rpc
