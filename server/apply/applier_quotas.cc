// What the applier does for the quotas of prefixes: their entries, and the sizes that they need.

#include <utility>

#include "proto/usage.pb.h"
#include "server/apply/applier.h"
#include "server/apply/prefix_quotas.h"
#include "server/apply/request_reader.h"
#include "server/auth/auth_store.h"
#include "server/base/api_error.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/base/threads/pausable_work.h"

namespace etcdd::apply {
namespace {

bool ChangesKeys(RequestKind kind) {
  return kind == RequestKind::kPut || kind == RequestKind::kDeleteRange ||
         kind == RequestKind::kTxn || kind == RequestKind::kLeaseRevoke;
}

absl::Status MeasureAll(mvcc::Store* store) {
  while (true) {
    ETCDD_ASSIGN_OR_RETURN(const bool more, store->MeasureStep());
    if (!more) return absl::OkStatus();
  }
}

}  // namespace

ApplyResult Applier::Apply(const InternalRequest& request, LogPosition position,
                           mvcc::Batch& batch) {
  if (parts_.cluster->feature_level() < kQuotaFeatureLevel) {
    return ApplyRequest(request, position, batch);
  }
  if (parts_.prefix_quotas == nullptr) {
    return {absl::InternalError("the state may hold quotas, and the applier was not given them"),
            {}};
  }
  if (!parts_.store->knows_sizes() && !parts_.prefix_quotas->empty() && ChangesKeys(request.kind)) {
    if (auto ended = AwaitSizes(position.work)) return *std::move(ended);
  }
  ApplyResult result = ApplyRequest(request, position, batch);
  parts_.prefix_quotas->SaveRecords(batch);
  return result;
}

// With other sizes than the other members', this one would decide otherwise.
std::optional<ApplyResult> Applier::AwaitSizes(base::PausableWork* work) const {
  ApplyResult ended;
  const auto measure = [&] { ended.status = MeasureAll(parts_.store); };
  if (!parts_.short_range_keys_max) {
    measure();
  } else if (work == nullptr) {
    ended.is_long = true;
    return ended;
  } else {
    ETCDD_LOG(kWarn, "writes wait until the values are measured, since prefixes have quotas");
    if (!work->Await(measure)) ended.status = base::ApiError(base::ErrorId::kStopped);
  }
  if (ended.status.ok()) return std::nullopt;
  return ended;
}

bool Applier::HasQuota(std::string_view key) const {
  return parts_.prefix_quotas != nullptr && parts_.prefix_quotas->Limits(key);
}

absl::Status Applier::ChangeQuota(const InternalRequest& request, const ParsedRequest& read,
                                  mvcc::Batch& batch) {
  const auto& change = read.as<v1::QuotaChange>();
  if (parts_.alarms->Active(kAlarmCorrupt)) return base::ApiError(base::ErrorId::kCorrupt);
  if (parts_.cluster->feature_level() < kQuotaFeatureLevel) {
    return base::RequestError(absl::StatusCode::kFailedPrecondition,
                              "etcdserver: the cluster's feature level has no quotas");
  }
  if (parts_.auth != nullptr) {
    ETCDD_RETURN_IF_ERROR(
        parts_.auth->CheckAdmin({std::string(request.username), request.auth_revision}));
  }
  if (!change.has_limits()) {
    ETCDD_RETURN_IF_ERROR(parts_.prefix_quotas->Remove(change.prefix(), batch));
    ETCDD_LOG(kInfo, "removed a quota", {{"prefix", PrefixText(change.prefix())}});
    return absl::OkStatus();
  }
  const v1::QuotaLimits& limits = change.limits();
  ETCDD_RETURN_IF_ERROR(parts_.prefix_quotas->Set(change.prefix(), limits));
  ETCDD_LOG(kInfo, "set a quota",
            {{"prefix", PrefixText(change.prefix())},
             {"bytes", limits.bytes()},
             {"keys", limits.keys()},
             {"history-bytes", limits.history_bytes()},
             {"warn-only", limits.warn_only()}});
  return absl::OkStatus();
}

}  // namespace etcdd::apply
