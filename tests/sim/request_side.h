#pragma once

// What a simulated member has for its clients: the true rpc services, and the threads
// for long reads, long changes and passwords. It outlives the member's processes, and each process
// goes through AddParts, Open, Close and End.
//
// Confined to the simulator's thread.

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/time/time.h"
#include "server/member/etcd_server.h"
#include "server/rpc/dispatch.h"
#include "tests/sim/position.h"
#include "tests/sim/scheduler.h"
#include "tests/sim/sim_request.h"

namespace etcdd::sim {

struct RequestSettings {
  bool jwt = false;  // else simple tokens
  absl::Duration token_ttl = absl::Minutes(5);
  // How long a task on one of the threads may take.
  absl::Duration work_max = absl::ZeroDuration();
};

class RequestSide {
 public:
  // The three outlive it.
  RequestSide(Scheduler* scheduler, SimStrand* world, const SimClock* clock);
  ~RequestSide();

  // Gives a new process its threads.
  void AddParts(const RequestSettings& settings, server::EtcdServerParts* parts);
  // Both live until End.
  void Open(server::EtcdServer* server, SimStrand* strand);
  void SetPaused(bool paused);
  // Breaks all connections. Before the server stops.
  void Close();
  // Drops threads and services. After the loop has gone, before the server goes.
  void End();

  // Requires: open.
  rpc::ServiceDispatcher* services() const { return services_.get(); }
  // A new request of a client. Requires: open.
  std::shared_ptr<SimRequest> Start(RequestOptions options);
  // Requires: open. Must be asked after each task of the member, to notice images.
  Position position();

 private:
  SimStrand* NewThread(absl::Duration work_max);

  Scheduler* const scheduler_;
  SimStrand* const world_;
  const SimClock* const clock_;

  // Of the process.
  std::vector<std::unique_ptr<SimStrand>> threads_;
  server::EtcdServer* server_ = nullptr;
  SimStrand* strand_ = nullptr;
  std::unique_ptr<rpc::ServiceDispatcher> services_;
  std::vector<std::shared_ptr<SimRequest>> requests_;
  const mvcc::Backend* loaded_backend_ = nullptr;
  uint64_t loaded_index_ = 0;
};

}  // namespace etcdd::sim
