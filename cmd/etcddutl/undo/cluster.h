#pragma once

// The requests that an undo makes of a running cluster, of etcdd or of etcd.
//
// Confined to one thread; blocks.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "proto/overview.pb.h"
#include "proto/rpc.pb.h"
#include "server/client/client.h"

namespace etcdd::undo {

using RangeReader =
    std::function<absl::StatusOr<etcdserverpb::RangeResponse>(const etcdserverpb::RangeRequest&)>;

// An earlier state: a revision of the cluster's history, or of a replay of its archive.
struct Past {
  RangeReader read;
  int64_t revision = 0;
};

// Reads the next keys of a range, from `first_key` on, in order.
using PageReader =
    std::function<absl::StatusOr<etcdserverpb::RangeResponse>(const std::string& first_key)>;
// Pages of a few MiB. Revision 0: each page is read at the newest revision, so no compaction ends
// the reading.
PageReader Pages(RangeReader read, std::string range_end, int64_t revision);

// Walks over the pairs of all pages.
class PairCursor {
 public:
  PairCursor(PageReader read, std::string first_key)
      : read_(std::move(read)), next_key_(std::move(first_key)) {
    page_.set_more(true);
  }

  // Null at the end. Valid until the next call.
  absl::StatusOr<const mvccpb::KeyValue*> Peek();
  void Advance() { ++place_; }

 private:
  const PageReader read_;
  std::string next_key_;
  etcdserverpb::RangeResponse page_;
  int place_ = 0;
};

struct KeyRange {
  std::string key;
  std::string end;
};
KeyRange RangeOfPrefix(const std::string& prefix);

// Once the cluster has answered, a request is repeated for some time while the cluster is busy or
// has no leader.
class Cluster {
 public:
  // `client` must outlive this.
  explicit Cluster(client::Client* client) : client_(*client) {}

  absl::StatusOr<etcdserverpb::RangeResponse> Range(const etcdserverpb::RangeRequest& request);
  // After a lost reply it is repeated only if it cannot be carried out twice.
  // Requires: it compares the mod revision of each key that it writes.
  absl::StatusOr<etcdserverpb::TxnResponse> Txn(const etcdserverpb::TxnRequest& request);
  // Remembers its answers.
  absl::StatusOr<bool> HasLease(int64_t id);
  // The header of a linearizable read of `key`.
  absl::StatusOr<etcdserverpb::ResponseHeader> Header(const std::string& key);
  // The oldest revision that is not compacted. It reads `key`.
  absl::StatusOr<int64_t> OldestRevision(const std::string& key);
  // Gives `take` the events of `watch` until it returns false, or until it has had all that
  // happened before this call. IsCompacted is true of the error if some of them are gone.
  absl::Status ReadEvents(const etcdserverpb::WatchCreateRequest& watch,
                          absl::FunctionRef<bool(const mvccpb::Event&)> take);
  // The timeline that the cluster backs up to. Empty if it has none, or does not tell.
  absl::StatusOr<std::string> TimelineName();
  // The cluster's bootstrap id, if a failover has made it. Members up to 1.4.0 do not tell.
  absl::StatusOr<std::optional<uint64_t>> FailoverId();

  // This object must outlive it.
  RangeReader Reader() {
    return [this](const etcdserverpb::RangeRequest& request) { return Range(request); };
  }

 private:
  absl::Status Repeat(absl::FunctionRef<absl::Status()> call);
  // Empty if the server has none, as etcd.
  absl::StatusOr<v1::OverviewResponse> Overview();
  // Whether nothing at all was written since the last reply.
  bool IsUnchanged(const std::string& readable_key);

  client::Client& client_;
  bool has_answered_ = false;
  int64_t revision_ = 0;  // of the last reply
  absl::flat_hash_map<int64_t, bool> leases_;
};

// The request may have been carried out or not.
bool IsReplyLost(const absl::Status& status);
bool IsCompacted(const absl::Status& status);
// The request or its reply has more bytes than the server or the client takes.
bool IsTooLarge(const absl::Status& status);

}  // namespace etcdd::undo
