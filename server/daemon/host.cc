#include "server/daemon/host.h"

#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <climits>
#include <cstdlib>
#include <utility>

#include "server/config/resolve.h"
#include "server/process/signals.h"

namespace etcdd::server {
namespace {

// A stop signal is noticed within this time.
constexpr absl::Duration kWaitingTurnMax = absl::Milliseconds(50);

}  // namespace

Host::Location DaemonHost::Locate(const std::string& path) {
  std::array<char, PATH_MAX> real = {};
  struct stat facts = {};
  if (::realpath(path.c_str(), real.data()) == nullptr || ::stat(real.data(), &facts) != 0) {
    return {path, 0};
  }
  return {real.data(), facts.st_dev};
}

bool DaemonHost::Wait(absl::Duration duration) {
  const absl::Duration end = clock().Monotonic() + duration;
  while (true) {
    if (*parts_.stop_signal == 0) *parts_.stop_signal = WaitForStop(absl::ZeroDuration());
    if (*parts_.stop_signal != 0) return false;
    const absl::Duration left = end - clock().Monotonic();
    if (left <= absl::ZeroDuration()) return true;
    parts_.loop->RunTurn(std::min(left, kWaitingTurnMax));
  }
}

absl::Status DaemonHost::Listen(const Config& config) {
  return peers_.Listen(parts_.fs, config, clock().Wall());
}

absl::StatusOr<PeerReply> DaemonHost::Ask(std::vector<std::string> urls, PeerRequest request,
                                          absl::Duration timeout) {
  // The timeout counts from the loop's last turn, and a start blocks for long between turns.
  parts_.loop->RunTurn(absl::ZeroDuration());
  return peers_.AskNow(std::move(urls), std::move(request), timeout);
}

bool DaemonHost::SameUrls(const std::vector<std::string>& a, const std::vector<std::string>& b) {
  return Await<bool>([a, b] { return LeadToTheSame(a, b); }).value_or(false);
}

void DaemonHost::Connect(Identity self) {
  peers_.Open(
      {self.member_id, self.cluster_id, std::move(self.peer_urls), std::move(self.release)});
}

void DaemonHost::JoinThreads() { images_.reset(); }

void DaemonHost::Disconnect() {
  JoinThreads();
  peers_.Close();
}

}  // namespace etcdd::server
