#pragma once

// Two members with one log and one archive; `a_` leads at first.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/base/check.h"
#include "server/base/log.h"
#include "tests/server/backup/archive/fake_member.h"

namespace etcdd::archive {

inline Timeline TimelineNamed(const Catalog& catalog, const std::string& name) {
  const auto found = std::find_if(catalog.timelines.begin(), catalog.timelines.end(),
                                  [&](const Timeline& one) { return one.id.Name() == name; });
  ETCDD_CHECK(found != catalog.timelines.end());
  return *found;
}

using objects::Fault;
using objects::Operation;

class Shipping : public ::testing::Test {
 protected:
  Shipping() {
    base::SetLogLevel(base::LogLevel::kFatal);
    a_.is_leader = true;
  }
  void Start(const Options& options = {}) {
    a_.Start(options);
    b_.Start(options);
    Write(3);
    Wait(5);
  }
  void Wait(double seconds) { clock_.AdvanceBy(absl::Seconds(seconds)); }
  void Write(int count, double pause = 0.1) {
    for (int i = 0; i < count; ++i) {
      const raft::Entry entry = RequestEntry(b_.index() + 1, b_.term());
      if (a_.index() == b_.index()) a_.Apply(entry);
      b_.Apply(entry);
      Wait(pause);
    }
  }
  // `a_` hears of it unless it `is_paused`.
  void ElectB(bool is_paused = false) {
    const raft::Entry empty{raft::EntryType::kNormal, b_.term() + 1, b_.index() + 1, {}};
    b_.is_leader = true;
    b_.Apply(empty);
    if (is_paused) return;
    a_.is_leader = false;
    a_.Apply(empty);
  }
  void Fail(std::function<bool(Operation)> fails) {
    bucket_.SetFaults([fails = std::move(fails)](Operation operation, std::string_view) {
      return fails(operation) ? Fault::kUnavailable : Fault::kNone;
    });
  }
  Timeline Only() {
    const Catalog catalog = CatalogOf(bucket_);
    EXPECT_EQ(catalog.timelines.size(), 1u);
    return catalog.timelines.at(0);
  }
  // A third member with the first `shared` entries of the others, and then its own.
  void StartCopy(uint64_t shared, uint64_t own, const Options& options = {}) {
    copy_.log.assign(a_.log.begin(), a_.log.begin() + static_cast<std::ptrdiff_t>(shared));
    for (uint64_t i = 1; i <= own; ++i) copy_.log.push_back(RequestEntry(shared + i, 1, 1));
    copy_.is_leader = true;
    copy_.Start(options);
    Wait(5);
  }
  void ExpectOwnTimeline(Cause cause, const std::map<std::string, std::string>& before) {
    const Catalog catalog = CatalogOf(bucket_);
    ASSERT_EQ(catalog.timelines.size(), 2u);
    const Timeline own = TimelineNamed(catalog, copy_.status().timeline);
    EXPECT_EQ(own.cause, cause);
    EXPECT_EQ(own.spans.at(0).last.index, copy_.index());
    EXPECT_THAT(bucket_.Objects(), ::testing::IsSupersetOf(before));
  }

  testing::FakeClock clock_;
  objects::MemoryBucket bucket_;
  FakeMember a_{&clock_, &bucket_, 1};
  FakeMember b_{&clock_, &bucket_, 2};
  FakeMember copy_{&clock_, &bucket_, 3};
};

}  // namespace etcdd::archive
