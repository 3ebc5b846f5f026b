#include "server/daemon/health/dial_check.h"

#include <algorithm>
#include <utility>

#include "server/health/diagnosis.h"

namespace etcdd::server {
namespace {

constexpr absl::Duration kDialInterval = absl::Minutes(1);
constexpr absl::Duration kFailedDialInterval = absl::Seconds(2);

}  // namespace

void DialCheck::CheckAgain() {
  for (auto& [id, check] : checks_) check.due = -absl::InfiniteDuration();
}

void DialCheck::AddVitals(const membership::Cluster& cluster, v1::Vitals* vitals) {
  std::erase_if(checks_, [&](const auto& each) { return cluster.member(each.first) == nullptr; });
  absl::Time oldest = clock_.Wall();
  for (v1::Link& link : *vitals->mutable_links()) {
    // A peer that is down has its own condition, and is checked anew when it is back.
    if (!link.error().empty()) {
      checks_.erase(link.member_id());
      continue;
    }
    Check& check = checks_[link.member_id()];
    if (!check.is_running) {
      check.client.reset();
      if (clock_.Monotonic() >= check.due) Begin(*cluster.member(link.member_id()), &check);
    }
    link.set_dial_error(check.error);
    oldest = std::min(oldest, check.began);
  }
  vitals->set_dial_time_ms(absl::ToUnixMillis(oldest));
}

void DialCheck::Begin(const membership::Member& peer, Check* check) {
  check->is_running = true;
  check->due = clock_.Monotonic() + kDialInterval;
  check->client = new_client_(peer.id);
  PeerRequest request;
  request.path = "/version";
  auto take = [this, check, began = clock_.Wall()](const absl::StatusOr<PeerReply>& reply) {
    check->is_running = false;
    check->began = began;
    check->error = AsDetail(std::string(reply.status().message()));
    if (!reply.ok()) check->due = std::min(check->due, clock_.Monotonic() + kFailedDialInterval);
  };
  check->client->AskMember(peer, std::move(request), timeout_, take);
}

}  // namespace etcdd::server
