#include "cmd/etcddutl/cluster/package.h"

#include <array>
#include <cstdio>
#include <filesystem>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/text/shell_word.h"
#include "server/membership/peer_version.h"

namespace etcdd::utl::cluster {
namespace {

std::string FirstLineOf(const std::string& command) {
  std::FILE* const output = popen((command + " 2>/dev/null").c_str(), "re");
  if (output == nullptr) return "";
  std::array<char, 256> buffer{};
  const std::string line =
      std::fgets(buffer.data(), buffer.size(), output) != nullptr ? buffer.data() : "";
  pclose(output);
  return line.substr(0, line.find('\n'));
}

}  // namespace

std::string VersionOfPackage(const std::string& path) {
  const std::string file = base::ShellWord(path.starts_with('/') ? path : "./" + path);
  std::string version;
  if (path.ends_with(".deb")) {
    version = FirstLineOf(absl::StrCat("dpkg-deb --field ", file, " Version"));
  } else {
    const std::string folder = FirstLineOf("tar -tzf " + file);
    absl::string_view rest = folder;
    if (absl::ConsumePrefix(&rest, "etcdd-v")) {
      version = std::string(rest.substr(0, rest.find("-linux-")));
    }
  }
  return ForTerminal(version.empty()
                         ? "the version in " + std::filesystem::path(path).filename().string()
                         : version);
}

absl::Status CheckPackageIsNotTooOld(const std::string& path) {
  if (path.empty()) return absl::OkStatus();
  const std::string version = VersionOfPackage(path);
  if (membership::CheckNotTooOld("", version).ok()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("the package has etcdd ", version, ", which is too old for this version. Give ",
                   membership::ClusterVersionText(membership::kOldestEtcdd), " or later"));
}

}  // namespace etcdd::utl::cluster
