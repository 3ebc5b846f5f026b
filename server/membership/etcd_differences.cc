#include "server/membership/etcd_differences.h"

#include <optional>

#include "absl/strings/str_cat.h"
#include "server/membership/etcd_release.h"
#include "server/membership/replaced_etcd.h"

namespace etcdd::membership {
namespace {

// Whether it checks the previous value and the lease of a put inside a Txn.
bool ChecksPutsOfTxn(const Release& release) {
  if (release.level == kEtcd34) return release.patch >= 44;
  if (release.level == kEtcd35) return release.patch >= 30;
  return release >= Release{kEtcd36, 11};
}

void AddStricterChecks(const Release& release, std::vector<std::string>* sentences) {
  const auto add = [sentences](const auto&... parts) {
    sentences->push_back(absl::StrCat("With authentication, ", parts...));
  };
  if (IsLenient(release)) {
    const bool shows_keys =
        release < (release.level == kEtcd34 ? Release{kEtcd34, 26} : Release{kEtcd35, 9});
    add("these requests still need no login: ", MethodList(MethodsWithoutLogin(release)),
        ". doctor names the clients that rely on it.");
    add("these requests now need a login: LeaseGrant, LeaseRevoke, LeaseTimeToLive, LeaseLeases "
        "and Alarm.");
    add("these requests now need the role root: Compact, ",
        release.level == kEtcd35 ? "Downgrade, " : "",
        release.level < kEtcd36 ? "MoveLeader, " : "", "and an Alarm that raises or disarms.");
    add("these requests now need permission to read the keys of the leases: LeaseLeases",
        shows_keys ? ", and a LeaseTimeToLive that asks for the keys." : ".");
  } else {
    add("the switch ends all simple login tokens, as any restart does. Patroni up to 4.0.7 then "
        "demotes its primary, unless you first give etcdd ETCD_ALLOW_ETCD34_CLIENTS=true.");
  }
  add("a client certificate without a common name now serves as a login only to list the members "
      "and to ask for the status.");
  if (!ChecksPutsOfTxn(release)) {
    add("a Txn now needs permission for all that it touches: in nested ones, and by the prev_kv "
        "or the lease of a put.");
  }
  add("a Watch and other streams now end when their user loses the permission, is deleted or gets "
      "a new password.");
}

}  // namespace

// tests/e2e/releases/etcd_permissions_test.py checks these sentences against each supported etcd.
std::vector<std::string> DifferencesFromEtcd(std::string_view etcd_release) {
  const std::optional<Release> release = ParseExactRelease(etcd_release);
  if (!release.has_value()) return {};
  std::vector<std::string> sentences;
  AddStricterChecks(*release, &sentences);
  sentences.push_back(absl::StrCat("With authentication, anybody may now send ",
                                   release->level == kEtcd34 ? "Authenticate" : "AuthStatus",
                                   ", even with an invalid token."));
  if (release->level == kEtcd36 && IsLenient(*release)) {
    sentences.emplace_back("With authentication, every user may now ask for Status.");
  }
  if (release->level < kOwnLevel) {
    sentences.emplace_back("A Range with keys_only no longer returns lease IDs, as in etcd 3.7.");
  }
  return sentences;
}

}  // namespace etcdd::membership
