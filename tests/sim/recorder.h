#pragma once

// The simulator's own watch of everything on one member. It is no client: it sits at the watch hub,
// needs no permission, and hears each response at once.
//
// Confined to the member's strand.

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "mvcc/watch/watch_hub.h"
#include "proto/rpc.pb.h"

namespace etcdd::sim {

class Recorder final : public mvcc::WatchSink {
 public:
  // `hub` outlives the recorder, which must not be destroyed from within `on_response`.
  Recorder(mvcc::WatchHub* hub, int64_t from_revision,
           std::function<void(const etcdserverpb::WatchResponse&)> on_response);

 private:
  bool Send(std::string_view head, const base::Bytes& events) override;

  const std::function<void(const etcdserverpb::WatchResponse&)> on_response_;
  const std::unique_ptr<mvcc::WatchStream> stream_;
};

}  // namespace etcdd::sim
