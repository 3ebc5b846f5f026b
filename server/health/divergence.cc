#include "server/health/divergence.h"

namespace etcdd::server {
namespace {

// Along one log, the term never falls.
bool FitsBefore(const v1::CommittedEntry& early, const v1::CommittedEntry& late) {
  return early.index() > late.index() || early.term() <= late.term();
}

bool AreOfOneLog(const v1::CommittedEntry& one, const v1::CommittedEntry& other) {
  // After a rollback, two leaders may have had the same term.
  const bool has_other_data = one.index() == other.index() && one.checksum() != 0 &&
                              other.checksum() != 0 && one.checksum() != other.checksum();
  return !has_other_data && FitsBefore(one, other) && FitsBefore(other, one);
}

bool IsAheadTooEarly(const v1::Vitals& early, const v1::Vitals& late) {
  return early.applied_index() <= late.applied_index() &&
         early.applied_revision() > late.applied_revision();
}

}  // namespace

bool LogsDiverge(const v1::Vitals& one, const v1::Vitals& other) {
  for (const v1::CommittedEntry& ones : one.committed_entries()) {
    for (const v1::CommittedEntry& others : other.committed_entries()) {
      if (!AreOfOneLog(ones, others)) return true;
    }
  }
  return false;
}

bool RevisionsDiverge(const v1::Vitals& one, const v1::Vitals& other) {
  if (one.applied_revision() == 0 || other.applied_revision() == 0) return false;
  return IsAheadTooEarly(one, other) || IsAheadTooEarly(other, one);
}

}  // namespace etcdd::server
