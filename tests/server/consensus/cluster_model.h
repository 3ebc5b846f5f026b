#pragma once

// A model of three members with write windows, in simulated time. Member 0 leads. A link carries
// one message at a time. A disk syncs all that waits at once. A member applies what it has synced
// and knows to be committed. The same setup gives the same result.

#include <cstdint>
#include <functional>
#include <vector>

namespace etcdd::consensus::model {

// The seconds that a sync takes beside the time for its bytes. `chance` is uniform in [0, 1).
using SyncDelay = std::function<double(double now, double chance)>;

struct Client {
  int member = 0;  // -1: all in turn
  uint64_t bytes = 0;
  int at_once = 0;        // keeps so many writes under way,
  double per_second = 0;  // or sends so many, at random times
  double patience = 7;    // a write fails after so many seconds
  double begin = 1;
};

struct Conditions {
  SyncDelay sync_delay;
  double round_trip = 0;
  double disk_bytes_per_second = 50e6;
  double link_bytes_per_second = 1e9;
  double speed_noise = 0;  // the time for a sync's bytes varies by up to this part
  std::vector<Client> clients = {};
  double measured_from = 5;
  double seconds = 60;
  int windows = 3;  // so many members have one, from the leader on
  uint64_t seed = 1;
};

struct Figures {
  double Percentile(int percent) const;

  std::vector<double> latencies;  // sorted, in seconds; also of failed writes
  double bytes_per_second = 0;    // of the writes that have succeeded
  int failed = 0;
  int held = 0;  // have waited for the window
};

struct Result {
  Figures all;
  std::vector<Figures> clients;
};

Result Simulate(const Conditions& setup);

}  // namespace etcdd::consensus::model
