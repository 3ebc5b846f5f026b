#include "server/rpc/keepalive_stream.h"

#include <list>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "proto/parse_request.h"
#include "proto/rpc.pb.h"
#include "server/base/api_error.h"
#include "server/base/coding.h"
#include "server/member/leases/leases.h"
#include "server/rpc/request.h"

namespace etcdd::rpc {
namespace {

// Estimates for a keepalive: its place in the stream, and its callbacks until it is decided.
constexpr int64_t kBytesPerOpenKeepAlive = 64;
constexpr int64_t kBytesPerUndecidedKeepAlive = 768;

class KeepAliveStream : public std::enable_shared_from_this<KeepAliveStream> {
 public:
  KeepAliveStream(server::Leases* leases, std::shared_ptr<AuthorizedStream> stream)
      : stream_(std::move(stream)),
        authorizer_(stream_->authorizer()),
        server_(authorizer_.server()),
        leases_(leases),
        bytes_(&server_->client_memory()->keepalives, stream_->context().memory_owner()) {}

  void OnMessage(std::string_view message, const absl::Status& verdict) {
    etcdserverpb::LeaseKeepAliveRequest request;
    const bool is_valid = proto::ParseRequest(message, &request);
    Open* const open = Append(request.id());
    if (!verdict.ok() && (!is_valid || !authorizer_.CanCatchUp())) return Refuse(open, verdict);
    if (!is_valid) return Decide(open, MalformedRequest());
    Renew(open, verdict);
    if (!HasRoom()) stream_->Pause();
  }

  // The stream ends after the answers that are due, unless keepalives need no login.
  void OnLoginLost(const absl::Status& status) {
    if (!failed_ && !stream_->Check(MessageOf({})).ok()) Decide(Append(/*id=*/0), status);
  }

  void OnHalfClose() {
    half_closed_ = true;
    SendAnswers();
  }

  void SendAnswers() {
    while (!open_.empty() && open_.front().is_decided && stream_->writable() && !ended_) {
      const Open first = std::move(open_.front());
      open_.pop_front();
      bytes_.Add(-kBytesPerOpenKeepAlive);
      ended_ = !first.status.ok();
      if (first.is_refused) return stream_->Refuse(MessageOf(first), first.status);
      if (ended_) return stream_->Finish(first.status);
      std::string reply;
      server_->AppendHeader(first.revision, &reply);
      base::AppendVarintField(2, static_cast<uint64_t>(first.id), &reply);
      base::AppendVarintField(3, static_cast<uint64_t>(first.ttl_seconds), &reply);
      stream_->Send(std::move(reply));
    }
    if (failed_) return;
    if (half_closed_ && open_.empty()) return stream_->Finish(absl::OkStatus());
    if (HasRoom()) stream_->Resume();
  }

 private:
  struct Open {
    int64_t id = 0;
    int64_t revision = 0;  // for the header, which is taken before the renewal
    int64_t ttl_seconds = 0;
    absl::Status status;
    uint8_t repeats = 0;
    bool skipped_catch_up = false;
    bool is_decided = false;
    bool is_refused = false;  // `status` is about the caller
  };

  static std::string MessageOf(const Open& open) {
    std::string message;
    base::AppendVarintField(1, static_cast<uint64_t>(open.id), &message);
    return message;
  }

  Open* Append(int64_t id) {
    Open* const open = &open_.emplace_back();
    open->id = id;
    open->revision = server_->store().revision();
    bytes_.Add(kBytesPerOpenKeepAlive + kBytesPerUndecidedKeepAlive);
    return open;
  }

  bool HasRoom() const {
    if (open_.empty()) return true;
    const base::ClientMemory& memory = *server_->client_memory();
    // Keepalives have a window of their own, so that other requests cannot hold them up.
    if (memory.keepalives.bytes() >= memory.RequestWindow()) return false;
    const bool is_short = memory.keepalives.bytes() >= memory.RequestWindow() / 2;
    return bytes_.bytes() < (is_short ? kKeepAliveStreamBytesMin : kKeepAliveStreamBytesMax);
  }

  // `verdict` is that of the stream's last check.
  server::LeaseCaller CallerFor(const absl::Status& verdict) const {
    const CallContext& call = stream_->context();
    if (authorizer_.IsExempt(*call.admission().route->method)) return {};
    const auth::AuthStore& auth = authorizer_.auth();
    server::LeaseCaller caller{auth::kNobody, {}, !verdict.ok()};
    if (auth.enabled() && (verdict.ok() || absl::IsPermissionDenied(verdict))) {
      caller.authorized = auth.AsOfNow(stream_->who());
      if (const std::optional<auth::AuthInfo>& login = call.admission().login) {
        caller.authorized.password_stamp = login->password_stamp;
      } else if (token_.empty()) {  // known by its certificate
        caller.authorized.password_stamp = auth.PasswordStamp(caller.authorized.username);
      }
    } else if (!token_.empty() &&
               (authorizer_.IsTokenAhead(call) || authorizer_.IsSignedLater(call))) {
      caller.token = token_;
    }
    return caller;
  }

  void Renew(Open* open, const absl::Status& verdict) {
    server::LeaseCaller caller = CallerFor(verdict);
    if (open->repeats == kRepeatsMax && !caller.authorized.username.empty()) {
      caller.authorized.revision = auth::kAnyRevision;
      if (token_.empty())
        caller.authorized.password_stamp = 0;  // a certificate outlives a password
    }
    if (caller_ == nullptr || *caller_ != caller) {
      caller_ = std::make_shared<const server::LeaseCaller>(std::move(caller));
    }
    open->status = verdict;
    auto done = [self = shared_from_this(), open](absl::Status status, int64_t ttl_seconds) {
      if (self->stream_->over()) return;
      open->ttl_seconds = ttl_seconds;
      self->OnLeadersAnswer(open, std::move(status));
    };
    leases_->Renew(open->id, std::move(done), caller_);
  }

  void OnLeadersAnswer(Open* open, absl::Status status) {
    if (status.ok()) return Decide(open, std::move(status));
    const bool is_old = base::IsApiError(status, base::ErrorId::kAuthOldRevision);
    if (is_old && open->skipped_catch_up)
      return Decide(open, base::ApiError(base::ErrorId::kTimeout));
    if (!is_old || open->repeats++ == kRepeatsMax) {
      return open->status.ok() ? Decide(open, std::move(status)) : Refuse(open, open->status);
    }
    if (server_->apply_loop().blocked_by_wal()) return RenewWithoutCatchUp(open);
    authorizer_.CatchUp([self = shared_from_this(), open](absl::Status caught_up) {
      if (self->stream_->over()) return;
      if (!caught_up.ok() && self->server_->apply_loop().blocked_by_wal()) {
        return self->RenewWithoutCatchUp(open);
      }
      const absl::Status verdict = self->stream_->Check(MessageOf(*open));
      if (!verdict.ok()) return self->Refuse(open, verdict);
      if (!caught_up.ok()) return self->Decide(open, std::move(caught_up));
      self->Renew(open, verdict);
    });
  }

  // A member whose WAL stalls cannot catch up. If it accepts the caller, the leader checks the
  // current permissions. Otherwise the client must turn to another member before its lease ends.
  void RenewWithoutCatchUp(Open* open) {
    if (!open->status.ok()) return Decide(open, base::ApiError(base::ErrorId::kTimeout));
    open->repeats = kRepeatsMax;
    open->skipped_catch_up = true;
    Renew(open, stream_->Check(MessageOf(*open)));
  }

  void Refuse(Open* open, absl::Status verdict) {
    open->is_refused = true;
    Decide(open, std::move(verdict));
  }

  void Decide(Open* open, absl::Status status) {
    failed_ |= !status.ok();
    if (failed_) stream_->Pause();
    open->status = std::move(status);
    open->is_decided = true;
    bytes_.Add(-kBytesPerUndecidedKeepAlive);
    SendAnswers();
  }

  const std::shared_ptr<AuthorizedStream> stream_;
  Authorizer& authorizer_;
  server::LocalMember* const server_;
  server::Leases* const leases_;
  const std::string_view token_ = TokenOf(stream_->context());

  std::list<Open> open_;  // oldest first
  base::MemoryAccount bytes_;
  std::shared_ptr<const server::LeaseCaller> caller_;  // of the last keepalive
  bool half_closed_ = false;
  bool failed_ = false;  // a keepalive has: the stream ends after the answers before it
  bool ended_ = false;
};

}  // namespace

void ServeKeepAlives(server::Leases* leases, const std::shared_ptr<AuthorizedStream>& stream) {
  const auto self = std::make_shared<KeepAliveStream>(leases, stream);
  Stream::Events events;
  events.on_half_close = [self] { self->OnHalfClose(); };
  events.on_writable = [self] { self->SendAnswers(); };
  stream->SetEvents(std::move(events));
  // The events own the handler.
  stream->DeliverWithVerdicts([handler = self.get()](auto message, const absl::Status& verdict) {
    handler->shared_from_this()->OnMessage(message, verdict);
  });
  stream->OnLoginLost([handler = self.get()](const absl::Status& status) {
    handler->shared_from_this()->OnLoginLost(status);
  });
}

}  // namespace etcdd::rpc
