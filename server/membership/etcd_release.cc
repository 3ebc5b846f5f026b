#include "server/membership/etcd_release.h"

#include <algorithm>
#include <array>
#include <string>

#include "absl/strings/str_cat.h"
#include "server/config/version.h"

namespace etcdd::membership {
namespace {

constexpr int kAnyPatch = 1 << 30;

// The last number of "3.6.17"; a release that is none yet, such as "3.6.17-rc.1", has patch -1.
constexpr int PatchOf(std::string_view release) {
  const size_t dot = release.rfind('.');
  if (dot == release.npos || dot + 1 == release.size() || release.size() - dot > 6) return -1;
  int patch = 0;
  for (const char digit : release.substr(dot + 1)) {
    if (digit < '0' || digit > '9') return -1;
    patch = patch * 10 + (digit - '0');
  }
  return release.find_first_not_of("0123456789.") == release.npos ? patch : -1;
}

// Patches that decide alike, and the one that is named among them.
struct Supported {
  Version level;
  int patch_min;
  int patch_max;
  int named;
};

// 3.5.28 to 3.5.32 and 3.6.9 to 3.6.13 are between the rules of those before and after them.
// So is 3.7.0: during a NOSPACE alarm it applies a Txn whose puts are all nested (KV-080).
constexpr std::array<Supported, 6> kSupported = {{
    {kEtcd34, 23, 23, PatchOf(server::kTestedEtcd34)},
    {kEtcd35, 16, 27, PatchOf(server::kTestedOldEtcd35)},
    {kEtcd35, 33, kAnyPatch, PatchOf(server::kTestedEtcd35)},
    {kEtcd36, 4, 8, PatchOf(server::kTestedOldEtcd36)},
    {kEtcd36, 14, kAnyPatch, PatchOf(server::kTestedEtcd36)},
    {kOwnLevel, 1, kAnyPatch, PatchOf(server::kEtcdVersion)},
}};

}  // namespace

bool IsLenient(const Release& release) {
  if (release.level == kEtcd34) return release.patch < 42;
  return release < (release.level == kEtcd36 ? Release{kEtcd36, 9} : Release{kEtcd35, 28});
}

Release NewestRelease(Version level) {
  Release newest{level, 0};
  for (const Supported& one : kSupported) {
    if (one.level == level) newest.patch = one.named;
  }
  return newest;
}

std::string ReleaseText(const Release& release) {
  return absl::StrCat(ShortText(release.level), ".", release.patch);
}

absl::StatusOr<Release> ParseRelease(std::string_view text) {
  const std::optional<Version> version = ParseVersion(text);
  const int patch = PatchOf(text);
  const Supported* newest = nullptr;
  for (const Supported& one : kSupported) {
    if (one.level != version) continue;
    newest = &one;
    if (patch >= one.patch_min && patch <= one.patch_max) return Release{one.level, one.named};
  }
  const std::string name(text);
  if (version.has_value() && *version < kEtcd34) {
    return absl::FailedPreconditionError(
        absl::StrCat("etcd ", name, " was not tested in one cluster with etcdd: first upgrade it ",
                     "to ", ReleaseText(NewestRelease(kEtcd35)), ", one minor version at a time"));
  }
  // Not even the supported patch of 3.4 has a rolling migration, so it is no goal of an upgrade.
  if (newest == nullptr || newest->level == kEtcd34) {
    return absl::FailedPreconditionError(
        absl::StrCat("etcd ", name, " was not tested in one cluster with etcdd: first ",
                     version > kOwnLevel ? "downgrade it to " : "upgrade it to ",
                     ReleaseText(NewestRelease(version > kOwnLevel ? kOwnLevel : kEtcd35))));
  }
  return absl::FailedPreconditionError(
      absl::StrCat("etcd ", name,
                   " applies some requests differently from later releases, so the members' data "
                   "would differ: first upgrade it to ",
                   ShortText(newest->level), ".", newest->patch_min, " or later"));
}

std::optional<Release> ParseExactRelease(std::string_view text) {
  const std::optional<Version> level = ParseVersion(text);
  const int patch = PatchOf(text);
  if (!level.has_value() || *level < kEtcd34 || patch < 0 || std::ranges::count(text, '.') != 2) {
    return std::nullopt;
  }
  return Release{*level, patch};
}

Release NamedRelease(const Cluster& cluster, std::optional<Release> joined) {
  if (!joined.has_value() || cluster.migration_finished()) return NewestRelease(kOwnLevel);
  const std::optional<Version> now = ParseVersion(cluster.version());
  return now.has_value() && *now > joined->level ? NewestRelease(kOwnLevel) : *joined;
}

Release ReleaseOf(const Cluster& cluster, std::optional<Release> joined) {
  const Release named = NamedRelease(cluster, joined);
  if (named.level != kOwnLevel || cluster.had_downgrade()) return named;
  return NewestRelease(WrittenLevel(cluster, joined));
}

Version WrittenLevel(const Cluster& cluster, std::optional<Release> joined) {
  const Version named = NamedRelease(cluster, joined).level;
  const std::optional<Version> now = ParseVersion(cluster.version());
  return named == kOwnLevel && now >= kEtcd35 ? std::min(named, *now) : named;
}

bool SharesLogWithEtcd(const Cluster& cluster, std::optional<Release> joined) {
  return cluster.met_etcd() || (joined.has_value() && !cluster.migration_finished()) ||
         ReleaseOf(cluster, joined).level < kOwnLevel;
}

}  // namespace etcdd::membership
