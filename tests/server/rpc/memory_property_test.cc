// Whatever its memory limit and the requests under way, a member answers each request in time, or
// names memory as the cause. More memory never turns a success into a failure.

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/server/auth/auth_service_fixture.h"

namespace etcdd::server {
namespace {

using etcdserverpb::TxnRequest;

constexpr uint64_t kMiB = 1 << 20;
constexpr int kSeeds = 30;
constexpr int kValues = 300;
constexpr size_t kValueBytes = 100'000;

// What a member meets, whatever its limit.
struct Load {
  uint64_t unread_bytes = 0;   // of clients that read nothing
  uint64_t watch_bytes = 0;    // of open watches
  uint64_t process_bytes = 0;  // that no account explains, and no cache gives back
  absl::Duration commit;
  bool has_auth = false;
  std::vector<TxnRequest> txns;  // number N puts the key "done/N" if it writes
};

TxnRequest DrawTxn(base::Random& random, int number) {
  TxnRequest txn;
  if (random.Uniform(3) > 0) {
    txn.add_success()->mutable_request_put()->set_key(absl::StrCat("done/", number));
  }
  if (random.Uniform(3) > 0) {
    auto* const list = txn.add_success()->mutable_request_range();
    list->set_key("value");
    list->set_range_end("value~");
    list->set_limit(static_cast<int64_t>(1 + random.Uniform(kValues)));
  }
  // The branch that is not taken costs memory, but little time.
  const std::vector<uint64_t> widths = {1, 2000, 6000, 30'000};
  const bool has_gets = random.Uniform(2) == 0;
  for (uint64_t left = 1 + random.Uniform(widths[random.Uniform(widths.size())]); left > 0;
       --left) {
    if (has_gets) {
      txn.add_failure()->mutable_request_range()->set_key("k");
    } else {
      txn.add_compare()->set_key("k");
    }
  }
  return txn;
}

Load DrawLoad(uint64_t seed) {
  const auto random = base::NewSeededRandom(seed);
  const auto sometimes = [&](uint64_t most) { return random->Uniform(2) * random->Uniform(most); };
  Load load;
  load.unread_bytes = sometimes(100 * kMiB);
  load.watch_bytes = sometimes(30 * kMiB);
  load.process_bytes = sometimes(150 * kMiB);
  load.commit = absl::Milliseconds(sometimes(500));
  load.has_auth = random->Uniform(3) == 0;
  const int count = static_cast<int>(1 + random->Uniform(8));
  for (int number = 0; number < count; ++number) load.txns.push_back(DrawTxn(*random, number));
  return load;
}

class MemoryPropertyTest : public AuthServiceTest, public ::testing::WithParamInterface<int> {
 protected:
  void SetUp() override {
    member_.options.txn_ops_max = 1 << 20;
    member_.options.bcrypt_cost = 4;
    member_.process_bytes = [this] { return process_bytes_; };
    AuthServiceTest::SetUp();
    for (int i = 0; i < kValues; ++i) {
      ASSERT_TRUE(member_.Put(absl::StrCat("value", i), std::string(kValueBytes, 'v')).ok());
    }
    if (!load_.has_auth) return;
    AddUser("user", {{"all", authpb::Permission::READWRITE, "a", "z"}});
    EnableAuth();
  }

  // Sends all requests at once, and returns their answers.
  std::vector<absl::Status> RunWith(uint64_t limit_bytes) {
    const std::string user = load_.has_auth ? "user" : "";
    const rpc::FakeHeaders headers = As(user);
    process_bytes_ = load_.process_bytes;
    member_.clients.unread_text.Set(load_.unread_bytes);
    member_.clients.watches.Set(load_.watch_bytes);
    member_.server->memory().SetBudget(DivideMemory(limit_bytes));
    const int64_t revision_before = revision();
    std::vector<std::shared_ptr<rpc::FakeCall>> calls;
    calls.reserve(load_.txns.size());
    member_.wal.held = true;
    for (const TxnRequest& txn : load_.txns) calls.push_back(Begin("KV/Txn", txn, headers));
    EXPECT_TRUE(Get(user, "k").ok());
    member_.clock.AdvanceBy(load_.commit);
    member_.wal.Release();
    member_.clock.AdvanceBy(kReadWaitMin + kHousekeepingInterval);

    std::vector<absl::Status> answers;
    int64_t applied = 0;
    for (size_t i = 0; i < calls.size(); ++i) {
      const absl::Status& status = answers.emplace_back(calls[i]->status);
      EXPECT_TRUE(calls[i]->finished) << "request " << i;
      EXPECT_THAT(status.ToString(),
                  ::testing::ContainsRegex("^OK$|^RESOURCE_EXHAUSTED.*(memory|larger than max)"));
      const TxnRequest& txn = load_.txns[i];
      const bool writes = txn.success_size() > 0 && txn.success(0).has_request_put();
      const bool says_applied = status.ToString().find("was applied") != std::string::npos;
      applied += writes && (status.ok() || says_applied) ? 1 : 0;
    }
    EXPECT_EQ(revision() - revision_before, applied);
    EXPECT_EQ(member_.clients.held(), load_.unread_bytes + load_.watch_bytes);
    return answers;
  }

  const Load load_ = DrawLoad(static_cast<uint64_t>(GetParam()));
  uint64_t process_bytes_ = 0;
};

TEST_P(MemoryPropertyTest, AnswersComeInTimeAndMoreMemoryNeverHurts) {
  const auto random = base::NewSeededRandom(uint64_t{kSeeds} + static_cast<uint64_t>(GetParam()));
  std::vector<uint64_t> limits = {kMemoryLimitBytesMin + random->Uniform(16 * kMiB)};
  for (const uint64_t step : {32, 128}) {
    limits.push_back(limits.back() + random->Uniform(step * kMiB));
  }
  limits.push_back(2048 * kMiB);
  std::vector<absl::Status> before(load_.txns.size(), absl::UnknownError("not sent"));
  for (const uint64_t limit : limits) {
    SCOPED_TRACE(absl::StrCat("a limit of ", limit / kMiB, " MiB"));
    const std::vector<absl::Status> answers = RunWith(limit);
    for (size_t i = 0; i < answers.size(); ++i) {
      EXPECT_TRUE(answers[i].ok() || !before[i].ok()) << "request " << i << ": " << answers[i];
      // Only the memory of other clients is a reason to time out.
      EXPECT_TRUE(load_.unread_bytes > 0 || answers[i] != MemoryTimeoutError()) << "request " << i;
    }
    before = answers;
  }
  EXPECT_TRUE(std::ranges::all_of(before, &absl::Status::ok)) << "with plenty of memory";
}

INSTANTIATE_TEST_SUITE_P(Seeds, MemoryPropertyTest, ::testing::Range(0, kSeeds));

}  // namespace
}  // namespace etcdd::server
