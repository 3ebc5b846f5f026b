#include "cmd/etcddutl/usage/levels.h"

#include <algorithm>
#include <cstdio>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "cmd/etcddutl/source.h"
#include "mvcc/store/store.h"
#include "proto/usage.grpc.pb.h"
#include "server/base/api_error.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {
namespace {

constexpr size_t kPageEntries = 1000;
// A member walks through a level of millions of prefixes for seconds.
constexpr absl::Duration kLevelTimeout = absl::Minutes(1);
constexpr absl::Duration kAskAgainAfter = absl::Milliseconds(50);
constexpr absl::Duration kCompactionAwaited = absl::Seconds(3);
constexpr absl::Duration kMeasuringAwaited = absl::Hours(1);

void SortLargestFirst(std::vector<mvcc::LevelEntry>* entries) {
  std::stable_sort(entries->begin(), entries->end(), [](const auto& a, const auto& b) {
    return a.usage.all_bytes() > b.usage.all_bytes();
  });
}

mvcc::LevelEntry EntryOf(const v1::UsageEntry& entry) {
  return {entry.name(), entry.is_key(), {entry.keys(), entry.bytes(), entry.history_bytes()}};
}

class MemberLevels {
 public:
  MemberLevels(std::unique_ptr<client::Client> client, LevelOptions options, bool serializable,
               absl::Duration timeout)
      : client_(std::move(client)),
        options_(std::move(options)),
        serializable_(serializable),
        timeout_(timeout) {}

  // Each page of the largest entries costs a walk through the level, so all of them come by name.
  absl::StatusOr<Level> Read(const std::string& prefix, bool with_entries) {
    v1::UsageListRequest request;
    request.set_prefix(prefix);
    request.set_separator(options_.separator);
    request.set_with_keys(options_.with_keys);
    request.set_largest_first(options_.limit > 0);
    request.set_serializable(serializable_);
    const size_t wanted = !with_entries ? 0 : options_.limit > 0 ? options_.limit : SIZE_MAX;
    Level level;
    while (true) {
      request.set_limit(
          static_cast<uint32_t>(std::min(kPageEntries, wanted - level.entries.size())));
      ETCDD_ASSIGN_OR_RETURN(const v1::UsageListResponse page, AskUntilExact(request));
      level.total = EntryOf(page.total()).usage;
      level.partial = page.partial();
      for (const v1::UsageEntry& entry : page.entries()) level.entries.push_back(EntryOf(entry));
      if (!page.more() || page.entries().empty() || level.entries.size() >= wanted) break;
      *request.mutable_after() = *page.entries().rbegin();
    }
    SortLargestFirst(&level.entries);
    return level;
  }

 private:
  absl::Status Ask(const v1::UsageListRequest& request, v1::UsageListResponse* page) {
    absl::Status status = client_->Call(&v1::Usage::Stub::List, request, page, timeout_);
    const bool lacks_majority = client::IsAnswer(status, base::ErrorId::kNoLeader) ||
                                client::IsAnswer(status, base::ErrorId::kTimeout);
    if (serializable_ || !lacks_majority) return status;
    return absl::UnavailableError(absl::StrCat(
        status.message(),
        ". With --consistency s a member answers from its own state, also without a majority"));
  }

  absl::StatusOr<v1::UsageListResponse> AskUntilExact(const v1::UsageListRequest& request) {
    while (true) {
      v1::UsageListResponse page;
      ETCDD_RETURN_IF_ERROR(
          ExplainMissingService(Ask(request, &page), "save a backup, and use `du --backup FILE`"));
      const absl::Duration waited = clock_->Monotonic() - began_;
      if (page.measuring()) {
        NoteOnce(&told_of_measuring_, "the member measures its values after an upgrade; waiting");
        if (waited > kMeasuringAwaited) {
          return absl::DeadlineExceededError("the member still measures its values; ask another");
        }
      } else if (!page.compacting()) {
        return page;
      } else if (waited > kCompactionAwaited) {
        NoteOnce(&told_of_compaction_, "a compaction is under way; the history will shrink");
        return page;
      }
      absl::SleepFor(kAskAgainAfter);
    }
  }

  static void NoteOnce(bool* told, const char* text) {
    if (!std::exchange(*told, true)) std::fprintf(stderr, "%s\n", text);
  }

  const std::unique_ptr<client::Client> client_;
  const LevelOptions options_;
  const bool serializable_;
  const absl::Duration timeout_;
  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  const absl::Duration began_ = clock_->Monotonic();
  bool told_of_measuring_ = false;
  bool told_of_compaction_ = false;
};

absl::StatusOr<Level> LevelOfIndex(const std::shared_ptr<mvcc::TreeIndex>& index,
                                   const LevelOptions& options, const std::string& prefix,
                                   bool with_entries) {
  mvcc::LevelQuery query{.prefix = prefix,
                         .separator = options.separator,
                         .spans = {mvcc::KeySpan::OfPrefix(prefix)},
                         .with_keys = options.with_keys,
                         .limit = kPageEntries};
  Level level;
  level.total = mvcc::UsageOfPrefix(*index, query.spans, prefix);
  for (bool more = with_entries; more;) {
    mvcc::LevelWalk walk(query);
    while (walk.Step(*index)) {
    }
    for (mvcc::LevelEntry& entry : walk.page()) level.entries.push_back(std::move(entry));
    more = walk.more();
    if (more) query.after = level.entries.back();
  }
  SortLargestFirst(&level.entries);
  if (options.limit > 0 && level.entries.size() > options.limit) {
    level.entries.resize(options.limit);
  }
  return level;
}

}  // namespace

absl::StatusOr<Levels> LevelsOfMember(const Connection& connection, const LevelOptions& options,
                                      bool serializable) {
  ETCDD_ASSIGN_OR_RETURN(auto client, connection.Connect());
  const absl::Duration timeout =
      connection.IsGiven("command-timeout") ? client->options().request_timeout : kLevelTimeout;
  return std::bind_front(
      &MemberLevels::Read,
      std::make_shared<MemberLevels>(std::move(client), options, serializable, timeout));
}

absl::StatusOr<Levels> LevelsOfFile(const std::string& path, const LevelOptions& options) {
  ETCDD_ASSIGN_OR_RETURN(
      const Source source,
      OpenSource(ThisMachine(), path, "ask it with --endpoints in place of --data-dir"));
  ETCDD_ASSIGN_OR_RETURN(std::shared_ptr<mvcc::TreeIndex> index, mvcc::IndexOf(*source.view));
  return std::bind_front(LevelOfIndex, std::move(index), options);
}

absl::Status ExplainMissingService(const absl::Status& status, const char* remedy) {
  if (!absl::IsUnimplemented(status)) return status;
  return absl::FailedPreconditionError(absl::StrCat("the member runs etcd or an older etcdd; ",
                                                    remedy, " (", status.message(), ")"));
}

}  // namespace etcdd::utl
