#include "cmd/etcdd-bench/watch_load.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "proto/rpc.pb.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"

namespace etcdd::bench {
namespace {

constexpr uint64_t kPutsUnderWayMax = 1 << 16;  // a power of two
constexpr double kPrepareTimeout_s = 30;

}  // namespace

WatchLoad::WatchLoad(Client* client, Meter* meter, const Options& options)
    : client_(client),
      meter_(meter),
      options_(options),
      put_messages_(options),
      streams_(options.streams),
      puts_(kPutsUnderWayMax) {
  ETCDD_CHECK(options.streams >= options.connections);
  ETCDD_CHECK(options.watchers >= options.streams);
  ETCDD_CHECK(options.outstanding <= kPutsUnderWayMax);
}

absl::Status WatchLoad::Prepare() {
  ETCDD_ASSIGN_OR_RETURN(const auto links, client_->Connect(options_.connections + 1));
  put_link_ = links.back();
  etcdserverpb::WatchRequest request;
  request.mutable_create_request()->set_key(MakeKey(0, options_.key_bytes));
  const std::string create = request.SerializeAsString();
  for (size_t i = 0; i < streams_.size(); ++i) {
    net::GrpcLink* const link = links[i % options_.connections];
    streams_[i].load = this;
    const int32_t id = client_->Open(link, kMethodWatch, &streams_[i]);
    for (size_t watcher = i; watcher < options_.watchers; watcher += streams_.size()) {
      streams_[i].last_version.push_back(0);
      link->Send(id, create);
    }
  }
  const uint64_t deadline = MonotonicNow() + Nanoseconds(kPrepareTimeout_s);
  ETCDD_RETURN_IF_ERROR(client_->RunUntil(
      [this] { return watchers_created_ == options_.watchers || meter_->errors() > 0; }, deadline));
  if (watchers_created_ != options_.watchers) {
    return absl::UnavailableError(absl::StrCat("only ", watchers_created_, " watchers created; ",
                                               meter_->first_error()));
  }
  return absl::OkStatus();
}

void WatchLoad::Begin() {
  if (options_.puts_per_second > 0) {
    next_put_ns_ = MonotonicNow();
    return;
  }
  for (uint32_t i = 0; i < options_.outstanding; ++i) SendPut();
}

void WatchLoad::Tick() {
  const auto interval_ns = static_cast<uint64_t>(1e9 / std::max(options_.puts_per_second, 1e-3));
  const uint64_t now_ns = MonotonicNow();
  while (!stopping_ && next_put_ns_ <= now_ns) {
    if (puts_under_way_ == kPutsUnderWayMax) {
      meter_->RecordError("the server is too slow for this pace");
    } else {
      SendPut();
    }
    next_put_ns_ += interval_ns;
  }
}

void WatchLoad::SendPut() {
  const uint64_t number = next_put_number_;
  Put& put = puts_[number % kPutsUnderWayMax];
  ETCDD_CHECK(put.number == 0);
  ++next_put_number_;
  ++puts_under_way_;
  put.load = this;
  put.number = number;
  put.sent_ns = MonotonicNow();
  put.events_missing = options_.watchers;
  put.replied = false;
  client_->Ask(put_link_, kMethodPut, put_messages_.Put(0, number), &put);
}

WatchLoad::Put* WatchLoad::FindPut(uint64_t number) {
  Put& put = puts_[number % kPutsUnderWayMax];
  return number != 0 && put.number == number ? &put : nullptr;
}

void WatchLoad::HandleReply(Stream* stream, std::string_view message) {
  if (!ParseWatchReply(message, &reply_)) {
    meter_->RecordError("malformed watch reply");
    return;
  }
  if (reply_.canceled) {
    meter_->RecordError("a watch was canceled");
    return;
  }
  if (reply_.created) ++watchers_created_;
  const uint64_t now_ns = MonotonicNow();
  for (const WatchEvent& event : reply_.events) HandleEvent(stream, reply_.watch_id, event, now_ns);
}

void WatchLoad::HandleEvent(Stream* stream, int64_t watch_id, const WatchEvent& event,
                            uint64_t now_ns) {
  if (watch_id < 0 || static_cast<size_t>(watch_id) >= stream->last_version.size()) {
    meter_->RecordError(absl::StrCat("an event of unknown watch ", watch_id));
    return;
  }
  int64_t& last_version = stream->last_version[static_cast<size_t>(watch_id)];
  if (last_version != 0 && event.version != last_version + 1) {
    meter_->RecordError(absl::StrCat("version ", event.version, " follows ", last_version));
  }
  last_version = event.version;
  Put* put = FindPut(event.stamp);
  if (put == nullptr || put->events_missing == 0) {
    meter_->RecordError(absl::StrCat("an event of unknown put ", event.stamp));
    return;
  }
  meter_->Record(now_ns - put->sent_ns);
  --put->events_missing;
  FinishIfComplete(put);
}

void WatchLoad::Stream::OnEnd(net::RequestEnd end) {
  load->meter_->RecordError("a watch stream ended with " + EndText(end));
}

void WatchLoad::Put::OnEnd(net::RequestEnd end) {
  if (!end.status.ok()) return load->meter_->RecordError("a put ended with " + EndText(end));
  replied = true;
  load->FinishIfComplete(this);
}

void WatchLoad::FinishIfComplete(Put* put) {
  if (!put->replied || put->events_missing > 0) return;
  put->number = 0;
  --puts_under_way_;
  ++puts_completed_;
  if (!stopping_ && options_.puts_per_second == 0) SendPut();
}

}  // namespace etcdd::bench
