#pragma once

// A client of keys and leases: sends one random request after the other, each as another caller.
//
// Confined to the simulator's thread; runs on the world strand.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/history.h"
#include "tests/sim/sender.h"

namespace etcdd::sim {

class Accounts;

struct ClientSettings {
  int number = 0;
  int keys = 12;
  absl::Duration think_max = absl::Milliseconds(300);
};

class Client {
 public:
  // `accounts` outlives the client.
  Client(ClientSettings settings, uint64_t seed, const ClientWorld& world, Accounts* accounts);

  void Start() { Think(); }
  // Issues nothing more; what is under way may still be answered.
  void Stop() { sender_.Stop(); }

  static Operation Put(const std::string& key, const std::string& value, int64_t lease = 0);
  static Operation Read(const std::string& key, const std::string& range_end, bool serializable);

 private:
  void Think();
  void IssueRandom();
  void ListLeasesSoon();
  Operation RandomOperation();
  Operation RandomRead();
  Operation RandomWrite();
  Operation RandomTxn();
  Operation RandomDeepTxn();
  Operation PutAll();
  Operation RandomLeaseOperation();
  std::string Key(uint64_t number) const;
  std::string RandomKey();
  std::string NewValue();
  void AddRandomCompare(etcdserverpb::TxnRequest* txn);
  void NoteNextPage(const Operation& operation);
  void Remember(const Operation& operation);

  const ClientSettings settings_;
  Sender sender_;
  base::Random* const random_ = &sender_.random();
  Accounts* const accounts_;
  uint64_t values_ = 0;
  uint64_t calls_ = 0;
  uint64_t passed_calls_ = 0;  // for which it waits no longer
  // What it has learned.
  int64_t revision_ = 1;
  int64_t compacted_ = 0;
  std::vector<int64_t> leases_;
  std::optional<etcdserverpb::RangeRequest> next_page_;
};

}  // namespace etcdd::sim
