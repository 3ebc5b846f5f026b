#include "tests/sim/watcher.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_format.h"
#include "server/base/check.h"
#include "tests/sim/sim_member.h"

namespace etcdd::sim {
namespace {

using etcdserverpb::WatchCreateRequest;
using etcdserverpb::WatchResponse;

constexpr absl::Duration kReconnectMax = absl::Milliseconds(500);
constexpr int kWatchSecondsMax = 15;

}  // namespace

Watcher::Watcher(int client, uint64_t seed, const ClientWorld& world, Accounts* accounts,
                 std::deque<WatchRun>* runs)
    : client_(client),
      random_(base::NewSeededRandom(seed)),
      scheduler_(world.scheduler),
      world_(world.strand),
      members_(world.members),
      accounts_(accounts),
      runs_(runs),
      planted_(world.planted),
      pace_(world.pace) {}

void Watcher::Start() { ConnectSoon(); }

void Watcher::ConnectSoon() {
  const auto span = static_cast<uint64_t>(absl::ToInt64Microseconds(kReconnectMax * pace_));
  world_->PostAfter(absl::Microseconds(random_->Uniform(span)), [this] { Connect(); });
}

void Watcher::DrawWishes() {
  request_.Clear();
  if (random_->Uniform(2) == 0) {
    request_.set_key("k");
    request_.set_range_end("l");
  } else {
    request_.set_key(absl::StrFormat("k%02d", random_->Uniform(12)));
    if (random_->Uniform(3) == 0) {
      request_.set_range_end(absl::StrFormat("k%02d", random_->Uniform(12)));
    }
  }
  if (!request_.range_end().empty() && request_.range_end() <= request_.key()) {
    request_.clear_range_end();
  }
  request_.set_prev_kv(random_->Uniform(2) == 0);
  request_.set_progress_notify(random_->Uniform(2) == 0);
  if (random_->Uniform(4) == 0) request_.add_filters(WatchCreateRequest::NOPUT);
  if (random_->Uniform(4) == 0) request_.add_filters(WatchCreateRequest::NODELETE);
  switch (random_->Uniform(4)) {
    case 0:  // history, perhaps compacted away
      request_.set_start_revision(
          static_cast<int64_t>(random_->Uniform(static_cast<uint64_t>(seen_revision_) + 1)) + 1);
      break;
    case 1:  // yet to come
      request_.set_start_revision(seen_revision_ + static_cast<int64_t>(random_->Uniform(50)) + 1);
      break;
    default: break;  // from now on
  }
}

void Watcher::Connect() {
  SimMember* const member = (*members_)[random_->Uniform(members_->size())].get();
  if (!member->running() || !member->ready()) return ConnectSoon();
  if (next_ == 0) {
    DrawWishes();
  } else {
    request_.set_start_revision(next_);
  }
  WatchRun& run = runs_->emplace_back();
  run.client = client_;
  run.member = member->index();
  run.member_life = member->life();
  run.created_at = scheduler_->Now();
  run.request = request_;
  run.caller = accounts_->PickCaller();
  run_ = &run;
  etcdserverpb::WatchRequest create;
  *create.mutable_create_request() = request_;
  RequestOptions options;
  options.method = "/etcdserverpb.Watch/Watch";
  options.message = create.SerializeAsString();
  options.token = run.caller.token();
  options.certificate_name = run.caller.certificate_name();
  options.from_go_client = client_ % 2 == 1;
  options.has_more = true;
  // Some are quick, some so slow that the member has to wait for them.
  const bool slow = random_->Uniform(4) == 0;
  options.delay_max = slow ? absl::Milliseconds(400) : absl::Milliseconds(5);
  options.window_messages = slow ? 3 : 64;
  options.on_message = [this](const std::string& message, const Position& sent_at) {
    OnResponse(message, sent_at);
  };
  options.on_end = [this](const absl::Status& status, const Position& sent_at) {
    if (!IsAccessError(std::string(status.message()))) return Disconnect();
    // For the checkers, the same as the end of its only watch.
    WatchResponse end;
    end.set_created(run_->responses.empty());
    end.set_canceled(true);
    end.set_cancel_reason(std::string(status.message()));
    OnResponse(end.SerializeAsString(), sent_at);
  };
  options.on_broken = [this] { Disconnect(); };
  session_ = member->requests().Start(std::move(options));
  const uint64_t connection = ++connection_;
  if (random_->Uniform(3) == 0) {
    world_->PostAfter(absl::Seconds(1), [session = session_] {
      etcdserverpb::WatchRequest progress;
      progress.mutable_progress_request();
      session->Write(progress.SerializeAsString());
    });
  }
  const absl::Duration life_max =
      random_->Uniform(6) == 0 ? absl::Milliseconds(20) : absl::Seconds(kWatchSecondsMax);
  world_->PostAfter(UpTo(life_max * pace_, *random_), [this, connection] {
    if (connection == connection_ && session_ != nullptr && !settled_) Disconnect();
  });
}

void Watcher::OnResponse(const std::string& message, const Position& sent_at) {
  WatchResponse response;
  ETCDD_CHECK(response.ParseFromString(message));
  if (planted_.lost_watch_responses && response.events_size() > 0 && random_->Uniform(20) == 0) {
    return;
  }
  run_->arrival = session_->arrival();
  run_->responses.push_back({scheduler_->Now(), response, sent_at});
  seen_revision_ = std::max(seen_revision_, response.header().revision());
  if (response.canceled()) Disconnect();
}

void Watcher::Disconnect() {
  // The member's side hears of it on its own strand; what is still in flight is lost.
  next_ = NextRevision(*run_);
  if (!settled_ && random_->Uniform(3) == 0) next_ = 0;
  run_ = nullptr;
  session_->Cancel();
  session_ = nullptr;
  ConnectSoon();
}

void Watcher::MarkOpen() {
  if (run_ != nullptr) run_->open_at_end = true;
}

}  // namespace etcdd::sim
