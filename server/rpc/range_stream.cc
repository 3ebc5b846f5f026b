#include "server/rpc/range_stream.h"

#include <algorithm>
#include <atomic>
#include <string>
#include <utility>

#include "server/apply/txn.h"
#include "server/base/api_error.h"
#include "server/base/failpoint.h"
#include "server/member/requests/reads.h"
#include "server/rpc/range_chunks.h"
#include "server/rpc/request.h"
#include "server/rpc/validation.h"

namespace etcdd::rpc {
namespace {

// A message has about as many bytes as a request may, and so many times that at most.
constexpr uint64_t kChunkBytesMaxShares = 2;

// One stream. It lives as long as something may still call it.
class RangeStreamSession : public std::enable_shared_from_this<RangeStreamSession> {
 public:
  RangeStreamSession(server::LocalMember* server, server::Reads* reads,
                     std::shared_ptr<AuthorizedStream> stream)
      : server_(server), reads_(reads), stream_(std::move(stream)) {}

  void Start() {
    auto self = shared_from_this();
    Stream::Events events;
    events.on_message = [self](std::string_view message) { self->OnRequest(message); };
    events.on_half_close = [] {};
    events.on_writable = [self] { self->ScheduleChunk(); };
    events.on_done = [self] { self->done_ = self->cancelled_ = true; };
    stream_->SetEvents(std::move(events));
  }

 private:
  void OnRequest(std::string_view message) {
    if (started_) return Finish(absl::InternalError("a second request on RangeStream"));
    started_ = true;
    request_.assign(message);
    const auto range = apply::ParseRange(request_);
    if (!range) return Finish(MalformedRequest());
    range_ = *range;
    range_.owner = stream_->context().memory_owner();
    absl::Status status = CheckRangeStream(range_);
    if (!status.ok()) return Finish(std::move(status));
    if (range_.serializable) return Begin(absl::OkStatus());
    auto read = [self = shared_from_this()](absl::Status serves) {
      if (!serves.ok()) return self->Begin(std::move(serves));
      self->server_->LinearizableRead(
          [self](absl::Status ready) { self->Begin(std::move(ready)); });
    };
    stream_->authorizer().quorum_wait().Await(stream_->context(), QuorumWait::Need::kCluster, read);
  }

  void Begin(absl::Status ready) {
    if (done_) return;
    if (!ready.ok()) return Finish(std::move(ready));
    has_begun_ = true;
    if (is_whole()) return SendWhole();
    ScheduleChunk();
  }

  // KV-064: a negative limit wants everything in one message, as Range answers. KV-062: a target
  // without an order sorts, and so all pairs are read at once.
  bool is_whole() const { return range_.limit < 0 || range_.sort_target != 0; }

  void SendWhole() {
    apply::RangeView range = range_;
    range.serializable = true;  // Begin has waited
    range.cancelled = &cancelled_;
    reads_->Range(range, [self = shared_from_this()](absl::Status status, base::Reply reply) {
      if (!status.ok()) return self->Finish(std::move(status));
      const auto send = [&self](base::Reply response) {
        base::Reply message;
        message.AppendField(1, std::move(response));
        self->stream_->SendReply(std::move(message));
      };
      if (self->range_.limit < 0) {
        send(std::move(reply));
      } else {
        CutIntoChunks(reply, kFirstChunkKeysMax, self->server_->options().request_bytes_max, send);
      }
      self->Finish(absl::OkStatus());
    });
  }

  // Each chunk is a task of its own: between two of them others get their turn.
  void ScheduleChunk() {
    if (scheduled_ || reading_ || done_ || !has_begun_ || is_whole()) return;
    scheduled_ = true;
    server_->strand().Post([self = shared_from_this()] {
      self->scheduled_ = false;
      if (!self->done_ && self->stream_->writable()) self->SendChunk();
    });
  }

  void SendChunk() {
    if (server_->stopped()) return Finish(base::ApiError(base::ErrorId::kStopped));
    mvcc::RangeOptions options = apply::ToRangeOptions(range_);
    const bool first = read_revision_ == 0;
    if (!first) {
      options.key = resume_key_;
      options.revision = read_revision_;
      options.skip_count = true;
    }
    const bool single = range_.count_only || range_.range_end.empty();
    int64_t limit = single ? 0 : chunk_keys_;
    if (range_.limit > 0) limit = std::min(limit == 0 ? range_.limit : limit, range_.limit - sent_);
    options.limit = limit;
    // The values may be larger than those that the number of keys was made for.
    options.page_bytes = kChunkBytesMaxShares * server_->options().request_bytes_max;
    reading_ = true;
    reads_->ReadPage(
        options, {&cancelled_, range_.owner}, next_bytes_,
        [self = shared_from_this()](absl::StatusOr<mvcc::RangeResult> result, base::Reply kvs) {
          self->reading_ = false;
          if (self->done_) return;
          if (!result.ok()) return self->Finish(result.status());
          self->SendPairs(*std::move(result), std::move(kvs));
        });
  }

  void SendPairs(mvcc::RangeResult result, base::Reply kvs) {
    const bool single = range_.count_only || range_.range_end.empty();
    if (read_revision_ == 0) {
      header_revision_ = result.revision;
      read_revision_ = result.read_revision;
      count_ = result.count;
    }
    sent_ += result.kvs_count;
    const bool last = !result.more || single || (range_.limit > 0 && sent_ >= range_.limit);
    if (last) result.count = count_;
    const size_t bytes = SendMessage(std::move(kvs), result, last);
    if (last) return Finish(absl::OkStatus());
    resume_key_ = std::move(result.resume_key);
    const size_t target = server_->options().request_bytes_max;
    next_bytes_ = bytes;
    // Where memory is short, a chunk ends before it has all its keys.
    if (bytes < target / 2 && result.kvs_count >= chunk_keys_) {
      chunk_keys_ *= 2;
      next_bytes_ *= 2;
    } else if (bytes > target * kChunkBytesMaxShares) {
      chunk_keys_ = std::max<int64_t>(1, chunk_keys_ / 2);
    }
    ScheduleChunk();
  }

  // KV-066: header, more and count come with the last message only.
  size_t SendMessage(base::Reply kvs, const mvcc::RangeResult& result, bool last) {
    base::Reply response;
    if (last) {
      server_->AppendHeader(header_revision_, &response.text());
      apply::AppendRangeBody(std::move(kvs), result, &response);
    } else {
      response = std::move(kvs);
    }
    base::Reply message;
    message.AppendField(1, std::move(response));
    const size_t bytes = message.size();
    ETCDD_FAILPOINT(beforeRangeStreamChunk);
    stream_->SendReply(std::move(message));
    return bytes;
  }

  void Finish(absl::Status status) {
    if (std::exchange(done_, true)) return;
    stream_->Finish(std::move(status));
  }

  server::LocalMember* const server_;
  server::Reads* const reads_;
  const std::shared_ptr<AuthorizedStream> stream_;
  std::string request_;      // what range_ points into
  apply::RangeView range_;
  bool started_ = false;
  bool has_begun_ = false;  // to read
  bool scheduled_ = false;
  bool reading_ = false;  // a chunk
  bool done_ = false;
  std::atomic<bool> cancelled_{false};  // the same for a reader on another thread
  int64_t chunk_keys_ = kFirstChunkKeysMax;
  uint64_t next_bytes_ = 0;    // what the next chunk should take; 0: not known
  int64_t read_revision_ = 0;  // 0 until the first chunk has fixed it
  int64_t header_revision_ = 0;
  int64_t count_ = 0;
  int64_t sent_ = 0;
  std::string resume_key_;
};

}  // namespace

void ServeRangeStream(server::LocalMember* server, server::Reads* reads,
                      std::shared_ptr<AuthorizedStream> stream) {
  std::make_shared<RangeStreamSession>(server, reads, std::move(stream))->Start();
}

}  // namespace etcdd::rpc
