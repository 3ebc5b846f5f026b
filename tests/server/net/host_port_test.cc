// What each reader of "host:port" makes of odd addresses. They share the split but differ in what
// they accept, so a change of the split must leave every table as it is.

#include "server/base/text/host_port.h"

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "gtest/gtest.h"
#include "server/backup/objects/store_url.h"
#include "server/config/url.h"
#include "server/http/target.h"
#include "server/net/dialer.h"
#include "server/net/http1/http1.h"
#include "server/net/listen_url.h"
#include "server/net/tls/name_syntax.h"
#include "server/proxy/endpoint_choice.h"

namespace etcdd {
namespace {

// Pairs of an address and its result, in which "$" stands for the address.
using Table = std::vector<std::pair<std::string, std::string>>;

constexpr char kNoAddress[] = R"(URL address does not have the form "host:port": http://$)";
constexpr char kMissingPort[] = R"(cannot listen on "http://$": missing port)";
constexpr char kInvalidPort[] = R"(cannot listen on "http://$": invalid port)";
constexpr char kNeedsBrackets[] = R"(cannot listen on "http://$": IPv6 addresses need brackets)";
constexpr char kCannotDial[] = "cannot dial http://$";
constexpr char kBadEndpoint[] = R"(error parsing endpoint "$")";

void ExpectResults(std::string (*read)(const std::string&), const Table& table) {
  for (const auto& [address, result] : table) {
    EXPECT_EQ(read(address), absl::StrReplaceAll(result, {{"$", address}})) << address;
  }
}

std::string Refusal(const absl::Status& status) {
  EXPECT_TRUE(absl::IsInvalidArgument(status)) << status;
  return std::string(status.message());
}

std::string FlagUrl(const std::string& address) {
  const auto url = server::ParseUrl("http://" + address);
  return url.ok() ? absl::StrCat(url->host, " ", url->port) : Refusal(url.status());
}

std::string Listen(const std::string& address) {
  const auto url = net::ParseListenUrl("http://" + address);
  return url.ok() ? absl::StrCat(url->host, " ", url->port) : Refusal(url.status());
}

std::string Dial(const std::string& address) {
  const auto target = net::ParseDialUrl("http://" + address);
  return target.ok() ? absl::StrCat(target->host, " ", target->port) : Refusal(target.status());
}

std::string GatewayEndpoint(const std::string& address) {
  const auto found = proxy::ParseEndpoint(address);
  return found.ok() ? absl::StrCat(found->host, " ", found->port) : Refusal(found.status());
}

std::string RequestTarget(const std::string& address) {
  return net::IsRequestTarget("http://" + address + "/") ? "accepted" : "refused";
}

std::string HostHeader(const std::string& address) { return std::string(http::HostOf(address)); }

std::string WebUri(const std::string& address) {
  return net::HostOfUri("https://" + address).value_or("refused");
}

std::string OtherUri(const std::string& address) {
  return net::HostOfUri("spiffe://" + address).value_or("refused");
}

std::string S3Endpoint(const std::string& address) {
  const auto endpoint = objects::ParseEndpoint("http://" + address);
  return endpoint.ok() ? endpoint->host : "refused";
}

TEST(HostPortTest, AColonInBracketsBeginsThePortOnlyWhereOneIsExpected) {
  const base::HostPort optional = base::SplitHostPort("[::1]", base::PortIs::kOptional);
  EXPECT_EQ(optional.host, "[::1]");
  EXPECT_EQ(optional.port, std::nullopt);
  const base::HostPort expected = base::SplitHostPort("[::1]", base::PortIs::kExpected);
  EXPECT_EQ(expected.host, "[:");
  EXPECT_EQ(expected.port, "1]");
}

// Metrics and the check of a peer's certificate use the host of a remote address.
TEST(HostPortTest, InARemoteAddress) {
  const auto host = [](const std::string& address) {
    return std::string(base::SplitHostPort(address, base::PortIs::kExpected).host);
  };
  ExpectResults(host,
                {{"10.0.0.1:4000", "10.0.0.1"}, {"[::1]:4000", "[::1]"}, {"@", "@"}, {"", ""}});
}

TEST(HostPortTest, InAUrlOfAFlag) {
  const Table table = {
      {"a:80", "a 80"},
      {"a", kNoAddress},
      {"a:", kNoAddress},
      {":80", " 80"},
      {"", kNoAddress},
      {"a:0", "a 0"},
      {"a:65536", R"(parse "http://a:65536": invalid port ":65536" after host)"},
      {"a:+80", R"(parse "http://a:+80": invalid port ":+80" after host)"},
      {"a: 80", kNoAddress},
      {"a:x", R"(parse "http://a:x": invalid port ":x" after host)"},
      {"a:1:2", kNoAddress},
      {"::1", kNoAddress},
      {"::1:80", kNoAddress},
      {"[::1]:80", "::1 80"},
      {"[::1]", kNoAddress},
      {"[::1]:", kNoAddress},
      {"[::1]80", kNoAddress},
      {"[::1:80", kNoAddress},
      {"[a:80", kNoAddress},
      {"[a]:80", "a 80"},
      {"[a:b]", kNoAddress},
      {"[]:80", " 80"},
      {"a]:80", "a] 80"},
      {"[::1]:1:2", kNoAddress},
      {"[::1]:b]", R"(parse "http://[::1]:b]": invalid port ":b]" after host)"},
      {"[::1]x]:80", "::1]x 80"},
      {"[fe80::1%25eth0]:80", "fe80::1%25eth0 80"},
      {"[fe80::1%eth0]:80", "fe80::1%eth0 80"},
      {"[::1%25a]:b]:80", "::1%25a]:b 80"},
  };
  ExpectResults(FlagUrl, table);
}

TEST(HostPortTest, InAListenUrl) {
  const Table table = {
      {"a:80", "a 80"},
      {"a", kMissingPort},
      {"a:", kInvalidPort},
      {":80", " 80"},
      {"", kMissingPort},
      {"a:0", "a 0"},
      {"a:65536", kInvalidPort},
      {"a:+80", "a 80"},
      {"a: 80", "a 80"},
      {"a:x", kInvalidPort},
      {"a:1:2", kNeedsBrackets},
      {"::1", kNeedsBrackets},
      {"::1:80", kNeedsBrackets},
      {"[::1]:80", "::1 80"},
      {"[::1]", kInvalidPort},
      {"[::1]:", kInvalidPort},
      {"[::1]80", kInvalidPort},
      {"[::1:80", kNeedsBrackets},
      {"[a:80", "[a 80"},
      {"[a]:80", "a 80"},
      {"[a:b]", kInvalidPort},
      {"[]:80", " 80"},
      {"a]:80", "a] 80"},
      {"[::1]:1:2", kNeedsBrackets},
      {"[::1]:b]", kInvalidPort},
      {"[::1]x]:80", "::1]x 80"},
      {"[fe80::1%25eth0]:80", "fe80::1%eth0 80"},
      {"[fe80::1%eth0]:80", "fe80::1%eth0 80"},
      {"[::1%25a]:b]:80", "::1%a]:b 80"},
  };
  ExpectResults(Listen, table);
}

TEST(HostPortTest, InADialUrl) {
  const Table table = {
      {"a:80", "a 80"},
      {"a", "a 80"},
      {"a:", kCannotDial},
      {":80", kCannotDial},
      {"", kCannotDial},
      {"a:0", kCannotDial},
      {"a:65536", kCannotDial},
      {"a:+80", "a 80"},
      {"a: 80", "a 80"},
      {"a:x", kCannotDial},
      {"a:1:2", kCannotDial},
      {"::1", kCannotDial},
      {"::1:80", kCannotDial},
      {"[::1]:80", "::1 80"},
      {"[::1]", "::1 80"},
      {"[::1]:", kCannotDial},
      {"[::1]80", kCannotDial},
      {"[::1:80", kCannotDial},
      {"[a:80", kCannotDial},
      {"[a]:80", "a 80"},
      {"[a:b]", "a:b 80"},
      {"[]:80", kCannotDial},
      {"a]:80", "a] 80"},
      {"[::1]:1:2", kCannotDial},
      {"[::1]:b]", kCannotDial},
      {"[::1]x]:80", kCannotDial},
      {"[fe80::1%25eth0]:80", "fe80::1%eth0 80"},
      {"[fe80::1%eth0]:80", "fe80::1%eth0 80"},
      {"[::1%25a]:b]:80", kCannotDial},
  };
  ExpectResults(Dial, table);
}

TEST(HostPortTest, InAnEndpointOfTheGateway) {
  const Table table = {
      {"a:80", "a 80"},
      {"a", kBadEndpoint},
      {"a:", kBadEndpoint},
      {":80", " 80"},
      {"", kBadEndpoint},
      {"a:0", kBadEndpoint},
      {"a:65536", kBadEndpoint},
      {"a:+80", "a 80"},
      {"a: 80", "a 80"},
      {"a:x", kBadEndpoint},
      {"a:1:2", "a:1 2"},
      {"::1", ": 1"},
      {"::1:80", "::1 80"},
      {"[::1]:80", "::1 80"},
      {"[::1]", kBadEndpoint},
      {"[::1]:", kBadEndpoint},
      {"[::1]80", kBadEndpoint},
      {"[::1:80", "[::1 80"},
      {"[a:80", "[a 80"},
      {"[a]:80", "a 80"},
      {"[a:b]", kBadEndpoint},
      {"[]:80", " 80"},
      {"a]:80", "a] 80"},
      {"[::1]:1:2", "[::1]:1 2"},
      {"[::1]:b]", kBadEndpoint},
      {"[::1]x]:80", "::1]x 80"},
      {"[fe80::1%25eth0]:80", "fe80::1%eth0 80"},
      {"[fe80::1%eth0]:80", "fe80::1%eth0 80"},
      {"[::1%25a]:b]:80", "::1%a]:b 80"},
  };
  ExpectResults(GatewayEndpoint, table);
}

TEST(HostPortTest, InARequestTarget) {
  const Table table = {
      {"a:80", "accepted"},
      {"a", "accepted"},
      {"a:", "accepted"},
      {":80", "accepted"},
      {"", "accepted"},
      {"a:0", "accepted"},
      {"a:65536", "accepted"},
      {"a:+80", "refused"},
      {"a: 80", "refused"},
      {"a:x", "refused"},
      {"a:1:2", "refused"},
      {"::1", "refused"},
      {"::1:80", "refused"},
      {"[::1]:80", "accepted"},
      {"[::1]", "accepted"},
      {"[::1]:", "accepted"},
      {"[::1]80", "refused"},
      {"[::1:80", "refused"},
      {"[a:80", "refused"},
      {"[a]:80", "refused"},
      {"[a:b]", "refused"},
      {"[]:80", "refused"},
      {"a]:80", "accepted"},
      {"[::1]:1:2", "refused"},
      {"[::1]:b]", "refused"},
      {"[::1]x]:80", "refused"},
      {"[fe80::1%25eth0]:80", "accepted"},
      {"[fe80::1%eth0]:80", "refused"},
      {"[::1%25a]:b]:80", "accepted"},
  };
  ExpectResults(RequestTarget, table);
}

TEST(HostPortTest, InAHostHeader) {
  const Table table = {
      {"a:80", "a"},
      {"a", "a"},
      {"a:", "a"},
      {":80", ""},
      {"", ""},
      {"a:0", "a"},
      {"a:65536", "a"},
      {"a:+80", "a"},
      {"a: 80", "a"},
      {"a:x", "a"},
      {"a:1:2", "a:1:2"},
      {"::1", "::1"},
      {"::1:80", "::1:80"},
      {"[::1]:80", "::1"},
      {"[::1]", "[::1]"},
      {"[::1]:", "::1"},
      {"[::1]80", "[::1]80"},
      {"[::1:80", "[::1:80"},
      {"[a:80", "[a"},
      {"[a]:80", "a"},
      {"[a:b]", "[a"},
      {"[]:80", ""},
      {"a]:80", "a]"},
      {"[::1]:1:2", "[::1]:1:2"},
      {"[::1]:b]", "::1"},
      {"[::1]x]:80", "::1]x"},
      {"[fe80::1%25eth0]:80", "fe80::1%25eth0"},
      {"[fe80::1%eth0]:80", "fe80::1%eth0"},
      {"[::1%25a]:b]:80", "::1%25a]:b"},
  };
  ExpectResults(HostHeader, table);
}

TEST(HostPortTest, InAWebUriOfACertificate) {
  const Table table = {
      {"a:80", "a:80"},
      {"a", "a"},
      {"a:", "a:"},
      {":80", ":80"},
      {"", ""},
      {"a:0", "a:0"},
      {"a:65536", "a:65536"},
      {"a:+80", "refused"},
      {"a: 80", "refused"},
      {"a:x", "refused"},
      {"a:1:2", "refused"},
      {"::1", "refused"},
      {"::1:80", "refused"},
      {"[::1]:80", "[::1]:80"},
      {"[::1]", "[::1]"},
      {"[::1]:", "[::1]:"},
      {"[::1]80", "refused"},
      {"[::1:80", "refused"},
      {"[a:80", "refused"},
      {"[a]:80", "refused"},
      {"[a:b]", "refused"},
      {"[]:80", "refused"},
      {"a]:80", "a]:80"},
      {"[::1]:1:2", "refused"},
      {"[::1]:b]", "refused"},
      {"[::1]x]:80", "refused"},
      {"[fe80::1%25eth0]:80", "[fe80::1%eth0]:80"},
      {"[fe80::1%eth0]:80", "refused"},
      {"[::1%25a]:b]:80", "[::1%a]:b]:80"},
  };
  ExpectResults(WebUri, table);
}

TEST(HostPortTest, InAnotherUriOfACertificate) {
  const Table table = {
      {"a:80", "a:80"},
      {"a", "a"},
      {"a:", "a:"},
      {":80", ":80"},
      {"", ""},
      {"a:0", "a:0"},
      {"a:65536", "a:65536"},
      {"a:+80", "refused"},
      {"a: 80", "refused"},
      {"a:x", "refused"},
      {"a:1:2", "a:1:2"},
      {"::1", "::1"},
      {"::1:80", "::1:80"},
      {"[::1]:80", "[::1]:80"},
      {"[::1]", "[::1]"},
      {"[::1]:", "[::1]:"},
      {"[::1]80", "refused"},
      {"[::1:80", "refused"},
      {"[a:80", "refused"},
      {"[a]:80", "refused"},
      {"[a:b]", "refused"},
      {"[]:80", "refused"},
      {"a]:80", "a]:80"},
      {"[::1]:1:2", "refused"},
      {"[::1]:b]", "refused"},
      {"[::1]x]:80", "refused"},
      {"[fe80::1%25eth0]:80", "[fe80::1%eth0]:80"},
      {"[fe80::1%eth0]:80", "refused"},
      {"[::1%25a]:b]:80", "[::1%a]:b]:80"},
  };
  ExpectResults(OtherUri, table);
}

TEST(HostPortTest, InAnS3Endpoint) {
  const Table table = {
      {"a:80", "a"},
      {"a", "a"},
      {"a:", "refused"},
      {":80", "refused"},
      {"", "refused"},
      {"a:0", "a:0"},
      {"a:65536", "a:65536"},
      {"a:+80", "refused"},
      {"a: 80", "refused"},
      {"a:x", "refused"},
      {"a:1:2", "refused"},
      {"::1", "refused"},
      {"::1:80", "refused"},
      {"[::1]:80", "[::1]"},
      {"[::1]", "[::1]"},
      {"[::1]:", "refused"},
      {"[::1]80", "[::1]80"},
      {"[::1:80", "[::1:80"},
      {"[a:80", "[a:80"},
      {"[a]:80", "[a]"},
      {"[a:b]", "[a:b]"},
      {"[]:80", "[]"},
      {"a]:80", "a]"},
      {"[::1]:1:2", "refused"},
      {"[::1]:b]", "refused"},
      {"[::1]x]:80", "[::1]x]"},
      {"[fe80::1%25eth0]:80", "refused"},
      {"[fe80::1%eth0]:80", "refused"},
      {"[::1%25a]:b]:80", "refused"},
  };
  ExpectResults(S3Endpoint, table);
}

}  // namespace
}  // namespace etcdd
