// JSON Web Tokens, and the keys that sign them.

#include <string>
#include <string_view>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/auth/jwt_signature.h"
#include "server/auth/jwt_token.h"
#include "server/base/abseil.h"
#include "server/base/check.h"
#include "tests/fuzz/driver.h"
#include "tests/support/fake_clock.h"

namespace etcdd::auth {
namespace {

std::unique_ptr<JwtSignature> WithSecret(const char* secret) {
  return *JwtSignature::Load("HS256", {"", secret});
}

// A header and claims. They count under the right signature alone, and whom they name can be given
// a token that names the same.
bool FuzzJwt(std::string_view input) {
  const testing::FakeClock clock;
  JwtTokens tokens(clock, "HS256", WithSecret("right"), kJwtTtlDefault);
  ETCDD_CHECK(!tokens.Check(input, 0).has_value());

  const testing::Parts parts(input);
  const std::string message = absl::StrCat(absl::WebSafeBase64Escape(Abseil(parts[0])), ".",
                                           absl::WebSafeBase64Escape(Abseil(parts[1])));
  const auto signed_with = [&message](const char* secret) {
    return absl::StrCat(message, ".",
                        absl::WebSafeBase64Escape(*WithSecret(secret)->Sign(message)));
  };
  const std::string token = signed_with("right");
  const std::optional<AuthInfo> info = tokens.Check(token, 0);
  if (!info.has_value()) return false;
  ETCDD_CHECK(tokens.Check(token, 0) == info);  // from memory
  ETCDD_CHECK(!tokens.Check(signed_with("wrong"), 0).has_value());
  const std::string own = *tokens.Sign(*info);
  ETCDD_CHECK(own.size() > kJwtBytesMax || tokens.Check(own, 0) == info);
  return true;
}

// A method, the public and the private key file, and a signature. What a key signs is no signature
// of another message.
bool FuzzJwtKeys(std::string_view input) {
  const testing::Parts parts(input);
  const auto key = JwtSignature::Load(parts[0], {std::string(parts[1]), std::string(parts[2])});
  if (!key.ok()) return false;
  (*key)->Verify("message", parts[3]);
  if (!(*key)->can_sign()) return true;
  const auto signature = (*key)->Sign("message");
  ETCDD_CHECK(!signature.ok() || !(*key)->Verify("another message", *signature));
  return true;
}

const testing::Target kJwtTarget("jwt", FuzzJwt);
const testing::Target kJwtKeysTarget("jwt_keys", FuzzJwtKeys);

}  // namespace
}  // namespace etcdd::auth
