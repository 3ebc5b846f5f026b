#pragma once

// One kube-apiserver as the store sees it. For each resource it has a connection with a watch on
// it. It sends its share of the planned writes, and lists one resource after the other.
//
// Confined to the thread that made it.

#include <cstdint>
#include <deque>
#include <optional>
#include <string_view>

#include "absl/status/status.h"
#include "cmd/etcdd-bench/kubernetes/compactor.h"
#include "cmd/etcdd-bench/kubernetes/connection.h"
#include "cmd/etcdd-bench/kubernetes/history_checker.h"
#include "cmd/etcdd-bench/kubernetes/listing.h"
#include "cmd/etcdd-bench/kubernetes/timeline.h"

namespace etcdd::bench::kubernetes {

class ApiServer {
 public:
  // All must outlive the API server.
  struct Parts {
    Network* network;
    std::deque<HistoryChecker>* checkers;
    Timeline* timeline;
    const Compactor* compactor;
  };
  // `number` is below kApiServers, and chooses the first member.
  ApiServer(size_t number, const Plan& plan, const Parts& parts);

  // Connects and watches; after Begin it also sends what is due.
  void Tick(uint64_t now_ns);
  bool IsWatching() const;
  void Begin(uint64_t now_ns) { began_ns_ = now_ns; }

  // The planned time of the oldest write not yet sent or page not yet read; UINT64_MAX if none.
  uint64_t OldestOpenTime() const;
  uint64_t finished_lists() const { return finished_lists_; }

 private:
  // The part for one resource. It handles the watch's stream.
  struct Storage final : net::AnswerHandler {
    Storage(ApiServer* owner, HistoryChecker* of);
    void OnMessage(std::string_view message) override;
    void OnEnd(net::RequestEnd end) override;

    ApiServer* const server;
    HistoryChecker* const checker;
    Connection connection;
    uint64_t next_write;    // its number in the resource
    uint64_t watch_ns = 0;  // when to open the watch; UINT64_MAX while it is open
    bool watching = false;
  };

  void Watch(Storage* storage) const;
  absl::Status OnWatchReply(Storage* storage, std::string_view message);
  void SendWrites(Storage* storage, uint64_t run_ns);
  uint64_t NextPageTime() const;
  void AskForPage();
  absl::Status OnPage(Listing* listing, const Connection::Answer& answer);
  uint64_t RunTime() const { return MonotonicNow() - began_ns_; }

  const size_t number_;
  const Parts parts_;
  std::deque<Storage> storages_;
  uint64_t began_ns_ = UINT64_MAX;

  uint64_t page_interval_ns_ = 0;
  uint64_t planned_pages_ = 0;
  uint64_t read_pages_ = 0;
  bool page_under_way_ = false;
  size_t listed_;  // index in storages_
  std::optional<Listing> listing_;
  uint64_t finished_lists_ = 0;
};

}  // namespace etcdd::bench::kubernetes
