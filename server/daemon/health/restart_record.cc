#include "server/daemon/health/restart_record.h"

#include <cstddef>
#include <cstdint>
#include <optional>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/health/answers.h"

namespace etcdd::server {
namespace {

// The record is the first line: "CHECKSUM running p1767225600 c1767225660". Each time is that of a
// restart, after a planned stop or a crash. It is overwritten in place, and fits one disk block.
constexpr size_t kRestartsKeptMax = 300;
constexpr char kRunningWord[] = "running";
constexpr int kRepeatedCrashesMin = 2;

}  // namespace

void RestartRecord::RecordStart(absl::Time now) {
  const std::string content = base::ReadFile(fs_, path_).value_or("");
  if (const auto record = base::WithoutChecksum(content.substr(0, content.find('\n')))) {
    for (const absl::string_view word : absl::StrSplit(*record, ' ', absl::SkipEmpty())) {
      int64_t seconds = 0;
      if (!absl::SimpleAtoi(word.substr(1), &seconds)) continue;
      restarts_.push_back({absl::FromUnixSeconds(seconds), word[0] == 'c'});
    }
    restarts_.push_back({now, record->starts_with(kRunningWord)});
    restarts_ = OfLastHour(now);
    if (restarts_.size() > kRestartsKeptMax) restarts_.erase(restarts_.begin());
  }
  Write(/*is_running=*/true);
}

// After the clock has gone back, some times are in the future.
std::vector<RestartRecord::Restart> RestartRecord::OfLastHour(absl::Time now) const {
  std::vector<Restart> recent = restarts_;
  std::erase_if(recent, [now](const Restart& each) {
    return absl::AbsDuration(now - each.time) > absl::Hours(1);
  });
  return recent;
}

void RestartRecord::Write(bool is_running) {
  std::string record = is_running ? kRunningWord : "stopped";
  for (const Restart& each : restarts_) {
    absl::StrAppend(&record, each.follows_crash ? " c" : " p", absl::ToUnixSeconds(each.time));
  }
  const auto file = fs_.Open(path_, base::OpenMode::kCreate);
  const absl::Status written =
      file.ok() ? (*file)->WriteAt(0, base::WithChecksum(record) + "\n") : file.status();
  if (written.ok()) return;
  ETCDD_LOG(kWarn, "failed to record a start or a stop; doctor may miscount the restarts",
            {base::LogField(written)});
}

void RestartRecord::AddCounts(absl::Time now, v1::LastHour* hour) const {
  for (const Restart& each : OfLastHour(now)) {
    hour->set_restarts(hour->restarts() + 1);
    if (each.follows_crash) hour->set_crashes(hour->crashes() + 1);
  }
}

void RestartRecord::Report(absl::Time now, base::Conditions* out) const {
  int crashes = 0;
  for (const Restart& each : OfLastHour(now)) crashes = each.follows_crash ? crashes + 1 : 0;
  if (crashes < kRepeatedCrashesMin) return;
  out->push_back({base::ConditionKind::kCrashesRepeat,
                  absl::StrCat("it has restarted after ", crashes, " crashes, most recently at ",
                               UtcText(absl::ToUnixSeconds(restarts_.back().time)))});
}

}  // namespace etcdd::server
