// Each cause of a failed connection gets the flag of migrate-cluster that mends it.

#include "cmd/etcddutl/migrate/tls_advice.h"

#include <string>

#include "absl/status/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/net/tls/derived_certificates.h"

namespace etcdd::utl {
namespace {

std::string TlsAdviceFor(const std::string& error, const Attempt& attempt = {.url = "https://a"}) {
  return std::string(WithTlsAdvice(absl::UnavailableError(error), attempt).message())
      .substr(error.size());
}

TEST(TlsAdviceTest, EachCauseHasItsRemedy) {
  using ::testing::StartsWith;
  EXPECT_EQ(TlsAdviceFor("connection refused"), "");
  EXPECT_THAT(TlsAdviceFor("EOF", {.url = "http://a"}), StartsWith(". If this port speaks TLS"));
  EXPECT_THAT(TlsAdviceFor("EOF"), StartsWith(". If this port does not speak TLS"));
  EXPECT_THAT(TlsAdviceFor("remote error: tls: bad certificate"), StartsWith(". The member wants"));
  EXPECT_THAT(TlsAdviceFor(net::kPeerLacksSecret), StartsWith(". Use the same file"));
  const std::string no_names = "x509: certificate is not valid for any names";
  EXPECT_THAT(TlsAdviceFor(no_names), StartsWith(". Add --peer-tls-secret-file"));
  EXPECT_THAT(TlsAdviceFor(no_names, {.url = "https://a", .has_authority = true}),
              StartsWith(". Use a name"));
}

}  // namespace
}  // namespace etcdd::utl
