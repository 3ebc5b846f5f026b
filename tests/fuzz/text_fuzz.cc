// Short texts: URLs, numbers, durations, versions, names. What is read and written reads the same,
// and two parsers of one thing agree.

#include <string>
#include <string_view>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "cmd/etcdd-bench/values.h"
#include "cmd/etcdd/flag_values.h"
#include "server/auth/token_options.h"
#include "server/base/abseil.h"
#include "server/base/check.h"
#include "server/base/log.h"
#include "server/base/text/json_string.h"
#include "server/base/text/kernel_files.h"
#include "server/base/text/utf8.h"
#include "server/config/config.h"
#include "server/config/url.h"
#include "server/http/base64.h"
#include "server/http/target.h"
#include "server/membership/etcd_release.h"
#include "server/net/dialer.h"
#include "server/net/listen_url.h"
#include "server/net/socket_address.h"
#include "server/net/tls/name_syntax.h"
#include "server/transport/identity.h"
#include "snap/db_file.h"
#include "snap/snapshot_file.h"
#include "tests/fuzz/driver.h"
#include "wal/segment.h"

namespace etcdd::testing {
namespace {

bool FuzzUrl(std::string_view input) {
  server::ParseUrlList(input).IgnoreError();
  server::ParseInitialCluster(std::string(input)).IgnoreError();
  net::ParseListenUrl(input).IgnoreError();
  net::ParseDialUrl(input).IgnoreError();
  net::HostOfUri(Abseil(input));
  net::ParseMailbox(Abseil(input));
  net::ParseIpAddress(Abseil(input));
  http::ParseTarget(input);
  if (const auto cleaned = http::CleanedTarget(input)) {
    ETCDD_CHECK(!http::CleanedTarget(*cleaned).has_value());
  }

  const auto url = server::ParseUrl(input);
  if (!url.ok()) return false;
  server::CheckBindable(*url).IgnoreError();
  const std::string text = url->ToString();
  const auto again = server::ParseUrl(text);
  ETCDD_CHECK(again.ok() && *again == *url);
  // A Url keeps the host as written. Listeners and dialers decode the zone of an IPv6 address.
  const std::string decoded = net::UnescapeZone(url->host);
  if (const auto listen = net::ParseListenUrl(text); listen.ok()) {
    ETCDD_CHECK(listen->tls == url->IsTls() && listen->unix_socket == url->IsUnix());
    ETCDD_CHECK(url->IsUnix() || (listen->host == decoded && listen->port == url->port));
  }
  if (const auto dial = net::ParseDialUrl(text); dial.ok()) {
    ETCDD_CHECK(dial->tls == url->IsTls());
    const std::string& host = url->address.starts_with('[') ? decoded : url->host;
    ETCDD_CHECK(url->IsUnix() || (dial->host == host && dial->port == url->port));
  }
  return true;
}

void CheckVersions(std::string_view input) {
  transport::ParseVersion(input);
  if (const auto version = membership::ParseVersion(input)) {
    ETCDD_CHECK(membership::ParseVersion(membership::ClusterVersionText(*version)) == version);
  }
  if (const auto level = membership::ParseFeatureLevel(input)) {
    ETCDD_CHECK(membership::ParseFeatureLevel(membership::FeatureLevelText(*level)) == level);
  }
  if (const auto release = membership::ParseRelease(input); release.ok()) {
    const auto again = membership::ParseRelease(membership::ReleaseText(*release));
    ETCDD_CHECK(again.ok() && *again == *release);
  }
}

void CheckNames(std::string_view input) {
  if (const auto id = transport::ParseId(input)) {
    ETCDD_CHECK(transport::ParseId(base::LogId(*id)) == id);
  }
  if (const auto id = snap::ParseSnapshotName(input)) {
    ETCDD_CHECK(snap::ParseSnapshotName(snap::FormatSnapshotName(*id)) == id);
  }
  snap::ParseDbName(input);
  wal::ParseSegmentName(input);
}

void CheckEncodings(std::string_view input) {
  http::DecodeBase64(input);
  ETCDD_CHECK(http::DecodeBase64(absl::Base64Escape(Abseil(input))) == input);
  ETCDD_CHECK(http::DecodeBase64(absl::WebSafeBase64Escape(Abseil(input))) == input);
  std::string json;
  base::AppendJsonString(input, &json);
  ETCDD_CHECK(base::IsUtf8(json));
}

bool FuzzValues(std::string_view input) {
  CheckVersions(input);
  CheckNames(input);
  CheckEncodings(input);
  auth::ParseTokenOptions(input).IgnoreError();
  cmd::ParseFeatureGates(input).IgnoreError();
  bench::ParseValueSizes(input).IgnoreError();
  base::StatField(std::string(input), 14);
  base::NumberBehind("VmRSS:", std::string(input));
  if (const auto number = cmd::ParseUint(input, INT64_MAX); number.ok()) {
    ETCDD_CHECK(cmd::ParseInt(input) == absl::StatusOr<int64_t>(static_cast<int64_t>(*number)));
  }
  if (const auto number = cmd::ParseInt(input); number.ok()) {
    ETCDD_CHECK(cmd::ParseInt(absl::StrCat(*number)) == number);
  }
  const auto duration = cmd::ParseDuration(input);
  ETCDD_CHECK(!duration.ok() || cmd::ParseDuration(base::LogDuration(*duration)) == duration);
  return duration.ok();
}

const Target kUrlTarget("url", FuzzUrl);
const Target kValuesTarget("values", FuzzValues);

}  // namespace
}  // namespace etcdd::testing
