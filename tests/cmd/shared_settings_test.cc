#include <gtest/gtest.h>

#include <map>
#include <string>
#include <vector>

#include "cmd/etcdd/flags.h"

namespace etcdd::cmd {
namespace {

std::map<std::string, std::string> SharedWith(std::vector<std::string> flags) {
  flags.insert(flags.begin(), "etcdd");
  const ParsedFlags parsed = ParseFlags(flags, {});
  EXPECT_TRUE(parsed.run) << flags.back();
  return parsed.config.shared_settings;
}

TEST(SharedSettingsTest, FlagsAreCompared) {
  for (const char* flag :
       {"--backup-retention=90d", "--max-learners=0", "--auto-repair=false", "--unsafe-no-fsync",
        "--feature-gates=LeaseCheckpoint=true", "--client-crl-file=/crl", "--auth-token-ttl=9"}) {
    EXPECT_NE(SharedWith({flag}), SharedWith({})) << flag;
  }
}

TEST(SharedSettingsTest, OwnFlagsAndOtherSpellingsAreNoDifference) {
  for (const char* flag :
       {"--name=other", "--log-level=debug", "--io-threads=2", "--backend-batch-limit=5",
        "--backup-retention=168h", "--backup-base-interval=1d", "--max-txn-ops=0x80",
        "--pre-vote=T", "--snapshot-count=0", "--feature-gates=LeaseCheckpoint=false"}) {
    EXPECT_EQ(SharedWith({flag}), SharedWith({})) << flag;
  }
  EXPECT_EQ(SharedWith({"--peer-cert-allowed-cn=a,b"}),
            SharedWith({"--peer-cert-allowed-cn=b, a"}));
}

TEST(SharedSettingsTest, SecretsAndPathsAreLeftOut) {
  for (const auto& [name, value] :
       SharedWith({"--initial-cluster-token=private", "--discovery-user=root:private",
                   "--discovery-password=private", "--backup-url=file:///private",
                   "--backup-key-file=/private", "--audit-log-path=/private",
                   "--auth-token=jwt,priv-key=/private,sign-method=RS256"})) {
    EXPECT_EQ(value.find("private"), std::string::npos) << name;
  }
}

}  // namespace
}  // namespace etcdd::cmd
