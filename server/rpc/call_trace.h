#pragma once

// The interface through which services report the steps of a traced call (server/rpc/tracing). An
// untraced call has a null trace, and costs only the check for that.
//
// Confined to the loop.

#include <memory>
#include <string_view>

#include "absl/status/status.h"
#include "server/base/reply.h"

namespace etcdd::rpc {

class CallTrace {
 public:
  virtual ~CallTrace() = default;

  // A handler is about to get the request, or the next message of a stream.
  virtual void OnMessage(std::string_view message) = 0;
  // Between these, whatever the member proposes or reads is for this call.
  virtual void OnHandlerBegin() = 0;
  virtual void OnHandlerEnd() = 0;
  virtual void OnSent() = 0;
  // Also from within a handler. Later calls of these methods have no effect.
  virtual void OnEnd(absl::StatusCode code, const base::Reply& reply) = 0;
};

// Lives while a handler runs. It shares the trace, since the call may end and be used again.
class TracedHandler {
 public:
  explicit TracedHandler(const std::shared_ptr<CallTrace>& trace) {
    if (trace == nullptr) return;
    trace_ = trace;
    trace_->OnHandlerBegin();
  }
  ~TracedHandler() {
    if (trace_ != nullptr) trace_->OnHandlerEnd();
  }
  TracedHandler(const TracedHandler&) = delete;
  TracedHandler& operator=(const TracedHandler&) = delete;

  void OnMessage(std::string_view message) const {
    if (trace_ != nullptr) trace_->OnMessage(message);
  }

 private:
  std::shared_ptr<CallTrace> trace_;
};

}  // namespace etcdd::rpc
