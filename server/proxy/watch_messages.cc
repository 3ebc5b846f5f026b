#include "server/proxy/watch_messages.h"

#include "server/base/coding.h"

namespace etcdd::proxy {

etcdserverpb::WatchRequest CreateRequest(const WatchSpec& spec, int64_t start_revision) {
  etcdserverpb::WatchRequest request;
  etcdserverpb::WatchCreateRequest& create = *request.mutable_create_request();
  create.set_key(spec.key);
  create.set_range_end(spec.range_end);
  create.set_start_revision(start_revision);
  create.set_prev_kv(spec.prev_kv);
  if (spec.no_put) create.add_filters(etcdserverpb::WatchCreateRequest::NOPUT);
  if (spec.no_delete) create.add_filters(etcdserverpb::WatchCreateRequest::NODELETE);
  create.set_fragment(spec.fragment);
  return request;
}

bool ParseWatchResponse(std::string_view message, const KeySpace& space,
                        etcdserverpb::WatchResponse* response) {
  if (!response->ParseFromArray(message.data(), static_cast<int>(message.size()))) return false;
  for (mvccpb::Event& event : *response->mutable_events()) {
    space.Leave(event.mutable_kv()->mutable_key());
    if (event.has_prev_kv()) space.Leave(event.mutable_prev_kv()->mutable_key());
  }
  return true;
}

std::vector<EncodedEvents> EncodeEvents(const etcdserverpb::WatchResponse& response,
                                        int64_t revision, bool fragment) {
  std::vector<EncodedEvents> pieces;
  std::string piece;
  std::string text;
  for (const mvccpb::Event& event : response.events()) {
    if (event.kv().mod_revision() < revision) continue;
    event.SerializeToString(&text);
    const bool may_cut = fragment || event.kv().mod_revision() != revision;
    if (may_cut && !piece.empty() && piece.size() + text.size() >= kFragmentBytes) {
      pieces.push_back({base::Bytes::Copy(piece), revision});
      piece.clear();
    }
    revision = event.kv().mod_revision();
    base::AppendBytesField(etcdserverpb::WatchResponse::kEventsFieldNumber, text, &piece);
  }
  pieces.push_back({base::Bytes::Copy(piece), revision});
  return pieces;
}

}  // namespace etcdd::proxy
