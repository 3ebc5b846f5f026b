#include "mvcc/store/record_facts.h"

#include <algorithm>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "mvcc/index/inventory.h"
#include "mvcc/record.h"
#include "mvcc/revision.h"
#include "server/base/api_error.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

// The newest revision of each key.
using Newest = absl::flat_hash_map<std::string, DecodedRevision>;

absl::string_view KeyOf(const RecordFields& fields) {
  return {fields.key.data(), fields.key.size()};
}

// What is scheduled counts: a start finishes it.
absl::StatusOr<int64_t> CompactRevision(const View& view) {
  ETCDD_ASSIGN_OR_RETURN(const int64_t finished, ReadCompactRevision(view, "finishedCompactRev"));
  ETCDD_ASSIGN_OR_RETURN(const int64_t scheduled, ReadCompactRevision(view, "scheduledCompactRev"));
  return std::max(finished, scheduled);
}

// Visits the records up to and including `revision`, in order.
absl::Status VisitRecords(
    const View& view, int64_t revision,
    absl::FunctionRef<void(const DecodedRevision& decoded, std::string_view key,
                           std::string_view value)> visit) {
  return ScanRevisions(view, {}, {}, [&](const auto& decoded, auto key, auto value) {
    if (decoded.revision.main > revision) return false;
    visit(decoded, key, value);
    return true;
  });
}

absl::StatusOr<Newest> NewestRevisions(const View& view, int64_t revision) {
  Newest newest;
  bool readable = true;
  ETCDD_RETURN_IF_ERROR(VisitRecords(view, revision,
                                     [&](const DecodedRevision& decoded, std::string_view,
                                         std::string_view value) {
                                       if (value.empty()) return;  // stands for no key
                                       const auto fields = DecodeRecord(value);
                                       readable = readable && fields.has_value();
                                       if (fields) newest[KeyOf(*fields)] = decoded;
                                     }));
  if (!readable) return absl::DataLossError("mvcc: a record is no KeyValue");
  return newest;
}

}  // namespace

absl::StatusOr<int64_t> ReadCompactRevision(const View& view, std::string_view name) {
  const absl::StatusOr<std::string> stored = view.Get(Bucket::kMeta, name);
  if (absl::IsNotFound(stored.status())) return -1;
  ETCDD_RETURN_IF_ERROR(stored.status());
  const auto decoded = DecodeRevision(*stored);
  if (decoded) return decoded->revision.main;
  return absl::DataLossError(absl::StrCat("mvcc: ", std::string(name), " is no revision"));
}

absl::StatusOr<int64_t> LastRevision(const View& view) {
  ETCDD_ASSIGN_OR_RETURN(const int64_t compact, CompactRevision(view));
  int64_t last = std::max<int64_t>(compact, 1);
  // The views read forward only, so the last record is found by halving.
  for (int64_t above = INT64_MAX; last + 1 < above;) {
    const int64_t middle = last + (above - last) / 2;
    int64_t found = 0;
    ETCDD_RETURN_IF_ERROR(view.Scan(Bucket::kKey, EncodeRevision({middle, 0}), {},
                                    [&](std::string_view key, std::string_view) {
                                      const auto decoded = DecodeRevision(key);
                                      if (decoded) found = decoded->revision.main;
                                      return false;
                                    }));
    if (found > 0) {
      last = found;
    } else {
      above = middle;
    }
  }
  return last;
}

absl::StatusOr<uint64_t> CountLiveKeys(const View& view) {
  ETCDD_ASSIGN_OR_RETURN(const Newest newest, NewestRevisions(view, INT64_MAX));
  return static_cast<uint64_t>(std::count_if(
      newest.begin(), newest.end(), [](const auto& key) { return !key.second.tombstone; }));
}

absl::StatusOr<HashKvResult> HashKvOf(const View& view, int64_t revision) {
  HashKvResult result;
  ETCDD_ASSIGN_OR_RETURN(result.revision, LastRevision(view));
  ETCDD_ASSIGN_OR_RETURN(result.compact_revision, CompactRevision(view));
  result.hash_revision = revision == 0 ? result.revision : revision;
  if (result.hash_revision < result.compact_revision) {
    return base::ApiError(base::ErrorId::kCompacted);
  }
  if (result.hash_revision > result.revision) return base::ApiError(base::ErrorId::kFutureRev);
  Newest newest;
  if (result.compact_revision > 0) {
    ETCDD_ASSIGN_OR_RETURN(newest, NewestRevisions(view, result.hash_revision));
  }
  RevisionHasher hasher(result.hash_revision, result.compact_revision);
  hasher.set_skip(std::any_of(newest.begin(), newest.end(),
                              [](const auto& key) { return !key.second.tombstone; }));
  ETCDD_RETURN_IF_ERROR(VisitRecords(
      view, result.hash_revision,
      [&](const DecodedRevision& decoded, std::string_view key, std::string_view value) {
        bool kept = false;
        if (decoded.revision.main <= result.compact_revision && !decoded.tombstone) {
          const auto fields = DecodeRecord(value);
          const auto found = fields ? newest.find(KeyOf(*fields)) : newest.end();
          kept = found != newest.end() && found->second.revision == decoded.revision;
        }
        hasher.Add(decoded, kept, key, value);
      }));
  result.hash = hasher.hash();
  return result;
}

}  // namespace etcdd::mvcc
