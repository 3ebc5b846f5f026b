#pragma once

// Simple tokens: 16 random letters, a dot, a raft index. Every member learns them from the log, so
// a client may use any member; they live in memory only (AUTH-042). Not signed: whoever reads one
// on the wire can use it.

#include <list>
#include <map>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/container/inlined_vector.h"
#include "absl/hash/hash.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "server/auth/token_provider.h"
#include "server/base/clock.h"
#include "server/base/random.h"

namespace etcdd::auth {

inline constexpr absl::Duration kSimpleTokenTtlDefault = absl::Minutes(5);
inline constexpr size_t kSimpleTokenLetters = 16;
// Beyond this, the user with the most tokens loses the least recently used one. So a flood of
// logins neither fills the memory nor ends the tokens of other users.
inline constexpr size_t kSimpleTokensMax = 200'000;

class SimpleTokens final : public TokenProvider {
 public:
  // `ttl` is how long a token lives unused; zero means the default. The others outlive it;
  // `random` must be fit for secrets.
  SimpleTokens(const base::Clock& clock, base::Random& random, absl::Duration ttl,
               size_t tokens_max = kSimpleTokensMax);

  std::string NewPrefix() override;
  absl::StatusOr<std::string> Assign(const Authentication& authentication) override;
  absl::StatusOr<std::string> Sign(const AuthInfo& info) const override;
  std::optional<AuthInfo> Check(std::string_view token, uint64_t auth_revision) override;
  uint64_t IndexToWaitFor(std::string_view token) const override;
  void InvalidateUser(std::string_view username) override;
  void InvalidateAll() override;
  uint64_t bytes() const override;
  void DropExpired() override;

  size_t size() const { return by_text_.size(); }

 private:
  struct User;
  using Users = std::list<User>;  // the least recently active one is first
  struct Token {
    absl::InlinedVector<char, 40> text;  // holds the letters and any index without an allocation
    Users::iterator user;
    int64_t last_use_ns = 0;  // on Clock::Monotonic()
  };
  using Tokens = std::list<Token>;  // the least recently used one is first
  struct User {
    std::string name;
    Tokens tokens;
  };
  // Hashes and compares tokens by their text.
  struct ByText {
    using is_transparent = void;
    static absl::string_view Text(absl::string_view text) { return text; }
    static absl::string_view Text(Tokens::iterator token) {
      return {token->text.data(), token->text.size()};
    }
    size_t operator()(const auto& token) const { return absl::HashOf(Text(token)); }
    bool operator()(const auto& a, const auto& b) const { return Text(a) == Text(b); }
  };

  absl::Duration ExpiryOf(const Token& token) const;
  Users::iterator FindOrAddUser(std::string_view name);
  // Moves the user to the end of its group in by_count_, or forgets it if it has no token.
  void Regroup(Users::iterator user, size_t former_count);
  void Erase(Tokens::iterator token);

  const base::Clock& clock_;
  base::Random& random_;
  const absl::Duration ttl_;
  const size_t tokens_max_;
  std::map<size_t, Users> by_count_;  // by the number of their tokens; no group is empty
  absl::flat_hash_map<absl::string_view, Users::iterator> by_name_;
  absl::flat_hash_set<Tokens::iterator, ByText, ByText> by_text_;
  uint64_t name_bytes_ = 0;
  absl::Duration next_drop_;  // DropExpired does nothing before this time
};

}  // namespace etcdd::auth
