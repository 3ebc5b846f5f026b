#include "tests/sim/recorder.h"

#include <utility>

#include "server/base/check.h"

namespace etcdd::sim {

Recorder::Recorder(mvcc::WatchHub* hub, int64_t from_revision,
                   std::function<void(const etcdserverpb::WatchResponse&)> on_response)
    : on_response_(std::move(on_response)), stream_(hub->NewStream(this)) {
  mvcc::WatchCreate everything;
  everything.key = std::string(1, '\0');
  everything.range_end = everything.key;
  everything.start_revision = from_revision;
  stream_->Create(everything);
}

bool Recorder::Send(std::string_view head, const base::Bytes& events) {
  etcdserverpb::WatchResponse response;
  ETCDD_CHECK(response.ParseFromString(std::string(head).append(events.view())));
  on_response_(response);
  return true;
}

}  // namespace etcdd::sim
