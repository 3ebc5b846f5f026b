#include "mvcc/watch/event_bodies.h"

#include <algorithm>
#include <utility>

#include "mvcc/watch/watch_codec.h"
#include "server/base/reply_pieces.h"

namespace etcdd::mvcc {

// A piece ends before the first record that does not fit, so a head may follow a full one.
EventBodies::EventBodies()
    : short_(base::kReplyPieceBytesMax + kEventHeadBytesMax), end_(short_.data()) {}

// The next short body needs no new list of pieces.
void EventBodies::Made::Clear() {
  if (!std::exchange(valid, false)) return;
  bodies.resize(1);
  if (bodies.front().records().size() > 2) bodies = std::vector<base::Reply>(1);
  bodies.front().clear();
}

absl::Span<const base::Reply> EventBodies::Encode(absl::Span<const EventRun> runs,
                                                  const Form& form) {
  Made& made = made_[(form.filter.prev_kv ? 1 : 0) + (form.split_bytes == kWhole ? 0 : 2)];
  if (!made.valid || made.form != form || absl::MakeConstSpan(made.runs) != runs) {
    made.runs.assign(runs.begin(), runs.end());
    made.form = form;
    Make(&made);
  }
  return made.bodies;
}

void EventBodies::Forget() {
  for (Made& made : made_) made.Clear();
}

void EventBodies::Make(Made* made) {
  const Form& form = made->form;
  made->Clear();
  made->valid = true;
  base::Reply* body = &made->bodies.front();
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
      end_ = WriteBeforeKv(event.is_delete, event.kv.size(), prev_bytes, end_);
      AppendRecord(event.kv, body);
      if (prev_bytes == 0) continue;
      end_ = WriteBeforePrevKv(prev_bytes, end_);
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
  if (static_cast<size_t>(end_ - short_.data()) + record.size() > base::kReplyPieceBytesMax) {
    EndPiece(body);
  }
  end_ = std::copy_n(record.view().data(), record.size(), end_);
}

std::string_view EventBodies::TakeShort() {
  return {short_.data(), std::exchange(end_, short_.data())};
}

void EventBodies::EndPiece(base::Reply* body) {
  const std::string_view piece = TakeShort();
  if (piece.size() < base::Reply::kSharedBytesMin) {
    body->text().append(piece);
  } else {
    body->AppendPiece(base::Bytes::Copy(piece));
  }
}

// Most bodies are one piece, which the sinks take without a copy.
void EventBodies::EndBody(base::Reply* body) {
  const std::string_view piece = TakeShort();
  if (!piece.empty()) body->AppendPiece(base::Bytes::Copy(piece));
}

}  // namespace etcdd::mvcc
