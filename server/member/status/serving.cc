#include "server/member/status/serving.h"

#include <algorithm>
#include <utility>

#include "server/base/log.h"

namespace etcdd::server {

ServingFacts Serving::Facts() const {
  ServingFacts facts = parts_.facts();
  facts.is_ready &= !is_preparing_;
  facts.is_stuck |=
      parts_.applied_index() == applied_index_ &&
      parts_.clock->Monotonic() - behind_since_ >= kPauseTimeoutsMax * election_timeout_;
  return facts;
}

Obstacle Serving::obstacle() const {
  if (obstacle_ == Obstacle::kNone && parts_.member->has_leader()) return Obstacle::kNone;
  return FirstObstacle(Facts());
}

bool Serving::is_closed() const {
  const Obstacle first = obstacle();
  return first == Obstacle::kStarting || first == Obstacle::kDiskFull;
}

void Serving::SetPreparing(bool is_preparing) {
  is_preparing_ = is_preparing;
  obstacle_ = FirstObstacle(Facts());
}

void Serving::OnTick() {
  const absl::Duration now = parts_.clock->Monotonic();
  const uint64_t applied = parts_.applied_index();
  const bool is_behind =
      std::exchange(applied_index_, applied) == applied && parts_.leaders_applied_index() > applied;
  behind_since_ = is_behind ? std::min(behind_since_, now) : absl::InfiniteDuration();
  obstacle_ = FirstObstacle(Facts());

  const OutageStep step = NextOutage(outage_, obstacle_, now, election_timeout_);
  if (std::exchange(outage_, step.outage).announced != step.outage.announced) {
    if (step.outage.announced == Obstacle::kNone) {
      ETCDD_LOG(kInfo, "this member serves its clients again");
    } else {
      ETCDD_LOG(kWarn, "this member cannot serve, and sends its clients to other members",
                {base::LogField(Check(obstacle_))});
    }
  }
  if (step.moves_streams && move_streams_ != nullptr) move_streams_();
}

}  // namespace etcdd::server
