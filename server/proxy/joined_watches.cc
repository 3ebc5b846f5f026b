#include "server/proxy/joined_watches.h"

#include <algorithm>
#include <string>
#include <utility>

#include "server/base/api_error.h"
#include "server/proxy/caller.h"

namespace etcdd::proxy {
namespace {

using etcdserverpb::WatchRequest;
using etcdserverpb::WatchResponse;

// Requires: it has events.
int64_t LastRevision(const WatchResponse& response) {
  return response.events().rbegin()->kv().mod_revision();
}

// Of the first event from `revision` on. Requires: there is one.
int64_t FirstRevision(const WatchResponse& response, int64_t revision) {
  const auto wanted = [revision](const auto& event) {
    return event.kv().mod_revision() >= revision;
  };
  return std::find_if(response.events().begin(), response.events().end(), wanted)
      ->kv()
      .mod_revision();
}

// A watch without events, from `key` up to an end behind every end that a permission names in
// practice. So a member admits it only for a user who may read all keys from `key` on.
WatchSpec GuardFrom(const std::string& key) {
  constexpr size_t kExtraBytes = 256;
  const size_t leading = std::min(key.find_first_not_of('\xff'), key.size());
  return {.key = key,
          .range_end = std::string(leading + kExtraBytes, '\xff'),
          .no_put = true,
          .no_delete = true};
}

}  // namespace

// One watch at the member.
struct SharedWatch {
  explicit SharedWatch(WatchSpec s) : spec(std::move(s)) {}

  void Add(Watcher* watcher) {
    watcher->shared_ = this;
    watcher->index_ = watchers.size();
    watchers.push_back(watcher);
  }
  void Remove(Watcher* watcher) {
    watcher->shared_ = nullptr;
    watchers.back()->index_ = watcher->index_;
    watchers[watcher->index_] = watchers.back();
    watchers.pop_back();
  }

  void NoEventUpTo(int64_t revision) {
    next_revision = std::max(next_revision, revision + 1);
    for (Watcher* const watcher : watchers) {
      watcher->next_revision = std::max(watcher->next_revision, revision + 1);
    }
  }

  const WatchSpec spec;
  int64_t id = 0;
  bool created = false;
  // What it was created with, and the member's revision then.
  int64_t start_revision = 0;
  int64_t created_revision = 0;
  // Requests for progress that the member got before it; their answers say nothing of it.
  uint64_t progress_requests_before = 0;
  // It has delivered every event from some revision below it on, and there was none between: who
  // wants no event below `from` misses nothing here.
  int64_t from = 0;
  // Where it goes on after a lost connection.
  int64_t next_revision = 0;
  // History is over: events come when they happen.
  bool live = false;
  std::vector<Watcher*> watchers;
  // The fragments of a response whose last one is yet to come.
  WatchResponse gathered;
  size_t gathered_bytes = 0;
  // Of the events that its only watcher has got in fragments, what the member has yet to repeat.
  int64_t to_skip = 0;
  bool is_in_parts = false;  // a fragment was passed on, and the next message ends or continues it
};

bool Watcher::live() const { return shared_ != nullptr && shared_->live; }

JoinedWatches::JoinedWatches(Upstream* upstream, const KeySpace* space,
                             const int64_t* seen_revision, base::Counter* shared_events,
                             RequestStart start, bool resumes, std::vector<uint64_t> silent_members)
    : upstream_(upstream),
      space_(space),
      seen_revision_(seen_revision),
      shared_events_(shared_events),
      start_(std::move(start)),
      resumes_(resumes),
      progress_timer_([this] { RequestProgress(); }),
      refresh_timer_([this] { Refresh(); }),
      resume_timer_([this] { Resume(); }),
      no_leader_timer_([this] { FailClients(base::ApiError(base::ErrorId::kNoLeader)); }) {
  Open(std::move(silent_members));
}

JoinedWatches::~JoinedWatches() = default;

void JoinedWatches::RemoveClient(Client* client) {
  clients_.erase(client);
  std::erase_if(pending_progress_,
                [client](const PendingProgress& pending) { return pending.client == client; });
}

std::optional<uint64_t> JoinedWatches::SilentMember() const {
  if (request_ == nullptr) return std::nullopt;
  const bool hangs =
      !creating_.empty() && upstream_->loop().now() - silent_since_ >= kCreationWaitMax;
  // A member that is cut off or stalled answers, but has no new events.
  const bool lags = header_.revision() < due_revision_;
  return hangs || lags ? request_->member() : std::nullopt;
}

void JoinedWatches::Open(std::vector<uint64_t> silent_members) {
  answered_ = false;
  creating_.clear();
  request_ = upstream_->Start(start_, /*repeatable=*/true, this, std::move(silent_members));
  if (held_) request_->Hold(true);
  TellIfNoMember();
  // Without a watch, only a member that does not look at the watches answers this (WATCH-036).
  SendProgressRequest();
  progress_comes_early_ = false;
  progress_requests_ = progress_answers_ = 0;
  asked_revision_ = due_revision_ = 0;
  if (resumes_) {
    refresh_timer_.Schedule(&upstream_->loop().timers(),
                            upstream_->loop().now() + kRefreshInterval);
  }
  const auto former = std::exchange(shared_, {});
  for (const auto& [id, shared] : former) {
    CreateAgain(*shared, shared->created ? shared->next_revision : shared->start_revision);
  }
}

void JoinedWatches::TellIfNoMember() {
  request_->IfWaitingAfter(kGoStreamWaitMax, [this] {
    TellIfNoMember();
    const std::vector<Client*> clients(clients_.begin(), clients_.end());
    for (Client* const client : clients) client->OnNoMember();
  });
}

void JoinedWatches::Resume() {
  Open(/*silent_members=*/{});
  if (!shared_.empty()) return;
  // Only an answer shows that a member has taken the stream, and each creation gets one.
  auto probe = std::make_unique<SharedWatch>(WatchSpec{std::string(1, '\0'), ""});
  SharedWatch* const unwanted = probe.get();
  Create(std::move(probe));
  Drop(unwanted);
}

void JoinedWatches::CreateAgain(const SharedWatch& shared, int64_t start_revision) {
  auto again = std::make_unique<SharedWatch>(shared.spec);
  again->start_revision = start_revision;
  for (Watcher* const watcher : shared.watchers) again->Add(watcher);
  Create(std::move(again));
}

// For a watch of all keys from one on, etcd before 3.5.33 and 3.6.14 checks only the permission for
// that key (WATCH-007). So a guard precedes it, with the id before its own, and is cancelled at
// once. If the member refuses the guard, the watch counts as refused.
bool JoinedWatches::NeedsGuard(const WatchSpec& spec) const {
  return spec.range_end == kToTheEnd && HasToken(start_.metadata);
}

void JoinedWatches::Create(std::unique_ptr<SharedWatch> shared) {
  if (NeedsGuard(shared->spec)) {
    SendCreate(CreateRequest(GuardFrom(shared->spec.key), 0), next_id_);
    SendCancel(next_id_++);
  }
  // Ids are never used again, so that late answers cannot be taken for others.
  shared->id = next_id_++;
  shared->progress_requests_before = progress_requests_;
  if (!shared->watchers.empty()) shared->to_skip = shared->watchers.front()->passed_;
  WatchRequest request = CreateRequest(shared->spec, shared->start_revision);
  request.mutable_create_request()->set_progress_notify(true);
  const int64_t id = shared->id;
  shared_.emplace(id, std::move(shared));
  SendCreate(std::move(request), id);
}

void JoinedWatches::SendCreate(WatchRequest request, int64_t id) {
  request.mutable_create_request()->set_watch_id(id);
  if (creating_.empty()) silent_since_ = upstream_->loop().now();
  creating_.push_back(id);
  Send(request);
}

void JoinedWatches::Send(const WatchRequest& request) {
  if (request_ != nullptr) request_->Send(request.SerializeAsString());
}

void JoinedWatches::SendCancel(int64_t id) {
  WatchRequest request;
  request.mutable_cancel_request()->set_watch_id(id);
  Send(request);
}

void JoinedWatches::Add(Watcher* watcher) {
  auto shared = std::make_unique<SharedWatch>(watcher->spec);
  shared->start_revision = watcher->next_revision;
  shared->Add(watcher);
  Create(std::move(shared));
}

void JoinedWatches::Remove(Watcher* watcher) {
  SharedWatch* const shared = watcher->shared_;
  if (shared == nullptr) return;
  shared->Remove(watcher);
  if (shared->watchers.empty()) Drop(shared);
}

// Nobody needs it any more.
void JoinedWatches::Drop(SharedWatch* shared) {
  SendCancel(shared->id);
  const auto live = live_.find(shared->spec);
  if (live != live_.end() && live->second == shared) live_.erase(live);
  shared_.erase(shared->id);
}

void JoinedWatches::OnMessage(std::string_view message) {
  WatchResponse response;
  if (!ParseWatchResponse(message, *space_, &response)) return;
  silent_since_ = upstream_->loop().now();
  no_leader_timer_.Cancel();
  if (!std::exchange(answered_, true)) progress_comes_early_ = !response.created();
  if (response.header().revision() >= header_.revision()) header_ = response.header();
  if (response.created()) {
    if (response.watch_id() >= 0 && response.watch_id() < kFirstWatchId) {
      return FailClients(absl::FailedPreconditionError(
          "an endpoint of this proxy ignores the watch IDs, as etcd's grpc-proxy does; give "
          "--endpoints only members, or proxies of etcdd"));
    }
    return OnAnswerToCreation(response);
  }
  const auto found = shared_.find(response.watch_id());
  if (found == shared_.end()) {
    if (response.watch_id() == -1 && !response.canceled()) OnStreamProgress(response.header());
    return;
  }
  SharedWatch* const shared = found->second.get();
  if (response.canceled()) return OnCanceled(shared, response);
  if (passes_fragments_ && (response.events_size() > 0 || shared->is_in_parts)) {
    return PassOn(shared, &response);
  }
  if (response.fragment() || shared->gathered_bytes > 0) {
    return OnFragment(shared, &response, message.size());
  }
  if (response.events_size() == 0) return OnProgress(shared, response.header());
  OnEvents(shared, response);
}

// A refusal names no watch; the member answers in the order in which it was asked.
void JoinedWatches::OnAnswerToCreation(const WatchResponse& response) {
  const auto asked = response.watch_id() == -1 ? creating_.begin()
                                               : std::ranges::find(creating_, response.watch_id());
  if (asked == creating_.end()) return;
  const int64_t id = *asked;
  creating_.erase(asked);
  if (const auto found = shared_.find(id); found != shared_.end()) {
    return OnCreated(found->second.get(), response);
  }
  // It was a guard, or a watch that was dropped meanwhile.
  const auto next = shared_.find(id + 1);
  if (response.canceled() && next != shared_.end() && NeedsGuard(next->second->spec)) {
    SendCancel(next->first);
    OnCreated(next->second.get(), response);
  }
}

void JoinedWatches::OnCreated(SharedWatch* shared, const WatchResponse& response) {
  const int64_t id = shared->id;
  const int64_t revision = response.header().revision();
  const int64_t start = shared->start_revision == 0 ? revision + 1 : shared->start_revision;
  const std::vector<Watcher*> watchers = shared->watchers;
  if (response.canceled()) {
    for (Watcher* const watcher : watchers) watcher->shared_ = nullptr;
    shared_.erase(id);
  } else {
    shared->created = true;
    shared->created_revision = revision;
    shared->from = shared->next_revision = start;
    shared->live = start > revision;
  }
  for (Watcher* const watcher : watchers) {
    if (watcher->next_revision == 0) watcher->next_revision = start;
    if (!std::exchange(watcher->created_, true)) {
      watcher->OnCreated(response);  // may remove it
    } else if (response.canceled()) {
      watcher->OnRefusedLater(response.cancel_reason());
    }
  }
  const auto found = shared_.find(id);
  if (found == shared_.end()) return;
  if (start > revision + 1) {
    // One that begins later could be joined by nobody, and the member would tell no progress.
    CreateAgain(*shared, revision + 1);
    shared->watchers.clear();
    return Drop(shared);
  }
  if (!shared->live) WantProgress();
  Join(shared);
}

void JoinedWatches::OnFragment(SharedWatch* shared, WatchResponse* response, size_t bytes) {
  for (mvccpb::Event& event : *response->mutable_events()) {
    *shared->gathered.add_events() = std::move(event);
  }
  shared->gathered_bytes += bytes;
  if (response->fragment() && shared->gathered_bytes <= kGatheredBytesMax) return;
  WatchResponse gathered = std::exchange(shared->gathered, {});
  shared->gathered_bytes = 0;
  if (gathered.events().empty()) return;
  *gathered.mutable_header() = response->header();
  if (!response->fragment()) return OnEvents(shared, gathered);
  const std::vector<Watcher*> watchers = std::exchange(shared->watchers, {});
  Drop(shared);
  for (Watcher* const watcher : watchers) {
    watcher->shared_ = nullptr;
    if (watcher->next_revision > LastRevision(gathered)) {
      Add(watcher);
    } else {
      watcher->next_revision = FirstRevision(gathered, watcher->next_revision);
      watcher->OnLeftOut();
    }
  }
}

void JoinedWatches::PassOn(SharedWatch* shared, WatchResponse* response) {
  Watcher* const watcher = shared->watchers.front();
  const int64_t last =
      response->events().empty() ? watcher->next_revision : LastRevision(*response);
  if (last < watcher->next_revision) return;
  shared->is_in_parts = response->fragment();
  int known = 0;
  for (const mvccpb::Event& event : response->events()) {
    const int64_t revision = event.kv().mod_revision();
    if (revision == watcher->next_revision && shared->to_skip > 0) {
      --shared->to_skip;
    } else if (revision >= watcher->next_revision) {
      break;
    }
    ++known;
  }
  response->mutable_events()->DeleteSubrange(0, known);
  // A last fragment counts even without new events, because it ends the response.
  if (response->fragment() && response->events().empty()) return;
  if (!watcher->OnEvents({*response, EncodeEvents(*response, 0, shared->spec.fragment)})) {
    Remove(watcher);
    return watcher->OnLeftOut();
  }
  for (const mvccpb::Event& event : response->events()) {
    const int64_t revision = event.kv().mod_revision();
    watcher->passed_ = revision == watcher->next_revision ? watcher->passed_ + 1 : 1;
    watcher->next_revision = revision;
  }
  if (!response->fragment()) {
    watcher->passed_ = 0;
    watcher->next_revision = last + 1;
  }
  shared->next_revision = watcher->next_revision;
}

void JoinedWatches::OnEvents(SharedWatch* shared, const WatchResponse& response) {
  const int64_t last = LastRevision(response);
  shared->from = shared->next_revision = last + 1;
  if (last > shared->created_revision) shared->live = true;
  const WatchEvents events = {response, EncodeEvents(response, 0, shared->spec.fragment)};
  if (shared->watchers.size() > 1) {
    shared_events_->Add((shared->watchers.size() - 1) *
                        static_cast<size_t>(response.events_size()));
  }
  std::vector<Watcher*> full;
  for (Watcher* const watcher : shared->watchers) {
    if (watcher->next_revision > last) continue;
    if (watcher->OnEvents(events)) {
      watcher->next_revision = last + 1;
    } else {
      full.push_back(watcher);
    }
  }
  for (Watcher* const watcher : full) {
    // It has missed nothing before, however long it was quiet.
    watcher->next_revision = FirstRevision(response, watcher->next_revision);
    shared->Remove(watcher);
    watcher->OnLeftOut();
  }
  if (shared->watchers.empty()) return Drop(shared);
  Join(shared);
}

void JoinedWatches::OnProgress(SharedWatch* shared, const etcdserverpb::ResponseHeader& header) {
  shared->NoEventUpTo(header.revision());
  shared->live = true;
  for (Watcher* const watcher : shared->watchers) {
    if (watcher->MayBeTold(header.revision())) watcher->OnProgress(header);
  }
  Join(shared);
}

void JoinedWatches::OnCanceled(SharedWatch* shared, const WatchResponse& response) {
  const std::vector<Watcher*> watchers = std::exchange(shared->watchers, {});
  const int64_t stopped_at = shared->next_revision;
  Drop(shared);
  for (Watcher* const watcher : watchers) {
    watcher->shared_ = nullptr;
    // What has ended it, a compaction or a long revision, may not concern one that begins later.
    if (watcher->next_revision > stopped_at) {
      Add(watcher);
    } else {
      watcher->OnCanceled(response);
    }
  }
}

// --- from many to few

// Until its history is over, the member may yet say that a watch begins below a compaction
// (WATCH-017). So only live ones are joined. The one that is further behind has all events to come.
void JoinedWatches::Join(SharedWatch* shared) {
  if (!shared->live || passes_fragments_) return;
  SharedWatch*& live = live_.try_emplace(shared->spec, shared).first->second;
  if (live == shared) return;
  const auto misses_nothing = [&live](Watcher* each) { return each->next_revision >= live->from; };
  if (shared->from >= live->from || std::ranges::all_of(shared->watchers, misses_nothing)) {
    return Move(shared, live);
  }
  Move(std::exchange(live, shared), shared);
}

void JoinedWatches::Move(SharedWatch* from, SharedWatch* to) {
  for (Watcher* const watcher : from->watchers) to->Add(watcher);
  from->watchers.clear();
  Drop(from);
}

// --- progress

void JoinedWatches::AskProgress(Client* client, int64_t revision) {
  pending_progress_.push_back({client, revision, upstream_->loop().now() + kProgressWaitMax});
  SendProgressRequest();
  WantProgress();
}

void JoinedWatches::Hold(bool hold) {
  if (std::exchange(held_, hold) == hold || request_ == nullptr) return;
  request_->Hold(hold);
  if (!hold) WantProgress();
}

// A member reads no request of a stream that is held, so none is sent then.
void JoinedWatches::RequestProgress() {
  const absl::Duration now = upstream_->loop().now();
  std::erase_if(pending_progress_,
                [now](const PendingProgress& pending) { return pending.until < now; });
  const bool wanted = !pending_progress_.empty() ||
                      std::any_of(shared_.begin(), shared_.end(), [](const auto& each) {
                        return each.second->created && !each.second->live;
                      });
  if (!wanted || request_ == nullptr || held_) return;
  SendProgressRequest();
  WantProgress();
}

void JoinedWatches::Refresh() {
  if (request_ == nullptr || progress_comes_early_) return;
  const bool asks = answered_ && !shared_.empty() && !held_;
  if (asks) SendProgressRequest();
  due_revision_ = std::exchange(asked_revision_, asks ? *seen_revision_ : 0);
  refresh_timer_.Schedule(&upstream_->loop().timers(), upstream_->loop().now() + kRefreshInterval);
}

void JoinedWatches::SendProgressRequest() {
  ++progress_requests_;
  WatchRequest request;
  request.mutable_progress_request();
  Send(request);
}

void JoinedWatches::WantProgress() {
  if (progress_timer_.scheduled()) return;
  progress_timer_.Schedule(&upstream_->loop().timers(),
                           upstream_->loop().now() + kProgressInterval);
}

void JoinedWatches::OnStreamProgress(const etcdserverpb::ResponseHeader& header) {
  std::erase_if(pending_progress_, [&header](const PendingProgress& pending) {
    return header.revision() >= pending.revision && pending.client->OnStreamProgress(header);
  });
  // Members of etcd 3.4 say so too early: then some wait with others for their history. Nobody
  // misses anything by it.
  std::vector<int64_t> joining;
  ++progress_answers_;
  for (const auto& [id, shared] : shared_) {
    if (!shared->created) continue;
    if (!std::exchange(shared->live, true)) joining.push_back(id);
    // etcd's answer to a creation may overtake that to an earlier request for progress.
    const bool covered = shared->created_revision < header.revision() ||
                         shared->progress_requests_before < progress_answers_;
    if (covered && !progress_comes_early_) shared->NoEventUpTo(header.revision());
  }
  for (const int64_t id : joining) {
    const auto found = shared_.find(id);
    if (found != shared_.end()) Join(found->second.get());
  }
}

// --- the end of the stream

void JoinedWatches::OnEnd(RequestEnd end) {
  request_ = nullptr;
  live_.clear();
  if (end.status.ok()) end.status = absl::UnavailableError("the member ended the stream");
  if (!resumes_ || !MayResume(end.status, answered_)) return FailClients(end.status);
  if (base::IsApiError(end.status, base::ErrorId::kNoLeader)) {
    no_leader_timer_.Schedule(&upstream_->loop().timers(),
                              upstream_->loop().now() + kOtherLeaderWaitMax);
  }
  resume_timer_.Schedule(
      &upstream_->loop().timers(),
      upstream_->loop().now() + (answered_ ? absl::ZeroDuration() : kResumeDelay));
}

void JoinedWatches::FailClients(const absl::Status& status) {
  failed_ = true;
  request_ = nullptr;
  resume_timer_.Cancel();
  no_leader_timer_.Cancel();
  const std::vector<Client*> clients(clients_.begin(), clients_.end());
  for (Client* const client : clients) client->OnFailed(status);
}

}  // namespace etcdd::proxy
