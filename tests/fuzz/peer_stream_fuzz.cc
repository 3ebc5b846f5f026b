// Feeds arbitrary bytes to the readers of both peer streams, in pieces. Whatever they are, a reader
// returns or refuses; the pieces make no difference; what it returns can be written again.

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "raft/codec.h"
#include "server/base/check.h"
#include "server/transport/stream_codec.h"
#include "tests/fuzz/driver.h"

namespace etcdd::transport {
namespace {

struct Outcome {
  bool ok = true;
  std::vector<std::string> messages;  // encoded again
  friend bool operator==(const Outcome&, const Outcome&) = default;
};

Outcome ReadStream(StreamKind kind, std::string_view bytes, size_t piece) {
  Outcome outcome;
  const auto decoder = NewStreamDecoder(kind, 2, 1);
  while (outcome.ok && !bytes.empty()) {
    const absl::Status status =
        decoder->Feed(bytes.substr(0, piece), [&](raft::Message message) {
          std::string encoded;
          raft::AppendEncoded(message, &encoded);
          outcome.messages.push_back(std::move(encoded));
          return true;
        });
    outcome.ok = status.ok();
    bytes.remove_prefix(std::min(piece, bytes.size()));
  }
  return outcome;
}

bool FuzzPeerStream(std::string_view bytes) {
  bool taken = false;
  for (const StreamKind kind : {StreamKind::kMessage, StreamKind::kMsgApp}) {
    const Outcome whole = ReadStream(kind, bytes, std::max<size_t>(bytes.size(), 1));
    ETCDD_CHECK(whole == ReadStream(kind, bytes, 1));
    ETCDD_CHECK(whole == ReadStream(kind, bytes, 13));
    taken = taken || !whole.messages.empty();
  }
  return taken;
}

const testing::Target kPeerStreamTarget("peer_stream", FuzzPeerStream);

}  // namespace
}  // namespace etcdd::transport
