#include "cmd/etcddutl/undo/kubernetes/deletion.h"

#include <algorithm>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/undo/kubernetes/object.h"
#include "proto/raft_internal.pb.h"
#include "server/backup/archive/log_file.h"
#include "server/backup/replay/cancellable_backend.h"
#include "server/base/status_macros.h"

namespace etcdd::undo {
namespace {

constexpr int64_t kRevisionsPerTxn = 128;  // the default of --max-txn-ops

etcdserverpb::RangeRequest RequestFor(const std::string& name, int64_t revision) {
  etcdserverpb::RangeRequest request;
  request.set_key(KeyOf(kNamespaces, "", name));
  request.set_revision(revision);
  return request;
}

Metadata MetadataOf(const mvccpb::KeyValue& pair) { return ReadMetadata({}, pair.value()); }

absl::Status NoDeletion(const std::string& name, const std::string& where) {
  return absl::NotFoundError(absl::StrCat("found no deletion of namespace ", name, " in ", where,
                                          ". Check the name, or give --revision or --time"));
}

bool MayDelete(const etcdserverpb::DeleteRangeRequest& range, const std::string& key) {
  const std::string& end = range.range_end();
  if (end.empty()) return range.key() == key;
  return range.key() <= key && (key < end || end == std::string(1, '\0'));
}

bool MayDelete(const etcdserverpb::TxnRequest& txn, const std::string& key) {
  const auto may_delete = [&](const etcdserverpb::RequestOp& op) {
    return op.has_request_txn() ? MayDelete(op.request_txn(), key)
                                : MayDelete(op.request_delete_range(), key);
  };
  return std::ranges::any_of(txn.success(), may_delete) ||
         std::ranges::any_of(txn.failure(), may_delete);
}

bool Deletes(const raft::Entry& entry, const std::string& key) {
  const std::string_view data = entry.data.view();
  etcdserverpb::InternalRaftRequest request;
  return entry.type == raft::EntryType::kNormal &&
         request.ParseFromArray(data.data(), static_cast<int>(data.size())) &&
         (MayDelete(request.delete_range(), key) || MayDelete(request.txn(), key));
}

}  // namespace

absl::StatusOr<int64_t> LastRevisionWithout(const std::string& name, Cluster& cluster) {
  ETCDD_ASSIGN_OR_RETURN(const etcdserverpb::RangeResponse now, cluster.Range(RequestFor(name, 0)));
  if (now.kvs().empty()) return now.header().revision();
  if (!MetadataOf(now.kvs(0)).is_terminating) return now.kvs(0).create_revision() - 1;
  return absl::FailedPreconditionError(absl::StrCat(
      "namespace ", name, " is still terminating, so its objects would be deleted ",
      "again. Wait until it is gone; `kubectl describe namespace` shows what is left"));
}

// Each revision is read: a search by halves could miss a namespace that existed only briefly, and a
// watch does not tell when it has sent all of the past.
absl::Status StepBackToNamespace(const std::string& name, Cluster& cluster, Past& then) {
  for (int64_t count = kRevisionsPerTxn; then.revision > 0;) {
    etcdserverpb::TxnRequest reads;
    for (int64_t at = then.revision; at > std::max<int64_t>(then.revision - count, 0); --at) {
      *reads.add_success()->mutable_request_range() = RequestFor(name, at);
    }
    const absl::StatusOr<etcdserverpb::TxnResponse> reply = cluster.Txn(reads);
    if (!reply.ok()) {
      // Fewer reads may end before the compacted revision, or fit the server's limits.
      if (count == 1 || IsReplyLost(reply.status())) return reply.status();
      count /= 2;
      continue;
    }
    for (const etcdserverpb::ResponseOp& read : reply->responses()) {
      if (!read.response_range().kvs().empty()) return absl::OkStatus();
      --then.revision;
    }
  }
  return NoDeletion(name, "the history");
}

absl::Status StepBackToActive(const std::string& name, bool is_chosen, Past& then) {
  while (true) {
    ETCDD_ASSIGN_OR_RETURN(const auto found, then.read(RequestFor(name, then.revision)));
    if (found.kvs().empty()) {
      return absl::NotFoundError(
          absl::StrCat("namespace ", name, " did not exist at revision ", then.revision,
                       ". Choose another moment, or none to find its last deletion"));
    }
    const Metadata metadata = MetadataOf(found.kvs(0));
    if (metadata.is_opaque && !is_chosen) {
      return absl::FailedPreconditionError(absl::StrCat(
          "namespace ", name, " is encrypted or in CBOR, so undo cannot see when its deletion ",
          "began. Give a --revision or --time before that; it ended after revision ",
          then.revision));
    }
    if (!metadata.is_terminating) return absl::OkStatus();
    then.revision = found.kvs(0).mod_revision() - 1;
  }
}

absl::StatusOr<uint64_t> FindDeletionInLog(const std::string& name, uint64_t last_index,
                                           const archive::Timeline& timeline,
                                           const replay::ReplayOptions& place) {
  if (timeline.spans.empty()) return NoDeletion(name, "the archive");
  const archive::Position& first = timeline.spans.back().first;
  const std::string key = KeyOf(kNamespaces, "", name);
  for (auto one = timeline.generations.rbegin(); one != timeline.generations.rend(); ++one) {
    for (auto log = one->logs.rbegin(); log != one->logs.rend(); ++log) {
      if (log->previous_index >= last_index || log->end.index <= first.index) continue;
      ETCDD_RETURN_IF_ERROR(replay::CheckCancelled(place.cancelled));
      ETCDD_ASSIGN_OR_RETURN(const auto entries, archive::ReadLog(*place.store, *log));
      for (auto at = entries.rbegin(); at != entries.rend(); ++at) {
        const uint64_t index = at->entry.index;
        if (index > first.index && index <= last_index && Deletes(at->entry, key)) return index;
      }
    }
  }
  return NoDeletion(name, absl::StrCat("the archive since revision ", first.revision));
}

}  // namespace etcdd::undo
