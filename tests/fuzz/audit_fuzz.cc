// What top and the audit log read: the keys of requests, summaries of other members, and lines.

#include <string>
#include <string_view>

#include "proto/parse.h"
#include "proto/rpc.pb.h"
#include "server/base/check.h"
#include "server/base/text/utf8.h"
#include "server/metrics/top/report.h"
#include "server/rpc/audit/chain.h"
#include "server/rpc/request_keys.h"
#include "tests/fuzz/driver.h"

namespace etcdd::audit {
namespace {

bool FuzzRequestKeys(std::string_view input) {
  for (const rpc::Method& method : rpc::Methods()) {
    rpc::ForEachKey(method, input, [](const rpc::KeyUse&) {});
  }
  etcdserverpb::DeleteRangeRequest request;
  if (!proto::Parse(input, &request)) return false;
  rpc::KeyUse seen;
  const bool whole =
      rpc::ForEachKey(rpc::Keys::kDeleteRange, input, [&](const rpc::KeyUse& use) { seen = use; });
  ETCDD_CHECK(whole && seen.key == request.key());
  ETCDD_CHECK(seen.key.empty() || seen.range_end == request.range_end());
  return true;
}

bool FuzzTopSummary(std::string_view input) {
  auto summary = top::ParseSummary(0, input);
  if (!summary.has_value()) return false;
  summary->Merge(top::Summary(*summary));
  v1::TopResponse response;
  top::Report(*summary, {}, &response);
  return true;
}

bool FuzzAuditLine(std::string_view input) {
  if (const auto line = ParseLine(input)) line->Field("previous");
  Event event;
  event.user = input;
  event.method = "m";
  event.AddKey({{}, input, {}});
  std::string body;
  Chain().Format(event, &body);
  std::string text;
  Chain().Append(body, &text);
  ETCDD_CHECK(base::IsUtf8(text) && text.find('\n') == text.size() - 1);
  text.pop_back();
  const auto made = ParseLine(text);
  ETCDD_CHECK(made.has_value() && Chain().Accept(*made));
  ETCDD_CHECK(made->Field("method") == "m" && made->Field("changed").empty());
  return ParseLine(input).has_value();
}

const testing::Target kRequestKeys("request_keys", FuzzRequestKeys);
const testing::Target kTopSummary("top_summary", FuzzTopSummary);
const testing::Target kAuditLine("audit_line", FuzzAuditLine);

}  // namespace
}  // namespace etcdd::audit
