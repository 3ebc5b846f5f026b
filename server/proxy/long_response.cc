#include "server/proxy/long_response.h"

#include <algorithm>
#include <utility>

#include "server/proxy/caller.h"
#include "server/proxy/joined_watches.h"

namespace etcdd::proxy {

LongResponse::LongResponse(Upstream* upstream, const KeySpace* space, RequestStart start,
                           WatchSpec spec, int64_t revision, Receiver* receiver)
    : upstream_(upstream),
      space_(space),
      start_(std::move(start)),
      spec_(std::move(spec)),
      receiver_(receiver),
      revision_(revision),
      resume_timer_([this] { Open(); }) {
  Open();
}

void LongResponse::Open() {
  to_skip_ = passed_;
  request_ = upstream_->Start(start_, /*repeatable=*/true, this);
  request_->Hold(held_);
  request_->Send(CreateRequest(spec_, revision_).SerializeAsString());
}

void LongResponse::Hold(bool hold) {
  held_ = hold;
  if (request_ != nullptr) request_->Hold(hold);
}

void LongResponse::OnMessage(std::string_view message) {
  answered_ = true;
  etcdserverpb::WatchResponse response;
  if (!ParseWatchResponse(message, *space_, &response)) return;
  if (response.created() && !response.canceled()) return;
  const int skipped = static_cast<int>(std::min<int64_t>(to_skip_, response.events_size()));
  response.mutable_events()->DeleteSubrange(0, skipped);
  to_skip_ -= skipped;
  if (response.fragment() && response.events().empty()) return;
  for (const mvccpb::Event& event : response.events()) {
    passed_ = event.kv().mod_revision() == revision_ ? passed_ + 1 : 1;
    revision_ = event.kv().mod_revision();
  }
  receiver_->OnFragment(response);
}

void LongResponse::OnEnd(RequestEnd end) {
  request_ = nullptr;
  if (end.status.ok()) end.status = absl::UnavailableError("the member ended the stream");
  if (HasToken(start_.metadata) || !MayResume(end.status, std::exchange(answered_, false))) {
    return receiver_->OnFailed(end.status);
  }
  resume_timer_.Schedule(&upstream_->loop().timers(), upstream_->loop().now() + kResumeDelay);
}

}  // namespace etcdd::proxy
