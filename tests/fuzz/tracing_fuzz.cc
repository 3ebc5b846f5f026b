// The header by which a caller passes on its trace, and keys as text of a span.

#include <string>
#include <string_view>

#include "absl/strings/str_format.h"
#include "server/base/check.h"
#include "server/base/text/utf8.h"
#include "server/rpc/tracing/span.h"
#include "tests/fuzz/driver.h"

namespace etcdd::tracing {
namespace {

bool FuzzTraceParent(std::string_view input) {
  const std::string text = AsText(input);
  ETCDD_CHECK(base::IsUtf8(text) && text.size() <= kTextBytesMax);
  const auto parent = ParseTraceParent(input);
  if (!parent.has_value()) return false;
  ETCDD_CHECK(input.substr(2).starts_with(
      absl::StrFormat("-%016x%016x-%016x-", parent->trace.high, parent->trace.low, parent->span)));
  return true;
}

const testing::Target kTraceParentTarget("traceparent", FuzzTraceParent);

}  // namespace
}  // namespace etcdd::tracing
