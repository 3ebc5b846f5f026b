#pragma once

// What the parts of a member need around them in a test of their own: a cluster of which member 1
// is this one, a clock, a network, and the member itself as fake_core.h plays it.

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "server/base/metrics.h"
#include "server/member/network.h"
#include "server/membership/cluster.h"
#include "server/metrics/server_metrics.h"
#include "tests/mvcc/mem_backend.h"
#include "tests/server/member/fake_core.h"
#include "tests/server/member/recording_transport.h"
#include "tests/support/fake_clock.h"

namespace etcdd::server {

class PartTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kSelf = 1;

  static std::vector<std::string> Url(uint64_t id) {
    return {absl::StrCat("http://h", id, ":2380")};
  }

  // Members 1 to 3 vote, and are connected.
  PartTest() {
    for (uint64_t id = kSelf; id <= 3; ++id) AddMember(id, /*is_learner=*/false);
    transport_.active_since = absl::ZeroDuration();
  }
  void AddMember(uint64_t id, bool is_learner) {
    membership::Member member;
    member.id = id;
    member.name = absl::StrCat("m", id);
    member.peer_urls = Url(id);
    member.client_urls = {absl::StrCat("http://h", id, ":2379")};
    member.is_learner = is_learner;
    cluster_.Add(std::move(member), *batch_);
  }
  // Its answer is in answer_.
  Done Record() {
    answer_ = absl::UnknownError("not answered");
    return [this](absl::Status status, const base::Reply&) { answer_ = std::move(status); };
  }

  testing::FakeClock clock_;
  testing::FakeStrand strand_{&clock_};
  base::Metrics registry_;
  ServerMetrics metrics_{&registry_};
  mvcc::MemBackend backend_;
  std::unique_ptr<mvcc::Batch> batch_ = backend_.NewBatch();
  membership::Cluster cluster_{9, kSelf};
  RecordingTransport transport_;
  Network network_{&transport_, nullptr};
  FakeCore core_;
  absl::Status answer_;
};

}  // namespace etcdd::server
