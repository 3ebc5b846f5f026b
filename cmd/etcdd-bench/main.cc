// etcdd-bench: what a server that speaks etcd's v3 API can do, measured without getting in its way.

#include <CLI/CLI.hpp>
#include <cstdio>
#include <functional>
#include <string>

#include "absl/strings/numbers.h"
#include "cmd/etcdd-bench/kubernetes/run.h"
#include "cmd/etcdd-bench/options.h"
#include "cmd/etcdd-bench/run.h"
#include "cmd/etcdd-bench/values.h"
#include "server/os/uncaught.h"

namespace etcdd::bench {
namespace {

void AddTlsFlags(CLI::App* app, Options* options) {
  app->add_option("--cacert", options->ca_file, "TLS: the authority of the server's certificate");
  app->add_option("--cert", options->cert_file, "TLS: the client's certificate");
  app->add_option("--key", options->key_file, "TLS: the key of --cert");
}

void AddCommonFlags(CLI::App* app, Options* options) {
  app->add_option("--endpoint", options->endpoint, "host:port of the server, or its URL")
      ->capture_default_str();
  AddTlsFlags(app, options);
  app->add_option("--server-pid", options->server_pid, "process whose CPU and memory to report");
  app->add_flag("--json", options->json, "print one flat JSON object");
  app->add_option("--key-bytes", options->key_bytes, "length of a key")->capture_default_str();
}

void AddValueFlags(CLI::App* app, Options* options) {
  const auto find_mistake = [](const std::string& text) {
    return std::string(ParseValueSizes(text).status().message());
  };
  app->add_option_function<std::string>(
         "--value-size,--value-bytes",
         [options](const std::string& text) { options->value_sizes = *ParseValueSizes(text); },
         "bytes of a value, or sizes with weights: 256:80,10000:19,1000000:1 [256]")
      ->check(find_mistake);
  app->add_flag_callback(
      "--repeated-text", [options] { options->text = ValueText::kRepeated; },
      "the same text in every value, which compresses well");
  app->add_flag_callback(
      "--object-text", [options] { options->text = ValueText::kObjects; },
      "values that compress as Kubernetes' objects do");
  app->add_option("--journal", options->journal,
                  "file that keeps what was acknowledged, for verify");
}

void AddLoadFlags(CLI::App* app, Options* options) {
  app->add_option("--connections", options->connections, "HTTP/2 connections")
      ->capture_default_str();
  app->add_option("--outstanding", options->outstanding, "requests under way, over all connections")
      ->capture_default_str();
  app->add_option("--keys", options->keys, "key numbers 0 to this are used")->capture_default_str();
  AddValueFlags(app, options);
  app->add_option("--seed", options->seed, "seed of the random choice of keys")
      ->capture_default_str();
}

void AddOpFlags(CLI::App* app, Options* options) {
  app->add_option("--op", options->op, "what to do")
      ->check(CLI::IsMember({"put", "range", "range1000", "page", "page-stream", "count", "delete",
                             "txn", "watch", "lease", "lease-grant", "lease-keepalive", "mixed",
                             "echo"}))
      ->capture_default_str();
  app->add_option("--token", options->token, "of Authenticate");
  app->add_option("--seconds", options->seconds, "measured time")->capture_default_str();
  app->add_option("--warmup", options->warmup_s, "seconds before it")->capture_default_str();
  app->add_flag("--serializable", options->serializable, "range, page: no read index");
  app->add_option("--page-keys", options->page_keys, "page: the limit of a range that goes on")
      ->capture_default_str();
  app->add_option("--receive-window", options->receive_window_bytes,
                  "bytes that a server may send ahead; 65535 is HTTP/2's default")
      ->capture_default_str();
  app->add_option("--stop-with-pid", options->stop_with_pid, "end when this process ends");
  app->add_option("--watchers", options->watchers, "watch: watchers of the key")
      ->capture_default_str();
  app->add_option("--streams", options->streams, "watch, lease-keepalive: streams in all")
      ->capture_default_str();
  app->add_option("--puts-per-second", options->puts_per_second,
                  "watch: put at this pace instead of a closed loop");
}

void AddKubernetesFlags(CLI::App* app, kubernetes::Plan* plan) {
  // CLI::Range lets "nan" pass.
  const CLI::Validator is_time(
      [](const std::string& text) {
        double seconds = 0;
        const bool good = absl::SimpleAtod(text, &seconds) && seconds >= 0.1 && seconds <= 86400;
        return good ? std::string() : text + " is not from 0.1 to 86400";
      },
      "0.1 to 86400");
  const auto add_seconds = [&](const char* name, double* seconds, const char* meaning) {
    app->add_option(name, *seconds, meaning)->check(is_time)->capture_default_str();
  };
  app->add_option("--endpoints", plan->endpoints, "the members, with commas between them")
      ->delimiter(',')
      ->required();
  app->add_option("--nodes", plan->nodes, "size of the cluster; all else is in proportion")
      ->check(CLI::Range(10, 1'000'000))
      ->required();
  add_seconds("--seconds", &plan->seconds, "measured time");
  add_seconds("--compact-seconds", &plan->compact_s, "from one compaction to the next");
  add_seconds("--list-seconds", &plan->list_s, "in which each API server lists everything once");
  add_seconds("--give-up-seconds", &plan->give_up_s, "the run ends when anything is this late");
  app->add_option("--kill-at", plan->kill_at_s, "second at which somebody kills the leader")
      ->check(is_time);
  add_seconds("--failover-seconds", &plan->failover_s, "after the kill, left out of the p99");
  app->add_option("--slow-ms", plan->slow_ms, "longer writes are reported")->capture_default_str();
  app->add_flag("--end-when-lost", plan->end_when_lost, "end once a p99 is sure to miss its limit");
  app->add_flag("--wait", plan->wait, "after loading, wait for a line on standard input");
}

int PrintOutcome(const Options& options, const absl::StatusOr<Report>& report) {
  if (!report.ok()) {
    std::fprintf(stderr, "etcdd-bench: %s\n", report.status().ToString().c_str());
    return 1;
  }
  const std::string text = options.json ? report->ToJson() : report->ToLines();
  std::fputs(text.c_str(), stdout);
  return report->Find("errors").value_or(0) > 0 ? 2 : 0;
}

int Main(int argc, char** argv) {
  Options options;
  CLI::App app("Load generator for etcd's v3 API. Exit code 2: some replies were wrong.");
  AddCommonFlags(&app, &options);
  AddLoadFlags(&app, &options);
  AddOpFlags(&app, &options);
  std::function<absl::StatusOr<Report>(const Options&)> run = RunOp;

  const auto add_command = [&](const char* name, auto* function, const char* meaning) {
    CLI::App* const command = app.add_subcommand(name, meaning);
    AddCommonFlags(command, &options);
    return command->callback([&run, function] { run = function; });
  };
  CLI::App* load = add_command("load", RunFill, "put every key, as fast as possible");
  AddLoadFlags(load, &options);
  load->add_flag("--random", options.random_order, "in shuffled instead of ascending order");
  load->add_option("--times", options.times, "how often to put every key")->capture_default_str();

  CLI::App* verify = add_command("verify", RunVerify,
                                 "compare all keys with what --journal says was acknowledged");
  AddLoadFlags(verify, &options);
  verify->add_option("--page-keys", options.page_keys, "keys of a request")->capture_default_str();
  verify->add_option("--timeout", options.timeout_s, "seconds to wait for a page")
      ->capture_default_str();

  add_command("compact", RunCompact, "compact physically at the current revision")
      ->add_option("--timeout", options.timeout_s, "seconds")
      ->capture_default_str();

  CLI::App* probe =
      add_command("restart-probe", RunRestartProbe, "poll until a linearizable get is answered");
  probe->add_option("--timeout", options.timeout_s, "seconds")->capture_default_str();
  probe->add_option("--since", options.since_epoch_ns,
                    "measure from this time, in ns since 1970 (date +%s%N)");

  kubernetes::Plan plan;
  CLI::App* cluster =
      app.add_subcommand("kubernetes", "load an empty store, and be a Kubernetes cluster to it");
  AddTlsFlags(cluster, &options);
  AddKubernetesFlags(cluster, &plan);
  cluster->callback([&] {
    options.json = true;
    run = [&plan](const Options& tls) -> absl::StatusOr<Report> {
      if (plan.kill_at_s >= plan.seconds) {
        return absl::InvalidArgumentError("--kill-at must be less than --seconds");
      }
      return kubernetes::Run(tls, plan);
    };
  });

  app.require_subcommand(0, 1);
  CLI11_PARSE(app, argc, argv);
  return PrintOutcome(options, run(options));
}

}  // namespace
}  // namespace etcdd::bench

int main(int argc, char** argv) {
  etcdd::os::LogUncaughtExceptions();
  return etcdd::bench::Main(argc, argv);
}
