#include "server/member/status/top.h"

#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/read_options.h"
#include "mvcc/watch/watch_state.h"
#include "server/base/api_error.h"
#include "server/base/log.h"
#include "server/metrics/top/names.h"
#include "server/metrics/top/report.h"

namespace etcdd::server {
namespace {

absl::Status CheckTopRequest(const v1::TopRequest& request) {
  if (request.seconds() > top::kHistorySeconds) {
    return absl::InvalidArgumentError(
        absl::StrCat("etcdserver: top looks back at most ", top::kHistorySeconds, " seconds"));
  }
  if (request.limit() > top::kRowsMax) {
    return absl::InvalidArgumentError(
        absl::StrCat("etcdserver: a table of top has at most ", top::kRowsMax, " rows"));
  }
  if (!v1::TopRequest::Order_IsValid(request.order())) {
    return absl::InvalidArgumentError("etcdserver: top sorts by REQUESTS, BYTES or TIME");
  }
  return absl::OkStatus();
}

// Never with the other's own words: they need not be UTF-8.
std::string WhyNoSummary(const absl::StatusOr<PeerReply>& reply) {
  if (!reply.ok()) return "it does not answer at its peer URLs";
  if (reply->status == 404) return "it runs etcd or an older etcdd";
  if (reply->status == 503) return "it is starting";
  if (reply->status == 200 || reply->status == 412) return "another member answers at its URLs";
  return absl::StrCat("it answers with HTTP status ", reply->status);
}

}  // namespace

struct Top::Question {
  void Add(int index, const top::Summary& of_member) {
    v1::TopMember& member = *response.mutable_members(index);
    *member.mutable_total() = top::Rounded(of_member.total);
    member.set_seconds(of_member.seconds);
    summary.Merge(of_member);
  }
  void Answer() {
    top::Report(summary, request, &response);
    done(absl::OkStatus(), std::move(response));
  }

  v1::TopRequest request;
  Done done;
  v1::TopResponse response;
  top::Summary summary;
  size_t awaited = 0;  // members
};

top::Summary& Top::Present() {
  const absl::Duration now = parts_.clock->Monotonic();
  top::Summary& present = history_.At(now);
  if (now >= next_look_) {
    next_look_ = now + absl::Seconds(top::kShortestIntervalSeconds);
    present.AddWatchers(WatchersBehind());
  }
  return present;
}

top::Summary Top::Last(uint32_t seconds) const {
  top::Summary summary = history_.Last(seconds, parts_.clock->Monotonic());
  summary.AddWatchers(WatchersBehind());
  for (const base::MemoryOwner* connection : parts_.clients->Largest(top::kHoldersMax)) {
    const base::MemoryOwner* const user = connection->user.get();
    v1::TopHolder& made = summary.holders.emplace_back();
    made.set_member_id(options_.member_id);
    *made.mutable_caller() =
        top::CallerOfName(top::CallerName(user != nullptr ? user->name : "", connection->name, ""));
    made.set_bytes(connection->total());
    made.set_user_bytes((user != nullptr ? user : connection)->total());
  }
  return summary;
}

std::vector<v1::TopWatcher> Top::WatchersBehind() const {
  std::vector<v1::TopWatcher> found;
  for (const auto& [behind, watcher] :
       parts_.watch_hub->FurthestBehind(top::kWatchersMax, kWatchersVisitedMax)) {
    v1::TopWatcher& made = found.emplace_back();
    made.set_member_id(options_.member_id);
    *made.mutable_caller() = top::CallerOfName(watcher->stream->sink().CallerName());
    made.set_watch_id(watcher->id);
    const mvcc::KeyRange& range = watcher->range;
    made.set_key(range.key.substr(0, top::kKeyBytesMax));
    made.set_range_end(!range.single && range.end.empty() ? std::string(mvcc::kToTheEnd)
                                                          : range.end.substr(0, top::kKeyBytesMax));
    made.set_revisions_behind(behind);
    made.set_is_blocked(watcher->place == mvcc::Watcher::Place::kParked);
  }
  return found;
}

void Top::Ask(const v1::TopRequest& request, Done done) {
  if (absl::Status valid = CheckTopRequest(request); !valid.ok()) return done(std::move(valid), {});
  if (questions_ >= kTopQuestionsMax) {
    return done(base::ApiError(base::ErrorId::kTooManyRequests), {});
  }
  const auto question = std::make_shared<Question>();
  question->request = request;
  if (request.seconds() == 0) question->request.set_seconds(top::kDefaultSeconds);
  question->done = std::move(done);
  for (const membership::Member& member : parts_.cluster->members()) {
    const bool is_self = member.id == options_.member_id;
    if (!is_self && request.local()) continue;
    const int index = question->response.members_size();
    v1::TopMember& listed = *question->response.add_members();
    listed.set_id(member.id);
    listed.set_name(member.name);
    if (is_self) {
      question->Add(index, Last(question->request.seconds()));
    } else if (parts_.network->peers == nullptr) {
      listed.set_error("this member has no way to the others");
    } else {
      AskPeer(member, index, question);
    }
  }
  if (question->awaited == 0) return question->Answer();
  ++questions_;
}

void Top::AskPeer(const membership::Member& member, int index,
                  const std::shared_ptr<Question>& question) {
  ++question->awaited;
  PeerRequest request;
  request.path = kTopPath;
  request.body = absl::StrCat(question->request.seconds());
  request.headers = {{"X-Etcd-Cluster-ID", base::LogId(options_.cluster_id)}};
  parts_.network->peers->AskMember(
      member, std::move(request), options_.peer_timeout,
      lifetime_.Guard([this, question, index, id = member.id](absl::StatusOr<PeerReply> reply) {
        std::optional<top::Summary> summary;
        if (reply.ok() && reply->status == 200) summary = top::ParseSummary(id, reply->body);
        if (summary.has_value()) {
          question->Add(index, *summary);
        } else {
          question->response.mutable_members(index)->set_error(WhyNoSummary(reply));
        }
        if (--question->awaited > 0) return;
        --questions_;
        question->Answer();
      }));
}

}  // namespace etcdd::server
