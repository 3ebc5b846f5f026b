#include "cmd/etcdd/old_flags.h"

#include <algorithm>
#include <iterator>

#include "absl/strings/str_cat.h"
#include "server/base/status_macros.h"

namespace etcdd::cmd {
namespace {

constexpr char kGateFlag[] = "feature-gates";

constexpr char kOff[] = "false";

constexpr OldFlag kOldFlags[] = {
    {"discovery", "", "", "",
     "etcdd has no v2 discovery. Remove the setting: a member that has data does not need it, and "
     "a new cluster can use --discovery-token"},
    {"discovery-proxy", "", ""},
    {"enable-v2", "", "", kOff,
     "etcdd has no v2 API and does not take over its keys. Move its clients to the v3 API, then "
     "remove the setting"},
    {"experimental-backend-bbolt-freelist-type", "backend-bbolt-freelist-type", ""},
    {"experimental-bootstrap-defrag-threshold-megabytes", "bootstrap-defrag-threshold-megabytes",
     ""},
    {"experimental-compact-hash-check-enabled", kGateFlag, "CompactHashCheck"},
    {"experimental-compact-hash-check-time", "compact-hash-check-time", ""},
    {"experimental-compaction-batch-limit", "compaction-batch-limit", ""},
    {"experimental-compaction-sleep-interval", "compaction-sleep-interval", ""},
    {"experimental-corrupt-check-time", "corrupt-check-time", ""},
    {"experimental-distributed-tracing-address", "distributed-tracing-address", ""},
    {"experimental-distributed-tracing-instance-id", "distributed-tracing-instance-id", ""},
    {"experimental-distributed-tracing-sampling-rate", "distributed-tracing-sampling-rate", ""},
    {"experimental-distributed-tracing-service-name", "distributed-tracing-service-name", ""},
    {"experimental-downgrade-check-time", "downgrade-check-time", ""},
    {"experimental-enable-distributed-tracing", "enable-distributed-tracing", ""},
    {"experimental-enable-lease-checkpoint", kGateFlag, "LeaseCheckpoint"},
    {"experimental-enable-lease-checkpoint-persist", kGateFlag, "LeaseCheckpointPersist"},
    {"experimental-enable-v2v3", "", ""},
    {"experimental-initial-corrupt-check", kGateFlag, "InitialCorruptCheck"},
    {"experimental-max-learners", "max-learners", ""},
    {"experimental-memory-mlock", "memory-mlock", ""},
    {"experimental-peer-skip-client-san-verification", "peer-skip-client-san-verification", ""},
    {"experimental-set-member-localaddr", kGateFlag, "SetMemberLocalAddr"},
    {"experimental-snapshot-catchup-entries", "snapshot-catchup-entries", ""},
    {"experimental-stop-grpc-service-on-defrag", kGateFlag, "StopGRPCServiceOnDefrag"},
    {"experimental-txn-mode-write-with-shared-buffer", kGateFlag, "TxnModeWriteWithSharedBuffer"},
    {"experimental-warning-apply-duration", "warning-apply-duration", ""},
    {"experimental-warning-unary-request-duration", "warning-unary-request-duration", ""},
    {"experimental-watch-progress-notify-interval", "watch-progress-notify-interval", ""},
    {"proxy", "", "", "off", "etcdd has no v2 proxy. Use `etcdd gateway` or `etcdd grpc-proxy`"},
    {"proxy-dial-timeout", "", ""},
    {"proxy-failure-wait", "", ""},
    {"proxy-read-timeout", "", ""},
    {"proxy-refresh-interval", "", ""},
    {"proxy-write-timeout", "", ""},
};

}  // namespace

absl::Span<const OldFlag> OldFlags() { return kOldFlags; }

const OldFlag* FindOldFlag(std::string_view name) {
  const auto* old = std::ranges::find(kOldFlags, name, &OldFlag::name);
  return old == std::end(kOldFlags) ? nullptr : old;
}

bool IsSwitch(const OldFlag& old) {
  if (!old.gate.empty() || old.harmless == kOff) return true;
  return !old.flag.empty() && FindFlag(old.flag)->type == FlagType::kBool;
}

absl::Status CheckHarmless(const OldFlag& old, const std::string& text) {
  if (old.refusal.empty() || text.empty() || text == old.harmless) return absl::OkStatus();
  if (old.harmless == kOff) {
    ETCDD_ASSIGN_OR_RETURN(const bool is_on, ParseBool(text));
    if (!is_on) return absl::OkStatus();
  }
  return absl::InvalidArgumentError(std::string(old.refusal));
}

absl::Status CheckNoFeatureIsLost(const OldFlag& old, const std::string& text) {
  const absl::Status harmless = CheckHarmless(old, text);
  if (harmless.ok() || old.name == "discovery") return absl::OkStatus();
  return Invalid(absl::StrCat(std::string(old.name), " is set: ", harmless.message()));
}

absl::Status TakeOldFlag(const OldFlag& old, const std::string& text, FlagValues* values) {
  if (old.flag.empty()) return absl::OkStatus();
  const FlagRow& row = *FindFlag(old.flag);
  if (old.gate.empty()) {
    ETCDD_RETURN_IF_ERROR(CheckText(row, text));
    if (!values->Given(row.name)) values->Set(row, text);
    return absl::OkStatus();
  }
  ETCDD_RETURN_IF_ERROR(ParseBool(text).status());
  // In front: of two words about one gate the last one counts.
  const std::string given = values->Text(row.name);
  values->Set(row, absl::StrCat(std::string(old.gate), "=", text, given.empty() ? "" : ",", given));
  return absl::OkStatus();
}

std::string OldFlagWarning(const OldFlag& old, const std::string& name, const std::string& text) {
  if (old.flag.empty()) return absl::StrCat(name, " is ignored: there is no v2 API any more");
  std::string became = absl::StrCat("--", std::string(old.flag));
  if (!old.gate.empty()) absl::StrAppend(&became, "=", std::string(old.gate), "=", text);
  return absl::StrCat(name, " was dropped from etcd in 3.7; it is taken as ", became);
}

}  // namespace etcdd::cmd
