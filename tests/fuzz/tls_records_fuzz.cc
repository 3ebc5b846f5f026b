// Feeds the record layer of TLS 1.3. No guess passes a tag, so the other side has the keys: the
// first byte of each part says what it does with the rest.

#include <string>

#include "server/base/check.h"
#include "tests/fuzz/driver.h"
#include "tests/server/net/record_forger.h"

namespace etcdd::testing {
namespace {

bool FuzzTlsRecords(std::string_view input) {
  const size_t choice = TakeByte(&input);
  const size_t piece_bytes = 1 + TakeByte(&input) * 67;
  const size_t capacity = 1 + TakeByte(&input) * 67;
  net::Tls13Session session = net::RecordForger::Session(choice % 2 == 1);
  session.cipher = static_cast<net::Aead::Cipher>(choice / 2 % 3);
  net::RecordForger whole(session);
  net::RecordForger cut(session);
  const Parts parts(input);
  std::string wire;
  std::string data;  // of all records that were sealed
  for (size_t i = 0; i < parts.size(); ++i) {
    std::string_view part = parts[i];
    const size_t action = TakeByte(&part);
    if (action == 'r') {  // raw
      wire += part;
      continue;
    }
    wire += whole.Seal(part);
    if (action == 'u') whole.UpdateKey();
    const size_t type = part.find_last_not_of('\0');
    if (type != std::string_view::npos && part[type] == 23) data += part.substr(0, type);
  }
  const net::IoResult end = whole.Deliver(wire);
  net::IoResult cut_end = net::IoResult::kWouldBlock;
  for (size_t at = 0; at < wire.size(); at += piece_bytes) {
    cut_end = cut.Deliver(std::string_view(wire).substr(at, piece_bytes), capacity);
  }
  // libFuzzer may learn a sealed record from comparisons, and send it raw.
  if (input.find('r') == std::string_view::npos) {
    ETCDD_CHECK(data.starts_with(whole.received()));
  }
  // The limit of records without data is for each Read.
  if (parts.size() <= net::kTlsControlRecordsPerReadMax) {
    ETCDD_CHECK(cut_end == end && cut.received() == whole.received());
  }
  return end != net::IoResult::kFailed && !whole.received().empty();
}

const Target kTlsRecordsTarget("tls_records", FuzzTlsRecords);

}  // namespace
}  // namespace etcdd::testing
