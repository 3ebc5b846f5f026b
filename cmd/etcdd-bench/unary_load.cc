#include "cmd/etcdd-bench/unary_load.h"

#include "server/base/status_macros.h"

namespace etcdd::bench {

UnaryLoad::UnaryLoad(Client* client, RequestSource* source, Meter* meter, Journal* journal)
    : client_(client), source_(source), meter_(meter), journal_(journal) {}

absl::Status UnaryLoad::Begin(const Options& options) {
  ETCDD_ASSIGN_OR_RETURN(const auto links, client_->Connect(options.connections));
  slots_.resize(options.outstanding);
  busy_ = slots_.size();
  for (size_t i = 0; i < slots_.size(); ++i) {
    slots_[i].load = this;
    slots_[i].link = links[i % links.size()];
    Issue(&slots_[i], MonotonicNow());
  }
  return absl::OkStatus();
}

void UnaryLoad::Issue(Slot* slot, uint64_t now_ns) {
  std::optional<Request> request;
  if (!stopping_) request = (*source_)();
  if (!request.has_value()) {
    --busy_;
    return;
  }
  slot->start_ns = now_ns;
  slot->expected = request->expected;
  slot->put_key = journal_ != nullptr ? request->put_key : Request::kNoKey;
  slot->messages = 0;
  slot->matches = true;
  client_->Ask(slot->link, request->method, request->message, slot);
}

void UnaryLoad::Slot::OnMessage(std::string_view message) {
  const bool wanted = ++messages == 1 || expected.kind == Expectation::kStreamedReply;
  matches = matches && wanted && ReplyMatches(expected, message);
  if (put_key != Request::kNoKey) revision = HeaderRevision(message);
}

void UnaryLoad::Finish(Slot* slot, const net::RequestEnd& end) {
  const uint64_t now_ns = MonotonicNow();
  const bool for_journal = slot->put_key != Request::kNoKey;
  if (!end.status.ok()) {
    meter_->RecordError(EndText(end));
  } else if (slot->messages == 0 || !slot->matches) {
    meter_->RecordError("a reply does not answer its request (were the keys loaded?)");
  } else if (for_journal && !slot->revision.has_value()) {
    meter_->RecordError("a put reply without a revision");
  } else {
    meter_->Record(now_ns - slot->start_ns);
    if (for_journal) journal_->Acknowledge(slot->put_key, *slot->revision);
  }
  Issue(slot, now_ns);
}

}  // namespace etcdd::bench
