#include "mvcc/event_bodies.h"

#include "mvcc/watch_codec.h"
#include "server/base/reply_pieces.h"

namespace etcdd::mvcc {

absl::Span<const base::Reply> EventBodies::Encode(absl::Span<const EventRun> runs,
                                                  const Form& form) {
  Made& made = made_[(form.filter.prev_kv ? 1 : 0) + (form.split_bytes == kWhole ? 0 : 2)];
  if (made.bodies.empty() || made.form != form || absl::MakeConstSpan(made.runs) != runs) {
    made.runs.assign(runs.begin(), runs.end());
    made.form = form;
    Make(&made);
  }
  return made.bodies;
}

void EventBodies::Forget() {
  for (Made& made : made_) made.bodies.clear();
}

void EventBodies::Make(Made* made) {
  const Form& form = made->form;
  made->bodies.clear();
  base::Reply* body = &made->bodies.emplace_back();
  size_t body_bytes = 0;
  for (const EventRun& run : made->runs) {
    const bool with_prev = form.filter.prev_kv && run.revision->revision > form.compact_revision;
    for (uint32_t i = run.begin; i < run.end; ++i) {
      const Event& event = run.revision->events[i];
      if (!form.filter.Wants(event.is_delete)) continue;
      const size_t prev_bytes = with_prev ? event.prev_kv.size() : 0;
      const size_t bytes = WatchEventBytes(event.is_delete, event.kv.size(), prev_bytes);
      if (body_bytes > 0 && body_bytes + bytes >= form.split_bytes) {
        EndBody(body);
        body = &made->bodies.emplace_back();
        body_bytes = 0;
      }
      body_bytes += bytes;
      AppendBeforeKv(event.is_delete, event.kv.size(), prev_bytes, &short_);
      AppendRecord(event.kv, body);
      if (prev_bytes == 0) continue;
      AppendBeforePrevKv(prev_bytes, &short_);
      AppendRecord(event.prev_kv, body);
    }
  }
  EndBody(body);
}

void EventBodies::AppendRecord(const base::Bytes& record, base::Reply* body) {
  if (record.size() >= base::Reply::kSharedBytesMin) {
    EndPiece(body);
    body->AppendPiece(record);
    return;
  }
  if (short_.size() + record.size() > base::kReplyPieceBytesMax) EndPiece(body);
  short_.append(record.view());
}

void EventBodies::EndPiece(base::Reply* body) {
  if (short_.size() < base::Reply::kSharedBytesMin) {
    body->text().append(short_);
  } else {
    body->AppendPiece(base::Bytes::Copy(short_));
  }
  short_.clear();
}

// Most bodies are one piece, which the sinks take without a copy.
void EventBodies::EndBody(base::Reply* body) {
  if (short_.empty()) return;
  body->AppendPiece(base::Bytes::Copy(short_));
  short_.clear();
}

}  // namespace etcdd::mvcc
