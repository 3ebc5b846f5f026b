#include "tests/server/consensus/cluster_model.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstddef>
#include <map>
#include <utility>

#include "absl/time/time.h"
#include "server/base/random.h"
#include "server/consensus/fair_queue.h"
#include "server/consensus/limits.h"
#include "server/consensus/write_window.h"

namespace etcdd::consensus::model {
namespace {

constexpr int kMembers = 3;
constexpr double kClientDelay = 0.0002;

class Cluster {
 public:
  explicit Cluster(const Conditions& setup) : setup_(setup) {}

  Result Run() {
    result_.clients.resize(setup_.clients.size());
    for (size_t i = 0; i < setup_.clients.size(); ++i) {
      const Client& client = setup_.clients[i];
      for (int n = 0; n < client.at_once; ++n) {
        At(client.begin + n * kClientDelay, [=, this] { Send(i); });
      }
      if (client.per_second > 0) SendLater(i, client.begin);
    }
    while (!events_.empty()) {
      auto event = events_.extract(events_.begin());
      now_ = event.key();
      event.mapped()();
    }
    std::ranges::sort(result_.all.latencies);
    for (Figures& figures : result_.clients) std::ranges::sort(figures.latencies);
    return std::move(result_);
  }

 private:
  struct Write {
    uint64_t bytes() const { return size; }

    WriterId writer;
    uint64_t id = 0;
    uint64_t size = 0;
    int member = 0;
    double sent_at = 0;
    bool was_held = false;
    bool is_over = false;
  };
  struct Member {
    WriteWindow window{LogLimits().window_bytes};
    FairQueue<Write> waiting;
    // Lengths of the log.
    size_t received = 0;
    size_t synced = 0;
    size_t acknowledged = 0;
    size_t committed = 0;
    size_t applied = 0;
    bool is_syncing = false;
    double up_free_at = 0;  // of the link to the leader
    double down_free_at = 0;
  };

  absl::Duration Now() const { return absl::Seconds(now_); }
  void At(double time, std::function<void()> event) { events_.emplace(time, std::move(event)); }
  // Each client and disk has its own numbers, so that a window does not change the arrivals.
  double Chance(size_t stream) {
    const uint64_t bits = base::MixBits((setup_.seed << 48) + (stream << 32) + ++draws_[stream]);
    return std::ldexp(static_cast<double>(bits >> 11), -53);
  }
  void Carry(int m, double* free_at, uint64_t bytes, std::function<void()> arrive) {
    if (m == 0) return At(now_, std::move(arrive));
    *free_at = std::max(*free_at, now_) + static_cast<double>(bytes) / setup_.link_bytes_per_second;
    At(*free_at + setup_.round_trip / 2, std::move(arrive));
  }

  void SendLater(size_t client, double after) {
    const double pause =
        -std::log1p(-Chance(kMembers + client)) / setup_.clients[client].per_second;
    if (after + pause >= setup_.seconds) return;
    At(after + pause, [=, this] {
      Send(client);
      SendLater(client, now_);
    });
  }
  void Send(size_t number) {
    const Client& client = setup_.clients[number];
    const uint64_t id = writes_.size();
    const int m = client.member >= 0 ? client.member : static_cast<int>(id % kMembers);
    writes_.push_back({{number, number}, id, client.bytes, m, now_});
    At(now_ + client.patience, [=, this] { Finish(id, /*succeeded=*/false); });
    Member& member = members_[m];
    const Write& write = writes_.back();
    if (!IsOpen(m) && !member.waiting.Contains(write.writer) &&
        member.window.TakeAllowance(write.size)) {
      return Propose(write);
    }
    member.waiting.Push(write);
    Flush(m);
  }
  void Finish(uint64_t id, bool succeeded) {
    Write& write = writes_[id];
    if (std::exchange(write.is_over, true)) return;
    const size_t client = write.writer.client;
    for (Figures* const figures : {&result_.all, &result_.clients[client]}) {
      if (succeeded && now_ >= setup_.measured_from && now_ < setup_.seconds) {
        figures->bytes_per_second +=
            static_cast<double>(write.size) / (setup_.seconds - setup_.measured_from);
      }
      if (write.sent_at < setup_.measured_from) continue;
      figures->latencies.push_back(now_ - write.sent_at);
      figures->failed += succeeded ? 0 : 1;
      figures->held += write.was_held ? 1 : 0;
    }
    if (setup_.clients[client].at_once > 0 && now_ < setup_.seconds) {
      At(now_ + kClientDelay, [=, this] { Send(client); });
    }
  }

  bool IsOpen(int m) const { return m >= setup_.windows || members_[m].window.IsOpen(Now()); }
  void Propose(const Write& write) {
    Carry(write.member, &members_[write.member].up_free_at, write.size,
          [this, id = write.id] { Append(id); });
  }
  void Flush(int m) {
    Member& member = members_[m];
    while (!member.waiting.empty() && IsOpen(m)) {
      Write& write = writes_[member.waiting.Pop().id];
      if (write.is_over) continue;
      write.was_held = now_ > write.sent_at;
      member.window.Add(write.id, write.size, Now());
      Propose(write);
    }
  }
  void Append(uint64_t id) {
    log_.push_back(id);
    log_bytes_.push_back(log_bytes_.back() + writes_[id].size);
    for (int m = 0; m < kMembers; ++m) {
      Carry(m, &members_[m].down_free_at, writes_[id].size, [=, this] {
        ++members_[m].received;
        if (!std::exchange(members_[m].is_syncing, true)) At(now_, [=, this] { Sync(m); });
      });
    }
  }
  void Sync(int m) {
    Member& member = members_[m];
    const size_t end = member.received;
    member.is_syncing = end > member.synced;
    if (!member.is_syncing) return;
    const auto bytes = static_cast<double>(log_bytes_[end] - log_bytes_[member.synced]);
    const double noise = 1 + setup_.speed_noise * (2 * Chance(m) - 1);
    const double took =
        setup_.sync_delay(now_, Chance(m)) + noise * bytes / setup_.disk_bytes_per_second;
    At(now_ + took, [=, this] {
      members_[m].synced = end;
      Carry(m, &members_[m].up_free_at, 0, [=, this] { Acknowledge(m, end); });
      Sync(m);
      Apply(m);
    });
  }
  void Acknowledge(int from, size_t end) {
    members_[from].acknowledged = end;
    std::array ends{members_[0].acknowledged, members_[1].acknowledged, members_[2].acknowledged};
    std::ranges::sort(ends);
    for (int m = 0; m < kMembers; ++m) {
      Carry(m, &members_[m].down_free_at, 0, [this, m, committed = ends[1]] {
        members_[m].committed = committed;
        Apply(m);
      });
    }
  }
  void Apply(int m) {
    Member& member = members_[m];
    const size_t end = std::min(member.committed, member.synced);
    const size_t first = std::exchange(member.applied, end);
    if (first == end) return;
    member.window.OnApplied({&log_[first], end - first});
    for (size_t i = first; i < end; ++i) {
      if (writes_[log_[i]].member == m) Finish(log_[i], /*succeeded=*/true);
    }
    Flush(m);
  }

  const Conditions& setup_;
  double now_ = 0;
  std::multimap<double, std::function<void()>> events_;
  std::vector<uint64_t> draws_ = std::vector<uint64_t>(kMembers + setup_.clients.size());
  std::array<Member, kMembers> members_;
  std::vector<Write> writes_;  // by id
  std::vector<uint64_t> log_;
  std::vector<uint64_t> log_bytes_ = {0};  // for each length of the log
  Result result_;
};

}  // namespace

double Figures::Percentile(int percent) const {
  return latencies.at(latencies.size() * percent / 100);
}

Result Simulate(const Conditions& setup) { return Cluster(setup).Run(); }

}  // namespace etcdd::consensus::model
