#include "server/backup/replay/read_chain.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/buckets.h"
#include "mvcc/bolt/file_view.h"
#include "mvcc/index/inventory.h"
#include "mvcc/record.h"
#include "mvcc/store/record_facts.h"
#include "server/backup/archive/chain_reader.h"
#include "server/backup/archive/header.h"
#include "server/backup/replay/base_load.h"
#include "server/backup/replay/cancellable_backend.h"
#include "server/base/status_macros.h"

namespace etcdd::replay {
namespace {

absl::Status ReadRecords(const ReplayOptions& place, const archive::File& base,
                         const std::string& scratch_path) {
  const auto go_on = [&](uint64_t /*done_bytes*/) { return CheckCancelled(place.cancelled); };
  auto reader = UnpackBase(place, base, scratch_path, go_on);
  if (absl::IsNotFound(reader.status())) return archive::Damaged(base, "it is missing");
  ETCDD_RETURN_IF_ERROR(reader.status());
  const bolt::FileView view(*std::move(reader));
  const auto decode = [&](const auto&, auto, std::string_view record) -> absl::StatusOr<bool> {
    ETCDD_RETURN_IF_ERROR(CheckCancelled(place.cancelled));
    if (mvcc::DecodeRecord(record).has_value()) return true;
    return archive::Damaged(base, "it has a malformed record");
  };
  ETCDD_RETURN_IF_ERROR(mvcc::ScanRevisions(view, {}, {}, decode));
  for (const mvcc::Bucket bucket : mvcc::ReplicatedBuckets()) {
    if (bucket == mvcc::Bucket::kKey) continue;
    ETCDD_RETURN_IF_ERROR(view.Scan(bucket, {}, {}, [](auto, auto) { return true; }));
  }
  ETCDD_ASSIGN_OR_RETURN(const int64_t revision, mvcc::LastRevision(view));
  if (revision == base.end.revision) return absl::OkStatus();
  return archive::Damaged(base, absl::StrCat("it holds revision ", revision));
}

}  // namespace

absl::StatusOr<std::vector<absl::Status>> ReadChain(const ReplayOptions& place,
                                                    const archive::Timeline& timeline,
                                                    const archive::Chain& chain,
                                                    const std::string& scratch_path) {
  ETCDD_RETURN_IF_ERROR(ReadRecords(place, chain.base, scratch_path));
  archive::ChainReader reader(place.store, timeline, chain);
  uint64_t digest = chain.base.end.digest;
  while (reader.index() < chain.end.index) {
    ETCDD_RETURN_IF_ERROR(CheckCancelled(place.cancelled));
    ETCDD_ASSIGN_OR_RETURN(const auto entries, reader.Next());
    digest = entries.back().digest;
  }
  if (digest == chain.end.digest) return reader.bypassed();
  return absl::DataLossError(absl::StrCat("the log after ", chain.base.Name(),
                                          " is not the cluster's at entry ", chain.end.index));
}

}  // namespace etcdd::replay
