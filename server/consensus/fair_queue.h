#pragma once

// A queue that gives each waiting client the same share of bytes (self-clocked fair queueing).
// A client's connections divide its share. The items of one connection keep their order.
// It keeps nothing about a client that has no item.

#include <algorithm>
#include <cstdint>
#include <list>
#include <map>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "server/consensus/writer_id.h"

namespace etcdd::consensus {

// An Item has a field `writer` and a method `bytes()`.
template <typename Item>
class FairQueue {
 public:
  bool empty() const { return order_.empty(); }
  uint64_t bytes() const { return bytes_; }
  bool Contains(WriterId writer) const { return flows_.contains(KeyOf(writer)); }
  // Requires here and in Pop: not empty.
  const Item& front() const { return flows_.find(order_.begin()->second)->second.front(); }
  // Whether the first item of any connection matches.
  template <typename Predicate>
  bool AnyFirst(const Predicate& matches) const {
    return std::any_of(flows_.begin(), flows_.end(),
                       [&](const auto& flow) { return matches(flow.second.front()); });
  }

  void Push(Item item) {
    const Key key = KeyOf(item.writer);
    std::list<Item>& flow = flows_[key];
    bytes_ += item.bytes();
    flow.push_back(std::move(item));
    if (flow.size() > 1) return;
    ++connections_[key.first];
    Schedule(flow.front());
  }

  Item Pop() {
    const auto [finish, key] = *order_.begin();
    order_.erase(order_.begin());
    virtual_time_ = finish;
    std::list<Item>& flow = flows_[key];
    Item item = std::move(flow.front());
    flow.pop_front();
    bytes_ -= item.bytes();
    if (flow.empty()) {
      Forget(key);
    } else {
      Schedule(flow.front());
    }
    return item;
  }

  // `should_erase` sees each item once. It must not use the queue.
  template <typename Predicate>
  void EraseIf(const Predicate& should_erase) {
    for (auto next = order_.begin(); next != order_.end();) {
      std::list<Item>& flow = flows_[next->second];
      flow.remove_if([&](const Item& item) {
        if (!should_erase(item)) return false;
        bytes_ -= item.bytes();
        return true;
      });
      if (flow.empty()) {
        Forget(next->second);
        next = order_.erase(next);
      } else {
        ++next;
      }
    }
  }

 private:
  using Key = std::pair<uint64_t, uint64_t>;

  static Key KeyOf(WriterId writer) { return {writer.client, writer.connection}; }
  void Schedule(const Item& first) {
    order_.emplace(virtual_time_ + first.bytes() * connections_[first.writer.client],
                   KeyOf(first.writer));
  }
  void Forget(Key key) {
    flows_.erase(key);
    if (--connections_[key.first] == 0) connections_.erase(key.first);
    if (flows_.empty()) virtual_time_ = 0;
  }

  absl::flat_hash_map<Key, std::list<Item>> flows_;      // none is empty
  absl::flat_hash_map<uint64_t, uint64_t> connections_;  // the number of flows of each client
  std::multimap<uint64_t, Key> order_;  // each flow, by the virtual finish time of its first item
  uint64_t virtual_time_ = 0;
  uint64_t bytes_ = 0;
};

}  // namespace etcdd::consensus
