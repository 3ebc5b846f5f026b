#pragma once

// The messages of a watch between the proxy and a member, and its events as clients get them.
//
// Thread-safe: no state.

#include <compare>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "proto/rpc.pb.h"
#include "server/base/bytes.h"
#include "server/proxy/key_space.h"

namespace etcdd::proxy {

// Longer responses are cut up, where a member of default settings would for clients that ask for it
// (WATCH-040).
inline constexpr size_t kFragmentBytes = 2 << 20;

// What watches must have in common to get the same responses.
struct WatchSpec {
  std::string key;
  std::string range_end;
  bool prev_kv = false;
  bool no_put = false;
  bool no_delete = false;
  bool fragment = false;

  friend std::strong_ordering operator<=>(const WatchSpec&, const WatchSpec&) = default;
};

etcdserverpb::WatchRequest CreateRequest(const WatchSpec& spec, int64_t start_revision);

// With the keys as clients know them. False: it is no such message.
bool ParseWatchResponse(std::string_view message, const KeySpace& space,
                        etcdserverpb::WatchResponse* response);

struct EncodedEvents {
  base::Bytes fields;
  int64_t last_revision = 0;
};
// The events from `revision` on, as the fields of one response or more. Members of etcd answer with
// a thousand revisions of history at once, more than many clients take: between revisions they are
// cut for everybody, within one only with `fragment`.
std::vector<EncodedEvents> EncodeEvents(const etcdserverpb::WatchResponse& response,
                                        int64_t revision, bool fragment);

}  // namespace etcdd::proxy
