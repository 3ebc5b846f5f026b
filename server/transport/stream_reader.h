#pragma once

// Our end of a stream from another member, which we dial: asks for it, decodes what comes, and
// dials again whenever it breaks. It does so at once after a stream that stood: if the member
// refuses the connection, its process has ended, and nobody need wait for an election timeout.
//
// Confined to the loop.

#include <memory>
#include <string_view>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/net/timer_queue.h"
#include "server/transport/context.h"
#include "server/transport/peer_caller.h"
#include "server/transport/stream_codec.h"

namespace etcdd::transport {

class StreamReader final : private PeerCaller {
 public:
  // Both must outlive the reader.
  StreamReader(Context* context, PeerHost* host, StreamKind kind);
  StreamReader(const StreamReader&) = delete;
  StreamReader& operator=(const StreamReader&) = delete;

  void Start();
  // Nothing is delivered any more.
  void Stop();

 private:
  void Dial();
  void OnVerified(const net::Http1Headers& headers) override;
  void OnBody(std::string_view piece) override;
  void OnEnd() override;
  void OnFailed(const absl::Status& status) override;
  void OnRefused();
  // Ends this connection and dials again later.
  void Retry(const absl::Status& why);

  const StreamKind kind_;
  std::unique_ptr<StreamDecoder> decoder_;  // set: the stream stands
  absl::Duration redial_wait_;
  absl::Duration established_at_;
  absl::Duration heard_at_;
  bool just_lost_ = false;  // a stream stood, and no dial has told since whether the member runs
  bool stopped_ = true;
  net::Timer redial_timer_;
};

}  // namespace etcdd::transport
