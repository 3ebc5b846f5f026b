#include "cmd/etcdd-bench/kubernetes/history_checker.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/etcdd-bench/messages.h"
#include "proto/parse.h"
#include "proto/rpc.pb.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"

namespace etcdd::bench::kubernetes {

bool IsObject(const Resource& resource, uint32_t slot, const Object& object,
              std::string_view message) {
  const auto kv = LastFields<6>(message);
  if (!kv.has_value()) return false;
  const auto& [key, created, modified, version, value, lease] = *kv;
  return resource.SlotOf(key.content) == slot && version.varint == object.version &&
         std::cmp_equal(created.varint, object.create_revision) &&
         std::cmp_equal(modified.varint, object.mod_revision) &&
         std::cmp_equal(lease.varint, resource.LeaseOf(slot)) &&
         resource.IsValue(slot, object.serial, value.content);
}

HistoryChecker::HistoryChecker(const Resource* resource, int64_t* store_revision)
    : resource_(resource),
      store_revision_(store_revision),
      writers_(resource->slots()),
      objects_(resource->slots()) {}

absl::Status HistoryChecker::OnLoaded(std::span<const Write> writes, bool repeated,
                                      std::string_view message) {
  ETCDD_ASSIGN_OR_RETURN(const int64_t revision, RevisionOf(writes, repeated, message));
  for (const Write& write : writes) {
    writers_[write.slot] = {revision, write.serial, false};
    objects_[write.slot] = {revision, revision, write.serial, 1};
  }
  return absl::OkStatus();
}

Write HistoryChecker::Begin(const PlannedWrite& planned) {
  Writer& writer = writers_[planned.slot];
  ETCDD_CHECK(!writer.busy);
  writer.busy = true;
  ++writer.serial;
  CompleteRevision();  // or it would stay at the last event while this write is open
  ++unseen_writes_;
  open_[MakeStamp(planned.slot, writer.serial)] = {
      .planned_ns = planned.time_ns, .revision_before = *store_revision_, .remove = planned.remove};
  return {planned.slot, writer.serial, writer.mod_revision, planned.remove};
}

absl::Status HistoryChecker::OnReply(const Write& write, bool repeated, std::string_view message) {
  ETCDD_ASSIGN_OR_RETURN(const int64_t revision, RevisionOf({&write, 1}, repeated, message));
  writers_[write.slot] = {write.remove ? 0 : revision, write.serial, false};
  const auto found = open_.find(MakeStamp(write.slot, write.serial));
  ETCDD_CHECK(found != open_.end());
  OpenWrite& open = found->second;
  if (open.seen) {
    if (revision != 0 && revision != open.revision) {
      return Wrong(write.slot, revision, "reply and event differ in their revisions");
    }
    open_.erase(found);
    return absl::OkStatus();
  }
  open.replied = true;
  if (revision == 0) return absl::OkStatus();
  if (revision <= open.revision_before) {
    return Wrong(write.slot, revision, "the reply has an old revision");
  }
  if (revision <= complete_revision_) return Wrong(write.slot, revision, "a watch left it out");
  open.revision = revision;
  awaited_.push(revision);
  return absl::OkStatus();
}

absl::StatusOr<uint64_t> HistoryChecker::OnEvent(size_t watcher, std::string_view message) {
  const auto event = LastFields<3>(message);
  const auto kv = event.has_value() ? LastFields<5>((*event)[1].content) : std::nullopt;
  if (!event.has_value() || !kv.has_value()) return absl::DataLossError("an event is malformed");
  const auto& [type, after, before] = *event;
  const std::string_view key = (*kv)[0].content, value = (*kv)[4].content;
  const auto revision = static_cast<int64_t>((*kv)[2].varint);
  if (cursors_[watcher] == history_.size()) ETCDD_RETURN_IF_ERROR(AddToHistory(key, revision));
  const Change& change = history_[cursors_[watcher]++];
  const auto wrong = [&](std::string_view what) {
    return Wrong(change.slot, change.after.mod_revision, what);
  };
  if (revision != change.after.mod_revision) {
    return wrong(absl::StrCat("another watch has revision ", revision, " here"));
  }
  const bool removed = type.varint != mvccpb::Event::PUT;
  const bool right =
      change.after.exists()
          ? !removed && IsObject(*resource_, change.slot, change.after, after.content)
          : removed && resource_->SlotOf(key) == change.slot && value.empty();
  if (!right) return wrong("the event is not what was written");
  if (change.before.exists() ? !IsObject(*resource_, change.slot, change.before, before.content)
                             : before.number != 0) {
    return wrong("the event has a wrong previous value");
  }
  const uint64_t planned_ns = change.planned_ns;
  if (*std::min_element(cursors_.begin(), cursors_.end()) > 0) {
    history_.pop_front();
    for (size_t& cursor : cursors_) --cursor;
  }
  return planned_ns;
}

int64_t HistoryChecker::CompleteRevision() {
  if (unseen_writes_ == 0) complete_revision_ = *store_revision_;
  return complete_revision_;
}

int64_t HistoryChecker::ResumeRevision(size_t watcher) {
  const size_t next = cursors_[watcher];
  return next < history_.size() ? history_[next].after.mod_revision : CompleteRevision() + 1;
}

uint64_t HistoryChecker::OldestOpenTime() const {
  uint64_t oldest_ns = UINT64_MAX;
  for (const auto& [stamp, open] : open_) oldest_ns = std::min(oldest_ns, open.planned_ns);
  for (const Change& change : history_) oldest_ns = std::min(oldest_ns, change.planned_ns);
  return oldest_ns;
}

absl::StatusOr<int64_t> HistoryChecker::RevisionOf(std::span<const Write> writes, bool repeated,
                                                   std::string_view message) {
  const Write& write = writes.front();
  etcdserverpb::TxnResponse reply;
  if (!proto::Parse(message, &reply) || !reply.has_header()) {
    return Wrong(write.slot, 0, "the reply is malformed");
  }
  const int64_t revision = reply.header().revision();
  const auto wrong = [&](std::string_view what) { return Wrong(write.slot, revision, what); };
  *store_revision_ = std::max(*store_revision_, revision);
  const auto fits = [&](const etcdserverpb::ResponseOp& op) {
    if (!reply.succeeded()) return op.has_response_range();
    return write.remove ? op.response_delete_range().deleted() == 1 : op.has_response_put();
  };
  if (reply.responses_size() != (reply.succeeded() ? std::ssize(writes) : 1) ||
      !std::all_of(reply.responses().begin(), reply.responses().end(), fits)) {
    return wrong("the reply does not fit the request");
  }
  if (reply.succeeded()) return revision;
  if (!repeated) return wrong("the compare failed, though nobody else writes this key");
  const auto& found = reply.responses(0).response_range().kvs();
  if (write.remove && found.empty()) return 0;
  if (write.remove || found.empty() || resource_->SlotOf(found[0].key()) != write.slot ||
      !resource_->IsValue(write.slot, write.serial, found[0].value())) {
    return wrong("the key is neither as before the write nor as after it");
  }
  return found[0].mod_revision();
}

absl::Status HistoryChecker::AddToHistory(std::string_view key, int64_t revision) {
  const std::optional<uint32_t> slot = resource_->SlotOf(key);
  if (!slot.has_value()) return absl::DataLossError("an event has an unknown key");
  if (revision <= complete_revision_) {
    return Wrong(*slot, revision, "the event came twice or out of order");
  }
  if (!awaited_.empty() && awaited_.top() < revision) {
    return Wrong(*slot, revision, absl::StrCat("a watch left out revision ", awaited_.top()));
  }
  Object& object = objects_[*slot];
  const auto found = open_.find(MakeStamp(*slot, object.serial + 1));
  if (found == open_.end()) return Wrong(*slot, revision, "nobody sent the write of this event");
  OpenWrite& open = found->second;
  if (revision <= open.revision_before) {
    return Wrong(*slot, revision, "the event has an old revision");
  }
  if (open.revision != 0) {
    if (open.revision != revision) {
      return Wrong(*slot, revision, "reply and event differ in their revisions");
    }
    awaited_.pop();
  }
  Object after{.mod_revision = revision, .serial = object.serial + 1};
  if (!open.remove) {
    after.create_revision = object.exists() ? object.create_revision : revision;
    after.version = object.version + 1;
  }
  history_.push_back({*slot, object, after, open.planned_ns});
  object = after;
  complete_revision_ = revision;
  *store_revision_ = std::max(*store_revision_, revision);
  --unseen_writes_;
  open.seen = true;
  open.revision = revision;
  if (open.replied) open_.erase(found);
  return absl::OkStatus();
}

absl::Status HistoryChecker::Wrong(uint32_t slot, int64_t revision, std::string_view what) const {
  std::string key;
  resource_->AppendKey(slot, &key);
  return absl::DataLossError(absl::StrCat(key, " at revision ", revision, ": ", std::string(what)));
}

}  // namespace etcdd::bench::kubernetes
