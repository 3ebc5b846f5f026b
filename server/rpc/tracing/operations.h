#pragma once

// The span that etcd has for a request, below that of its call: its name and attributes. They hold
// keys, and never a value. Thread-safe.

#include <optional>
#include <string_view>

#include "server/base/reply.h"
#include "server/rpc/tracing/span.h"

namespace etcdd::tracing {

struct Operation {
  enum class Ends { kWithCall, kWithHandler, kWithAnswer };

  Span span;
  Ends ends = Ends::kWithCall;
};

// Nothing when etcd has no span for this message of this method, or the message is malformed.
std::optional<Operation> DescribeOperation(std::string_view method, std::string_view message);

// Adds what only the reply tells.
void DescribeReply(const base::Reply& reply, Span* span);

}  // namespace etcdd::tracing
