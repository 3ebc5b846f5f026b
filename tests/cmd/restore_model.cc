#include "tests/cmd/restore_model.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"

namespace etcdd::utl::cluster {
namespace {

constexpr int64_t kModelBump = 1000;

int64_t BumpAbove(int64_t revision) { return (revision / kModelBump + 2) * kModelBump; }

std::optional<int64_t> FlagValue(const RestoreChoice& choice, const std::string& name) {
  for (const std::string& flag : choice.flags) {
    if (flag.starts_with(name)) return std::stoll(flag.substr(name.size()));
  }
  return std::nullopt;
}

// In between, the member has a mark that keeps it from starting.
void MoveData(ModelHost& host, RestorePhase to, bool is_cut_short) {
  ETCDD_CHECK(host.stage && host.stage->is_recorded && !host.runs);
  ModelStage& stage = *host.stage;
  if (stage.phase == RestorePhase::kSwitched) std::swap(host.data, stage.other);
  stage.phase = is_cut_short ? RestorePhase::kSwitching : to;
  if (stage.phase == RestorePhase::kSwitched) std::swap(host.data, stage.other);
}

void DeleteStage(ModelHost& host) {
  if (host.stage && host.stage->phase == RestorePhase::kSwitched && host.stage->other) {
    host.set_aside_revision = std::max(host.set_aside_revision, host.stage->other->revision);
  }
  host.stage.reset();
}

void DescribeRecord(const ModelHost& host, RestoreMachine& m) {
  const ModelRecord& record = *host.record;
  m.choice = record.choice;
  m.ran_before = record.ran_before;
  m.was_started = record.was_started;
  m.has_stage = host.stage && host.stage->is_recorded;
  m.phase = m.has_stage ? host.stage->phase : RestorePhase::kRecorded;
  if (!m.has_stage && record.was_started) m.phase = RestorePhase::kSwitched;
  if (m.has_stage) m.since_stop = host.stage->since_stop;
  if (m.phase == RestorePhase::kRecorded && host.runs) m.since_stop = SinceStop::kHasRun;
  m.has_served = (m.was_started || m.phase == RestorePhase::kSwitched) &&
                 (host.data ? !host.data->is_unserved : m.was_started);
}

}  // namespace

bool ModelHost::HasRestoredData() const {
  if (!record || !data) return false;
  return stage && stage->phase == RestorePhase::kSwitched;
}

void ModelHost::Start() {
  is_enabled = true;
  if (stage && stage->phase == RestorePhase::kSwitching) return;
  runs = true;
  if (stage && stage->phase == RestorePhase::kRecorded &&
      stage->since_stop == SinceStop::kNothing) {
    stage->since_stop = SinceStop::kHasRun;
  }
}

void ModelHost::Stop() { runs = is_enabled = false; }

const ModelData* ModelSite::Serving() const {
  const auto voters = std::ranges::count(hosts, false, &ModelHost::is_standby);
  const ModelData* newest = nullptr;
  for (const ModelHost& host : hosts) {
    if (!host.runs || !host.data) continue;
    const auto with_it = std::ranges::count_if(hosts, [&host](const ModelHost& other) {
      return !other.is_standby && other.runs && other.data &&
             other.data->cluster == host.data->cluster;
    });
    if (with_it > voters / 2 && (newest == nullptr || host.data->revision > newest->revision)) {
      newest = &*host.data;
    }
  }
  return newest;
}

void ModelSite::Settle() {
  if (Serving() == nullptr) return;
  ModelData data = *Serving();
  data.is_unserved = false;
  archived_write = data.last_write;
  for (ModelHost& host : hosts) {
    if (host.runs && host.data && host.data->cluster == data.cluster) host.data = data;
  }
}

void ModelSite::Write() {
  if (Serving() == nullptr) return;
  const std::string cluster = Serving()->cluster;
  ++writes;
  for (ModelHost& host : hosts) {
    if (!host.runs || !host.data || host.data->cluster != cluster) continue;
    host.data->last_write = writes;
    ++host.data->revision;
  }
  Settle();
}

RestoredCopy ModelSite::Build(size_t number, const RestoreStep& step, std::optional<int> snapshot) {
  ModelHost& host = hosts[number];
  ETCDD_CHECK(host.is_installed && !(host.stage && host.stage->is_recorded));
  const int write = snapshot.value_or(
      static_cast<int>(FlagValue(step.choice, "--log-index=").value_or(archived_write)));
  RestoredCopy copy{.revision = write + 1, .time = "", .state_flags = {}};
  if (!snapshot) copy.state_flags = {absl::StrCat("--log-index=", write)};
  const int64_t on_disk = std::max(host.set_aside_revision, host.data ? host.data->revision : 0);
  copy.raised_to = FlagValue(step.choice, "--raise-to=").value_or(BumpAbove(on_disk));
  host.stage.emplace().other =
      ModelData{absl::StrCat(write, "/", copy.raised_to), write, write, copy.raised_to, true};
  return copy;
}

void ModelSite::Take(size_t number, const RestoreStep& step, const RestoreMachine& seen,
                     bool is_cut_short) {
  using enum RestoreAction;
  ModelHost& host = hosts[number];
  const RestoreAction action = step.action;
  if (action == kInstall) host.is_installed = !is_cut_short;
  if (action == kRecord) {
    ETCDD_CHECK(host.stage && host.stage->other);
    host.record = ModelRecord{step.choice, RanBeforeRestore(seen)};
    host.stage->is_recorded = true;
  }
  if (action == kStopRestored) host.record->was_started = false;
  if (action == kStop || (action == kStopRestored && !is_cut_short)) host.Stop();
  if (action == kStop && !is_cut_short) host.stage->since_stop = SinceStop::kNothing;
  if (action == kSwitch) MoveData(host, RestorePhase::kSwitched, is_cut_short);
  if (action == kSwitchBack) {
    host.stage->since_stop = SinceStop::kUnknown;
    MoveData(host, RestorePhase::kRecorded, is_cut_short);
  }
  if (action == kStart) host.record->was_started = true;
  if ((action == kStart || action == kStartOld) && !is_cut_short) host.Start();
  const bool forgets = action == kForget || step.EndsRun();
  host.has_ended_restore |= forgets;
  if (forgets || action == kGiveUp) host.record.reset();
  if (forgets || action == kGiveUp || action == kDiscard) DeleteStage(host);
}

void ModelSite::EndRun() {
  for (ModelHost& host : hosts) {
    if (host.stage && !host.stage->is_recorded) host.stage.reset();
  }
}

RestoreFacts ModelSite::Read() const {
  RestoreFacts facts;
  const ModelData* const serving = Serving();
  facts.has_quorum = serving != nullptr;
  for (const ModelHost& host : hosts) {
    RestoreMachine& m = facts.machines.emplace_back();
    m.name = absl::StrCat("m", facts.machines.size());
    m.is_standby = host.is_standby;
    if (host.runs && host.data) facts.revision = std::max(facts.revision, host.data->revision);
    if (!host.is_reachable) {
      m.fault = "no answer";
      continue;
    }
    m.is_installed = m.has_settings = host.is_installed;
    m.has_data = host.data.has_value();
    m.runs = host.runs;
    m.is_settled = m.has_leader =
        serving != nullptr && host.runs && host.data && host.data->cluster == serving->cluster;
    m.has_ended_restore = host.has_ended_restore;
    if (host.record) DescribeRecord(host, m);
  }
  facts.used_revision = facts.revision;
  facts.bump_min = BumpAbove(facts.revision);
  return facts;
}

}  // namespace etcdd::utl::cluster
