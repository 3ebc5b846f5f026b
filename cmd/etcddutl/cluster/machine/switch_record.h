#pragma once

// What a machine records when its etcd is about to stop. The record ends when etcd has the member
// again. Later releases must read it.
//
// Thread-safe: no state.

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"

namespace etcdd::utl::cluster {

// Its name in /etc/etcdd.
inline constexpr char kSwitchRecord[] = ".switch";

// How etcd runs on a machine.
struct EtcdService {
  std::string unit;
  std::string program;
  uint32_t user = 0;
  uint32_t group = 0;
  std::string groups;  // the supplementary ones, as numbers with blanks between them
  std::string data_dir;
  std::string wal_dir;       // may be empty
  std::string release = {};  // such as "3.5.16"
};

struct SwitchRecord {
  // plan.h explains those that are also a Stage.
  enum class Phase {
    kStopping,
    kStopped,
    kConverting,
    kSwitched,
    kLeaving,
    kLeft,
    kJoining,  // etcdd's data is set aside, and etcd may have new data
    kResuming,
  };

  Phase phase = Phase::kStopping;
  EtcdService etcd;
  std::string full_stop_cause;  // not empty: all members switch at once
  uint64_t left_member = 0;     // from kLeaving on, the ID that etcdd had
};

std::string SwitchRecordText(const SwitchRecord& record);
absl::StatusOr<SwitchRecord> ParseSwitchRecord(const std::string& text);

}  // namespace etcdd::utl::cluster
