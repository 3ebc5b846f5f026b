#include "tests/failpoints/table.h"

#include <algorithm>
#include <array>
#include <atomic>
#include <limits>
#include <memory>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "server/base/abseil.h"
#include "server/base/check.h"
#include "server/base/random.h"
#include "server/base/status_macros.h"

namespace etcdd::base {
namespace {

// Read without the lock, so that a point that is not armed orders no threads.
std::array<std::atomic<bool>, kFailpointCount> failpoints_armed;

constexpr std::array<std::string_view, kFailpointCount> kFailpointNames = {
#define ETCDD_FAILPOINT_NAME(name) #name,
#include "server/base/failpoint.inc"
#undef ETCDD_FAILPOINT_NAME
};

struct FailpointTerm {
  enum class Action { kOff, kPanic, kReturn, kSleep };
  Action action = Action::kOff;
  uint64_t times_left = std::numeric_limits<uint64_t>::max();
  double percent = 100;
  absl::Duration sleep;
  std::string text;  // of the status
};

// "3*" or "1.5%" in front of the action; taken off `text`.
bool ParseMode(absl::string_view* text, FailpointTerm* term) {
  const size_t end = text->find_first_of("*%(");
  if (end == text->npos || (*text)[end] == '(') return true;
  const absl::string_view number = text->substr(0, end);
  const bool times = (*text)[end] == '*';
  text->remove_prefix(end + 1);
  return times ? absl::SimpleAtoi(number, &term->times_left)
               : absl::SimpleAtod(number, &term->percent);
}

// Milliseconds, or with a unit; gofail takes the latter with quotes and without.
bool ParseSleep(absl::string_view value, absl::Duration* sleep) {
  int64_t ms = 0;
  if (!absl::SimpleAtoi(value, &ms)) return absl::ParseDuration(value, sleep);
  *sleep = absl::Milliseconds(ms);
  return true;
}

absl::StatusOr<FailpointTerm> ParseFailpointTerm(absl::string_view text) {
  const absl::Status unreadable = absl::InvalidArgumentError(
      absl::StrCat("failpoint term \"", text,
                   "\" is none of panic, sleep(MILLISECONDS), sleep(\"DURATION\"), "
                   "return(\"TEXT\") and off, with N* or N% before it"));
  FailpointTerm term;
  if (!ParseMode(&text, &term)) return unreadable;
  absl::string_view value;
  if (const size_t open = text.find('('); open != text.npos) {
    value = text.substr(open + 1);
    text = text.substr(0, open);
    if (!absl::ConsumeSuffix(&value, ")")) return unreadable;
    if (absl::ConsumePrefix(&value, "\"") && !absl::ConsumeSuffix(&value, "\"")) return unreadable;
  }
  if (text == "panic") {
    term.action = FailpointTerm::Action::kPanic;
  } else if (text == "return") {
    term.action = FailpointTerm::Action::kReturn;
    term.text = std::string(value);
  } else if (text == "sleep" && ParseSleep(value, &term.sleep)) {
    term.action = FailpointTerm::Action::kSleep;
  } else if (text != "off") {
    return unreadable;
  }
  return term;
}

class FailpointTable {
 public:
  static FailpointTable& Get() {
    static FailpointTable& table = *new FailpointTable;  // threads may outlive main
    return table;
  }

  absl::Status Arm(std::string_view name, std::string_view text) {
    ETCDD_ASSIGN_OR_RETURN(const size_t at, Find(name));
    std::vector<FailpointTerm> terms;
    for (const absl::string_view part : absl::StrSplit(Abseil(text), "->")) {
      ETCDD_ASSIGN_OR_RETURN(FailpointTerm term, ParseFailpointTerm(part));
      terms.push_back(std::move(term));
    }
    absl::MutexLock lock(&mu_);
    points_[at] = {std::string(text), std::move(terms), 0};
    failpoints_armed[at].store(true, std::memory_order_relaxed);
    return absl::OkStatus();
  }

  absl::Status Disarm(std::string_view name) {
    ETCDD_ASSIGN_OR_RETURN(const size_t at, Find(name));
    absl::MutexLock lock(&mu_);
    failpoints_armed[at].store(false, std::memory_order_relaxed);
    points_[at].text.clear();
    points_[at].terms.clear();
    return absl::OkStatus();
  }

  // What to do now; `off` when it is no term's turn.
  FailpointTerm Next(FailpointId id) {
    absl::MutexLock lock(&mu_);
    Point& point = points_[static_cast<size_t>(id)];
    ++point.hits;
    for (FailpointTerm& term : point.terms) {
      if (term.times_left == 0 || !Chance(term.percent)) continue;
      --term.times_left;
      return term;
    }
    return {};
  }

  std::vector<FailpointState> List() {
    std::vector<FailpointState> all;
    absl::MutexLock lock(&mu_);
    for (size_t i = 0; i < kFailpointCount; ++i) {
      all.push_back({std::string(kFailpointNames[i]), points_[i].text, points_[i].hits});
    }
    std::sort(all.begin(), all.end(),
              [](const FailpointState& a, const FailpointState& b) { return a.name < b.name; });
    return all;
  }

 private:
  struct Point {
    std::string text;
    std::vector<FailpointTerm> terms;
    uint64_t hits = 0;
  };

  static absl::StatusOr<size_t> Find(std::string_view name) {
    const auto found = std::find(kFailpointNames.begin(), kFailpointNames.end(), name);
    if (found != kFailpointNames.end()) return found - kFailpointNames.begin();
    return absl::NotFoundError(absl::StrCat("there is no failpoint \"", Abseil(name), "\""));
  }

  bool Chance(double percent) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    constexpr uint64_t kParts = 1'000'000;
    return percent >= 100 || static_cast<double>(random_->Uniform(kParts)) < percent / 100 * kParts;
  }

  absl::Mutex mu_;
  const std::unique_ptr<Random> random_ = NewSystemRandom();
  std::array<Point, kFailpointCount> points_ ABSL_GUARDED_BY(mu_);
};

}  // namespace

std::vector<FailpointState> ListFailpoints() { return FailpointTable::Get().List(); }

absl::Status ArmFailpoint(std::string_view name, std::string_view terms) {
  return FailpointTable::Get().Arm(name, terms);
}

absl::Status DisarmFailpoint(std::string_view name) { return FailpointTable::Get().Disarm(name); }

absl::Status ArmFailpoints(std::string_view list) {
  for (const absl::string_view item : absl::StrSplit(Abseil(list), ';', absl::SkipEmpty())) {
    const std::pair<std::string, std::string> parts = absl::StrSplit(item, absl::MaxSplits('=', 1));
    ETCDD_RETURN_IF_ERROR(ArmFailpoint(parts.first, parts.second));
  }
  return absl::OkStatus();
}

absl::Status ActAtFailpoint(FailpointId id) {
  if (!failpoints_armed[static_cast<size_t>(id)].load(std::memory_order_relaxed)) {
    return absl::OkStatus();
  }
  const FailpointTerm term = FailpointTable::Get().Next(id);
  const std::string_view name = kFailpointNames[static_cast<size_t>(id)];
  switch (term.action) {
    case FailpointTerm::Action::kPanic:
      ETCDD_CHECK_MSG(false, absl::StrCat("failpoint panic: ", Abseil(name)));
      break;
    case FailpointTerm::Action::kReturn:
      return absl::UnknownError(term.text);
    case FailpointTerm::Action::kSleep:
      absl::SleepFor(term.sleep);
      break;
    case FailpointTerm::Action::kOff:
      break;
  }
  return absl::OkStatus();
}

}  // namespace etcdd::base
