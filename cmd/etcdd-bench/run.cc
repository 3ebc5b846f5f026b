#include "cmd/etcdd-bench/run.h"

#include <poll.h>
#include <time.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <vector>

#include "absl/time/clock.h"
#include "cmd/etcdd-bench/client.h"
#include "cmd/etcdd-bench/journal.h"
#include "cmd/etcdd-bench/keepalive_load.h"
#include "cmd/etcdd-bench/messages.h"
#include "cmd/etcdd-bench/unary_load.h"
#include "cmd/etcdd-bench/watch_load.h"
#include "proto/rpc.pb.h"
#include "server/base/status_macros.h"

namespace etcdd::bench {
namespace {

constexpr uint64_t kStopCheckInterval_ns = 5'000'000;
constexpr uint64_t kDrainTimeout_ns = 60 * kSecond;
constexpr double kProbeAttempt_s = 1;
constexpr int kProbeInterval_ms = 2;
constexpr int64_t kSetupLeaseTtl_s = 3600;
constexpr uint32_t kReceiveWindowBytesMin = 16384;  // a frame

void NothingToDo() {}
uint64_t Never() { return UINT64_MAX; }

// Runs the loop for a while; ends early when process `stop_with_pid` is gone. `tick` is called each
// turn, at the latest at `next_tick_ns`.
absl::Status RunFor(Client& client, double seconds, pid_t stop_with_pid,
                    const std::function<void()>& tick,
                    const std::function<uint64_t()>& next_tick_ns) {
  const uint64_t end_ns = MonotonicNow() + Nanoseconds(seconds);
  uint64_t next_check_ns = stop_with_pid > 0 ? MonotonicNow() : UINT64_MAX;
  const auto done = [&] {
    tick();
    if (MonotonicNow() >= next_check_ns) {
      if (!ProcessRuns(stop_with_pid)) return true;
      next_check_ns = MonotonicNow() + kStopCheckInterval_ns;
    }
    return MonotonicNow() >= end_ns;
  };
  const auto wake_ns = [&] { return std::min({end_ns, next_check_ns, next_tick_ns()}); };
  return client.RunUntil(done, wake_ns);
}

// Warm-up, then the measured time.
absl::Status RunMeasured(Client& client, const Options& options, Meter* meter,
                         const std::function<void()>& tick,
                         const std::function<uint64_t()>& next_tick_ns,
                         const std::function<void()>& at_begin) {
  ETCDD_RETURN_IF_ERROR(RunFor(client, options.warmup_s, 0, tick, next_tick_ns));
  at_begin();
  meter->Begin(MonotonicNow());
  ETCDD_RETURN_IF_ERROR(RunFor(client, options.seconds, options.stop_with_pid, tick, next_tick_ns));
  meter->End(MonotonicNow());
  return absl::OkStatus();
}

Report BeginReport(const Options& options, std::string_view op) {
  Report report;
  report.AddText("op", op);
  report.Add("connections", options.connections);
  report.Add("outstanding", options.outstanding);
  return report;
}

// Null when none is wanted.
absl::StatusOr<std::unique_ptr<Journal>> OpenJournal(const Options& options) {
  if (options.journal.empty()) return std::unique_ptr<Journal>();
  return Journal::Open(options.journal, options.keys);
}

absl::StatusOr<Report> RunUnaryOp(const Options& options) {
  ETCDD_ASSIGN_OR_RETURN(RequestSource source, NewOpSource(options));
  ETCDD_ASSIGN_OR_RETURN(const auto client, Client::New(options));
  Meter meter(options.server_pid);
  ETCDD_ASSIGN_OR_RETURN(const auto journal, OpenJournal(options));
  UnaryLoad load(client.get(), &source, &meter, journal.get());
  ETCDD_RETURN_IF_ERROR(load.Begin(options));
  ETCDD_RETURN_IF_ERROR(RunMeasured(*client, options, &meter, NothingToDo, Never, NothingToDo));
  load.Stop();
  ETCDD_RETURN_IF_ERROR(
      client->RunUntil([&] { return load.idle(); }, MonotonicNow() + kDrainTimeout_ns));
  if (!load.idle()) meter.RecordError("a request was not answered");
  Report report = BeginReport(options, options.op);
  meter.AppendTo("ops", &report);
  return report;
}

absl::StatusOr<Report> RunKeepAlive(const Options& options) {
  ETCDD_ASSIGN_OR_RETURN(const auto client, Client::New(options));
  std::vector<int64_t> leases;
  for (uint32_t i = 0; i < options.outstanding; ++i) {
    etcdserverpb::LeaseGrantResponse reply;
    ETCDD_RETURN_IF_ERROR(client->Call(kMethodLeaseGrant, LeaseGrantMessage(kSetupLeaseTtl_s),
                                       kSetupTimeout_s, &reply));
    leases.push_back(reply.id());
  }
  Meter meter(options.server_pid);
  KeepAliveLoad load(client.get(), &meter);
  ETCDD_RETURN_IF_ERROR(load.Begin(options, leases));
  ETCDD_RETURN_IF_ERROR(RunMeasured(*client, options, &meter, NothingToDo, Never, NothingToDo));
  Report report = BeginReport(options, options.op);
  report.Add("streams", options.streams);
  meter.AppendTo("ops", &report);
  return report;
}

absl::StatusOr<Report> RunWatch(const Options& options) {
  ETCDD_ASSIGN_OR_RETURN(const auto client, Client::New(options));
  Meter meter(options.server_pid);
  WatchLoad load(client.get(), &meter, options);
  ETCDD_RETURN_IF_ERROR(load.Prepare());
  load.Begin();
  uint64_t puts_before = 0;
  ETCDD_RETURN_IF_ERROR(RunMeasured(
      *client, options, &meter, [&] { load.Tick(); }, [&] { return load.next_put_ns(); },
      [&] { puts_before = load.puts_completed(); }));
  const uint64_t puts = load.puts_completed() - puts_before;
  load.Stop();
  // After an error it is not worth waiting: a lost event would never come.
  ETCDD_RETURN_IF_ERROR(client->RunUntil([&] { return load.idle() || meter.errors() > 0; },
                                         MonotonicNow() + kDrainTimeout_ns));
  if (!load.idle()) meter.RecordError("an event is missing");
  Report report = BeginReport(options, options.op);
  report.Add("streams", options.streams);
  report.Add("watchers", options.watchers);
  meter.AppendTo("events", &report);
  report.Add("puts", static_cast<double>(puts));
  const double seconds = report.Find("seconds").value_or(0);
  report.Add("puts_rate", seconds > 0 ? static_cast<double>(puts) / seconds : 0);
  return report;
}

uint64_t EpochNow() { return static_cast<uint64_t>(absl::GetCurrentTimeNanos()); }

// The store's revision by a linearizable get.
absl::StatusOr<int64_t> CurrentRevision(Client& client, const Options& options, double timeout_s) {
  RequestTemplate get = RequestTemplate::Range(options.key_bytes, 1, /*serializable=*/false);
  etcdserverpb::RangeResponse reply;
  ETCDD_RETURN_IF_ERROR(client.Call(kMethodRange, get.Fill(0, 0), timeout_s, &reply));
  if (!reply.has_header()) return absl::DataLossError("a range reply without a header");
  return reply.header().revision();
}

absl::StatusOr<int64_t> ProbeOnce(const Options& options) {
  ETCDD_ASSIGN_OR_RETURN(const auto client, Client::New(options));
  return CurrentRevision(*client, options, kProbeAttempt_s);
}

}  // namespace

absl::Status CheckOptions(const Options& options) {
  // The largest key number named in any request, a range's end, must fit.
  uint64_t numbers = 1;
  for (uint32_t i = 1; i < std::min(options.key_bytes, 19u); ++i) numbers *= 10;
  if (options.key_bytes < 2 || options.key_bytes > 1024 || numbers < options.keys + 1000) {
    return absl::InvalidArgumentError("--key-bytes is too small for --keys, or above 1024");
  }
  if (options.keys == 0 || options.keys > UINT32_MAX - 1000) {
    return absl::InvalidArgumentError("--keys must be 1 to 2^32 - 1001");
  }
  if (options.connections == 0 || options.outstanding == 0 || options.streams == 0) {
    return absl::InvalidArgumentError("--connections, --outstanding and --streams must be >= 1");
  }
  if (options.value_sizes.empty() || options.page_keys == 0 || options.times == 0) {
    return absl::InvalidArgumentError("--value-size, --page-keys and --times must not be empty");
  }
  if (options.receive_window_bytes < kReceiveWindowBytesMin ||
      options.receive_window_bytes > 0x7fffffff) {
    return absl::InvalidArgumentError("--receive-window must be 16384 to 2^31 - 1");
  }
  if (options.op == "watch" &&
      (options.watchers < options.streams || options.streams < options.connections ||
       options.outstanding > 65536)) {
    return absl::InvalidArgumentError(
        "watch needs --watchers >= --streams >= --connections and --outstanding <= 65536");
  }
  if (options.op == "lease-keepalive" && options.outstanding < options.streams) {
    return absl::InvalidArgumentError("lease-keepalive needs --outstanding >= --streams");
  }
  return absl::OkStatus();
}

absl::StatusOr<Report> RunOp(const Options& options) {
  ETCDD_RETURN_IF_ERROR(CheckOptions(options));
  if (options.op == "watch") return RunWatch(options);
  if (options.op == "lease-keepalive") return RunKeepAlive(options);
  return RunUnaryOp(options);
}

absl::StatusOr<Report> RunFill(const Options& options) {
  ETCDD_RETURN_IF_ERROR(CheckOptions(options));
  RequestSource source = NewFillSource(options);
  ETCDD_ASSIGN_OR_RETURN(const auto journal, OpenJournal(options));
  ETCDD_ASSIGN_OR_RETURN(const auto client, Client::New(options));
  Meter meter(options.server_pid);
  UnaryLoad load(client.get(), &source, &meter, journal.get());
  meter.Begin(MonotonicNow());
  ETCDD_RETURN_IF_ERROR(load.Begin(options));
  ETCDD_RETURN_IF_ERROR(client->RunUntil([&] { return load.idle(); }, UINT64_MAX));
  meter.End(MonotonicNow());
  Report report = BeginReport(options, "load");
  meter.AppendTo("ops", &report);
  return report;
}

absl::StatusOr<Report> RunCompact(const Options& options) {
  ETCDD_RETURN_IF_ERROR(CheckOptions(options));
  ETCDD_ASSIGN_OR_RETURN(const auto client, Client::New(options));
  ETCDD_ASSIGN_OR_RETURN(const int64_t revision,
                         CurrentRevision(*client, options, kSetupTimeout_s));
  Meter meter(options.server_pid);
  const uint64_t begin_ns = MonotonicNow();
  meter.Begin(begin_ns);
  etcdserverpb::CompactionRequest request;
  request.set_revision(revision);
  request.set_physical(true);
  etcdserverpb::CompactionResponse reply;
  ETCDD_RETURN_IF_ERROR(
      client->Call(kMethodCompact, request.SerializeAsString(), options.timeout_s, &reply));
  const uint64_t end_ns = MonotonicNow();
  meter.Record(end_ns - begin_ns);
  meter.End(end_ns);
  if (!reply.has_header()) meter.RecordError("a compact reply without a header");
  Report report;
  report.AddText("op", "compact");
  report.Add("revision", static_cast<double>(revision));
  report.Add("elapsed_ms", static_cast<double>(end_ns - begin_ns) / 1e6);
  meter.AppendTo("ops", &report);
  return report;
}

absl::StatusOr<Report> RunRestartProbe(const Options& options) {
  const uint64_t begin_ns = options.since_epoch_ns > 0 ? options.since_epoch_ns : EpochNow();
  const uint64_t deadline_ns = EpochNow() + Nanoseconds(options.timeout_s);
  uint64_t attempts = 0;
  for (;;) {
    ++attempts;
    const absl::StatusOr<int64_t> revision = ProbeOnce(options);
    const uint64_t now_ns = EpochNow();
    if (revision.ok()) {
      Report report;
      report.AddText("op", "restart-probe");
      report.Add("elapsed_ms", static_cast<double>(now_ns - begin_ns) / 1e6);
      report.Add("attempts", static_cast<double>(attempts));
      report.Add("revision", static_cast<double>(*revision));
      return report;
    }
    if (now_ns >= deadline_ns) return revision.status();
    poll(nullptr, 0, kProbeInterval_ms);
  }
}

}  // namespace etcdd::bench
