#include "cmd/etcddutl/undo/store_reader.h"

#include <cstdint>

#include "server/base/reply.h"
#include "server/base/status_macros.h"

namespace etcdd::undo {
namespace {

constexpr uint64_t kStorePageBytes = 1 << 20;

}  // namespace

RangeReader ReaderOf(const mvcc::Store& store) {
  return [&store](const etcdserverpb::RangeRequest& request)
             -> absl::StatusOr<etcdserverpb::RangeResponse> {
    mvcc::RangeOptions options{.key = request.key(),
                               .range_end = request.range_end(),
                               .revision = request.revision(),
                               .limit = request.limit(),
                               .skip_count = true};
    options.page_bytes = kStorePageBytes;
    base::Reply pairs;
    ETCDD_ASSIGN_OR_RETURN(const mvcc::RangeResult result, store.Range(options, &pairs));
    etcdserverpb::RangeResponse page;
    if (!page.ParseFromString(pairs.ToString())) {
      return absl::DataLossError("the restored keys cannot be read");
    }
    page.set_more(result.more);
    return page;
  };
}

}  // namespace etcdd::undo
