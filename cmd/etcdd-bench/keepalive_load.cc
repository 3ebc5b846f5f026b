#include "cmd/etcdd-bench/keepalive_load.h"

#include "absl/strings/str_cat.h"
#include "cmd/etcdd-bench/messages.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"

namespace etcdd::bench {

absl::Status KeepAliveLoad::Begin(const Options& options, const std::vector<int64_t>& leases) {
  ETCDD_CHECK(leases.size() >= options.streams);
  ETCDD_ASSIGN_OR_RETURN(const auto links, client_->Connect(options.connections));
  streams_.resize(options.streams);
  for (size_t i = 0; i < streams_.size(); ++i) {
    Stream& stream = streams_[i];
    stream.meter = meter_;
    stream.link = links[i % links.size()];
    stream.id = client_->Open(stream.link, kMethodLeaseKeepAlive, &stream);
  }
  for (size_t i = 0; i < leases.size(); ++i) {
    streams_[i % streams_.size()].Renew(leases[i], MonotonicNow());
  }
  return absl::OkStatus();
}

void KeepAliveLoad::Stream::Renew(int64_t lease, uint64_t now_ns) {
  link->Send(id, LeaseIdMessage(lease));
  sent_ns[lease] = now_ns;
}

void KeepAliveLoad::Stream::OnMessage(std::string_view message) {
  const bool parsed = reply.ParseFromArray(message.data(), static_cast<int>(message.size()));
  const auto sent = parsed ? sent_ns.find(reply.id()) : sent_ns.end();
  if (sent == sent_ns.end()) {
    meter->RecordError("a keepalive reply for a lease that was not renewed");
    return;
  }
  const uint64_t now_ns = MonotonicNow();
  if (reply.ttl() <= 0) {
    meter->RecordError(absl::StrCat("lease ", reply.id(), " has expired"));
  } else {
    meter->Record(now_ns - sent->second);
  }
  Renew(reply.id(), now_ns);
}

void KeepAliveLoad::Stream::OnEnd(net::RequestEnd end) {
  meter->RecordError("a keepalive stream ended, " + EndText(end));
}

}  // namespace etcdd::bench
