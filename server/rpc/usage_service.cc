// The services of proto/usage.proto.

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "mvcc/index/key_levels.h"
#include "proto/usage.pb.h"
#include "server/apply/quota_record.h"
#include "server/member/requests/key_usage.h"
#include "server/member/requests/quota_changes.h"
#include "server/rpc/services.h"

namespace etcdd::rpc {
namespace {

using server::LocalMember;

constexpr size_t kUsageEntriesMax = 1000;
constexpr size_t kSeparatorBytesMax = 64;
constexpr size_t kSearchedBytesMax = 1024;

absl::Status TooLongField(absl::string_view field, size_t bytes_max) {
  return absl::InvalidArgumentError(
      absl::StrCat("etcdserver: the ", field, " may have at most ", bytes_max, " bytes"));
}

void FillEntry(const mvcc::LevelEntry& entry, v1::UsageEntry* message) {
  message->set_name(entry.name);
  message->set_is_key(entry.is_key);
  message->set_keys(entry.usage.keys);
  message->set_bytes(entry.usage.bytes);
  message->set_history_bytes(entry.usage.history_bytes);
}

// Runs `then` in a state that is as new as `effect` asks, with no batch open, and with the caller
// admitted in that state.
void WhenReadable(const RequestTo<UsageParts>& request, Effect effect,
                  absl::AnyInvocable<void(const UsageParts*)> then) {
  const UsageParts* const parts = request.Admit(effect);
  if (parts == nullptr) return;
  auto settled = [request, effect, then = std::move(then)](absl::Status status) mutable {
    if (!status.ok()) return request.Finish(std::move(status));
    if (const UsageParts* const admitted = request.Admit(effect)) then(admitted);
  };
  if (effect == Effect::kLocalRead) return parts->key_usage->WhenSettled(std::move(settled));
  parts->member->LinearizableRead(
      [parts, settled = std::move(settled)](absl::Status status) mutable {
        if (!status.ok()) return settled(std::move(status));
        parts->key_usage->WhenSettled(std::move(settled));
      });
}

Effect UsageEffect(bool serializable) { return serializable ? Effect::kLocalRead : Effect::kRead; }

// Requires: the request was admitted in this turn.
std::vector<mvcc::KeySpan> ReadableSpans(const LocalMember& server, const Request& request,
                                         std::string_view prefix) {
  return server.auth()
      .ReadableParts(request.who(), mvcc::KeySpan::OfPrefix(prefix))
      .value_or(std::vector<mvcc::KeySpan>());
}

bool IsPartial(const std::vector<mvcc::KeySpan>& spans, std::string_view prefix) {
  return spans != std::vector{mvcc::KeySpan::OfPrefix(prefix)};
}

mvcc::LevelQuery QueryOf(const v1::UsageListRequest& list, std::vector<mvcc::KeySpan> spans) {
  mvcc::LevelQuery query{.prefix = list.prefix(), .spans = std::move(spans)};
  if (!list.separator().empty()) query.separator = list.separator();
  query.with_keys = list.with_keys();
  query.largest_first = list.largest_first();
  query.limit = std::clamp<size_t>(list.limit(), 1, kUsageEntriesMax);
  if (!list.has_after()) return query;
  const v1::UsageEntry& after = list.after();
  query.after = {
      after.name(), after.is_key(), {after.keys(), after.bytes(), after.history_bytes()}};
  return query;
}

void AnswerLevel(const LocalMember& server, const Request& request, const mvcc::LevelWalk& walk,
                 bool was_measuring) {
  const mvcc::LevelQuery& query = walk.query();
  mvcc::LevelEntry total{query.prefix};
  server.store().ReadIndex([&](const mvcc::TreeIndex& index) {
    total.usage = mvcc::UsageOfPrefix(index, query.spans, query.prefix);
  });
  v1::UsageListResponse response;
  FillEntry(total, response.mutable_total());
  for (const mvcc::LevelEntry& entry : walk.page()) FillEntry(entry, response.add_entries());
  response.set_more(walk.more());
  response.set_partial(IsPartial(query.spans, query.prefix));
  response.set_measuring(was_measuring);
  response.set_compacting(server.store().has_compacted_history());
  request.FinishWithHeader(absl::OkStatus(), response);
}

void ListUsage(const RequestTo<UsageParts>& request) {
  v1::UsageListRequest list;
  if (!request.Parse(&list)) return;
  if (list.separator().size() > kSeparatorBytesMax) {
    return request.Finish(TooLongField("separator", kSeparatorBytesMax));
  }
  const Effect effect = UsageEffect(list.serializable());
  WhenReadable(request, effect, [request, effect, list = std::move(list)](const UsageParts* parts) {
    const bool measuring = !parts->member->store().knows_sizes();
    auto owned = std::make_unique<mvcc::LevelWalk>(
        QueryOf(list, ReadableSpans(*parts->member, request, list.prefix())));
    mvcc::LevelWalk* const walk = owned.get();
    if (list.limit() == 0) return AnswerLevel(*parts->member, request, *walk, measuring);
    auto done = [request, effect, measuring, owned = std::move(owned)](absl::Status status) {
      if (!status.ok()) return request.Finish(std::move(status));
      const UsageParts* const admitted = request.Admit(effect);
      if (admitted == nullptr) return;
      // The caller's roles may have changed during the walk.
      if (ReadableSpans(*admitted->member, request, owned->query().prefix) !=
          owned->query().spans) {
        return ListUsage(request);
      }
      AnswerLevel(*admitted->member, request, *owned, measuring);
    };
    parts->key_usage->Walk(
        walk, [request] { return !request.cancelled(); }, std::move(done));
  });
}

void SearchUsage(const RequestTo<UsageParts>& request, v1::UsageSearchRequest& search) {
  if (search.text().size() > kSearchedBytesMax) {
    return request.Finish(TooLongField("searched text", kSearchedBytesMax));
  }
  const Effect effect = UsageEffect(search.serializable());
  WhenReadable(request, effect, [request, search = std::move(search)](const UsageParts* parts) {
    const std::vector<mvcc::KeySpan> spans =
        ReadableSpans(*parts->member, request, search.prefix());
    const size_t limit =
        search.limit() == 0 ? kUsageEntriesMax : std::min<size_t>(search.limit(), kUsageEntriesMax);
    v1::UsageSearchResponse response;
    response.set_measuring(!parts->member->store().knows_sizes());
    mvcc::FoundNames found;
    parts->member->store().ReadIndex([&](const mvcc::TreeIndex& index) {
      found = mvcc::SearchNames(index, spans, search.from(), search.prefix().size(), search.text(),
                                limit);
    });
    for (const mvcc::LevelEntry& key : found.keys) FillEntry(key, response.add_keys());
    response.set_next(std::move(found.next));
    response.set_partial(IsPartial(spans, search.prefix()));
    request.FinishWithHeader(absl::OkStatus(), response);
  });
}

void SetQuota(RequestTo<UsageParts> request, const v1::QuotaSetRequest& set) {
  absl::Status status = apply::CheckQuota(set.prefix(), set.limits());
  if (!status.ok()) return request.Finish(std::move(status));
  const UsageParts* const parts = request.Admit(Effect::kChange);
  if (parts == nullptr) return;
  const auth::AuthInfo who = request.who();
  parts->quota_changes->Set(set, std::move(request).Answer(), who);
}

void RemoveQuota(RequestTo<UsageParts> request, const v1::QuotaRemoveRequest& remove) {
  const UsageParts* const parts = request.Admit(Effect::kChange);
  if (parts == nullptr) return;
  const auth::AuthInfo who = request.who();
  parts->quota_changes->Remove(remove.prefix(), std::move(request).Answer(), who);
}

void ListQuotas(const RequestTo<UsageParts>& request, const v1::QuotaListRequest& /*list*/) {
  WhenReadable(request, Effect::kRead, [request](const UsageParts* parts) {
    v1::QuotaListResponse response;
    response.set_feature_level(parts->member->cluster().feature_level());
    for (const apply::PrefixQuota& quota : parts->member->prefix_quotas().all()) {
      const auto [history, keys, bytes] = parts->member->prefix_quotas().UseOf(quota);
      v1::QuotaStatus* status = response.add_quotas();
      status->set_prefix(quota.prefix);
      *status->mutable_limits() = quota.record.limits();
      status->set_keys(keys.use);
      status->set_bytes(bytes.use);
      status->set_history_bytes(history.use);
    }
    request.FinishWithHeader(absl::OkStatus(), response);
  });
}

}  // namespace

void RegisterUsage(const UsageParts& parts, ServiceDispatcher* dispatcher) {
  dispatcher->Serve("/etcdd.v1.Usage/List", parts, ListUsage);
  dispatcher->Serve("/etcdd.v1.Usage/Search", parts, SearchUsage);
  dispatcher->Serve("/etcdd.v1.Quota/Set", parts, SetQuota);
  dispatcher->Serve("/etcdd.v1.Quota/Remove", parts, RemoveQuota);
  dispatcher->Serve("/etcdd.v1.Quota/List", parts, ListQuotas);
}

}  // namespace etcdd::rpc
