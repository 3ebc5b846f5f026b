#include "cmd/etcddutl/migrate_cluster.h"

#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "cmd/etcddutl/migration_plan.h"
#include "cmd/etcddutl/migration_run.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/base/strand.h"
#include "server/membership/peer_client.h"
#include "server/net/dialer.h"
#include "server/net/event_loop.h"
#include "server/net/tls/tls_context.h"
#include "server/net/tls/tls_stream.h"
#include "server/transport/http_peer_client.h"

namespace etcdd::utl {
namespace {

using server::PeerReply;
using server::PeerRequest;

constexpr absl::Duration kAnswerTimeout = absl::Seconds(5);
// Hashes of large stores take their time, and a member may be a little behind.
constexpr absl::Duration kHashTimeout = absl::Minutes(5);
constexpr absl::Duration kCatchUpTimeout = absl::Seconds(10);
constexpr absl::Duration kPause = absl::Milliseconds(200);
constexpr absl::Duration kLookInterval = absl::Seconds(1);
constexpr absl::Duration kTurnMax = absl::Milliseconds(10);

struct MigrationFlags {
  std::vector<std::string> peer_urls;
  net::TlsConfig tls;
  std::string data_dir;
  std::string run;
  int step_timeout_seconds = 600;
  bool finish = false;
  bool yes = false;
};

// Asks members, one question at a time.
class Questioner {
 public:
  static absl::StatusOr<std::unique_ptr<Questioner>> Create(const net::TlsConfig& config) {
    auto made = std::unique_ptr<Questioner>(new Questioner());
    ETCDD_ASSIGN_OR_RETURN(made->tls_, net::TlsClientContext::Create(made->fs_.get(), config));
    return made;
  }

  absl::StatusOr<PeerReply> Ask(const std::vector<std::string>& urls, PeerRequest request,
                                absl::Duration timeout) {
    std::optional<absl::StatusOr<PeerReply>> answer;
    client_.Ask(urls, std::move(request), timeout,
                [&answer](absl::StatusOr<PeerReply> reply) { answer = std::move(reply); });
    while (!answer.has_value()) loop_.RunTurn(kTurnMax);
    if (answer->ok() && (*answer)->status >= 300) {
      return absl::UnavailableError(
          absl::StrCat("status ", (*answer)->status, ": ", (*answer)->body));
    }
    return *std::move(answer);
  }

  void Pause(absl::Duration length = kPause) {
    bool over = false;
    loop_.PostAfter(length, [&over] { over = true; });
    while (!over) loop_.RunTurn(kTurnMax);
  }
  absl::Duration now() const { return loop_.now(); }

 private:
  Questioner() = default;

  const std::unique_ptr<base::FileSystem> fs_ = base::NewPosixFileSystem();
  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  net::EventLoop loop_{clock_.get()};
  const std::unique_ptr<base::Strand> resolver_ = base::NewThreadStrand("resolver");
  std::unique_ptr<net::TlsClientContext> tls_;
  net::Dialer dialer_{{&loop_, resolver_.get(), [this](int fd, const net::DialTarget& target) {
                         return net::NewTlsClientStream(fd, tls_.get(), target.host);
                       }}};
  transport::HttpPeerClient client_{&dialer_};
};

PeerRequest Get(std::string path, std::string body = "") {
  return {"GET", std::move(path), body.empty() ? "" : "application/json", std::move(body), {}};
}

struct Hash {
  int64_t revision = 0;  // that the member has
  uint32_t hash = 0;
  int64_t compact_revision = 0;
};

absl::StatusOr<Hash> AskHash(Questioner& ask, const membership::Member& member, int64_t revision) {
  const std::string body = absl::StrCat("{\"revision\":", revision, "}");
  ETCDD_ASSIGN_OR_RETURN(const PeerReply reply,
                         ask.Ask(member.peer_urls, Get("/members/hashkv", body), kHashTimeout));
  const auto object = nlohmann::json::parse(reply.body, nullptr, /*allow_exceptions=*/false);
  if (!object.is_object() || !object.contains("header") || !object["header"].is_object()) {
    return absl::DataLossError("no hash in the answer");
  }
  return Hash{object["header"].value("revision", int64_t{0}), object.value("hash", uint32_t{0}),
              object.value("compact_revision", int64_t{0})};
}

// At the highest revision of any member: at a lower one, a skipped write would not show.
void CompareHashes(Questioner& ask, ClusterFacts* cluster) {
  int64_t common = 0;
  for (const MemberFacts& one : cluster->members) {
    const auto now = AskHash(ask, one.member, 0);
    if (now.ok()) common = std::max(common, now->revision);
  }
  cluster->revision = common;
  const absl::Duration until = ask.now() + kCatchUpTimeout;
  for (MemberFacts& one : cluster->members) {
    while (true) {
      const auto found = AskHash(ask, one.member, common);
      if (found.ok()) {
        one.hash = found->hash;
        one.compact_revision = found->compact_revision;
      }
      if (found.ok() || ask.now() > until) break;
      ask.Pause();
    }
  }
}

// What /health of a client URL says against the member; it knows of alarms and of the leader.
std::string AskHealth(Questioner& ask, const membership::Member& member) {
  if (member.client_urls.empty()) return "it has not joined the cluster yet";
  const auto reply = ask.Ask(member.client_urls, Get("/health"), kAnswerTimeout);
  if (!reply.ok()) return std::string(reply.status().message());
  const auto object = nlohmann::json::parse(reply->body, nullptr, /*allow_exceptions=*/false);
  if (object.is_object() && object.value("health", "") == "true") return "";
  return reply->body;
}

// `changed`: the id of a member that is expected to run etcdd, or 0.
absl::StatusOr<ClusterFacts> LookAt(Questioner& ask, const std::vector<std::string>& urls,
                                    uint64_t changed = 0) {
  const auto listed = ask.Ask(urls, Get("/members"), kAnswerTimeout);
  if (!listed.ok()) {
    return absl::UnavailableError(absl::StrCat(
        "cannot list the members: ", absl::StripAsciiWhitespace(listed.status().message()),
        ". --peer-urls must name a running member, as in http://host:2380"));
  }
  ETCDD_ASSIGN_OR_RETURN(const auto members, membership::MembersFromJson(listed->body));
  ClusterFacts cluster;
  for (const membership::Member& member : members) {
    MemberFacts facts;
    facts.member = member;
    const auto version = ask.Ask(member.peer_urls, Get("/version"), kAnswerTimeout);
    if (version.ok()) facts.version = membership::ParsePeerVersion(*version);
    if (facts.version.has_value() && !member.is_learner) facts.health = AskHealth(ask, member);
    cluster.members.push_back(std::move(facts));
  }
  const auto downgrade = ask.Ask(urls, Get("/downgrade/enabled"), kAnswerTimeout);
  cluster.downgrade = downgrade.ok() && downgrade->body == "true";
  // A hash reads the whole store, so it is the last check.
  const auto is_ready = [changed](const MemberFacts& one) {
    return one.version.has_value() && one.health.empty() &&
           (one.member.id != changed || one.version->is_etcdd);
  };
  if (std::all_of(cluster.members.begin(), cluster.members.end(), is_ready)) {
    CompareHashes(ask, &cluster);
  }
  return cluster;
}

absl::StatusOr<DiskFacts> LookAtDisk(const std::string& data_dir) {
  DiskFacts disk{data_dir};
  const std::string member_dir = base::JoinPath(data_dir, "member");
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator it(member_dir, error), end;
       !error && it != end; it.increment(error)) {
    std::error_code no_file;  // a directory, or the member has just removed it
    const uint64_t bytes = it->file_size(no_file);
    if (!no_file) disk.used_bytes += bytes;
  }
  if (!error) disk.free_bytes = std::filesystem::space(data_dir, error).available;
  if (!error) return disk;
  return absl::InvalidArgumentError(
      absl::StrCat("cannot read ", member_dir, ": ", error.message()));
}

void Print(const ClusterFacts& cluster) {
  std::printf("%-16s %-20s %-12s %s\n", "NAME", "ID", "HASH", "PROGRAM");
  for (const auto& [member, version, hash, health, compact_revision] : cluster.members) {
    std::string runs = "does not answer";
    if (version.has_value()) {
      runs = absl::StrCat(version->is_etcdd ? "etcdd, as etcd " : "etcd ", version->release);
    }
    std::printf("%-16s %-20s %-12s %s%s\n", member.name.c_str(), base::LogId(member.id).c_str(),
                hash.has_value() ? absl::StrCat(*hash).c_str() : "-", runs.c_str(),
                member.is_learner ? ", learner" : "");
  }
  std::fflush(stdout);
}

// Only the leader does it, and who that is they do not say here.
absl::Status Finish(Questioner& ask, const ClusterFacts& cluster) {
  absl::Status last;
  for (const MemberFacts& one : cluster.members) {
    const auto done =
        ask.Ask(one.member.peer_urls, {"POST", "/etcdd/own-version", {}, {}, {}}, kAnswerTimeout);
    if (done.ok()) return absl::OkStatus();
    last.Update(done.status());
  }
  return last;
}

// Whether the operator wants what cannot be undone. A script says so by --yes.
absl::Status Confirm(const std::string& warning) {
  std::printf("%s.\nType yes to go on: ", warning.c_str());
  std::fflush(stdout);
  std::string answer;
  std::getline(std::cin, answer);
  if (absl::EqualsIgnoreCase(absl::StripAsciiWhitespace(answer), "yes")) return absl::OkStatus();
  return absl::CancelledError("nothing was changed: --finish needs a yes, or the flag --yes");
}

// The member's name and URL come from the cluster: they are variables, never part of the command.
absl::Status RunCommand(const std::string& command, const membership::Member& member) {
  const std::string name = "MEMBER_NAME=" + member.name;
  const std::string url = "MEMBER_PEER_URL=" + member.peer_urls.front();
  const char* words[] = {"env", name.c_str(),    url.c_str(), "/bin/sh",
                         "-c",  command.c_str(), nullptr};
  pid_t child = 0;
  int ended = 0;
  const int error =
      posix_spawn(&child, "/usr/bin/env", nullptr, nullptr, const_cast<char**>(words), environ);
  if (error != 0) return absl::ErrnoToStatus(error, "cannot start the command of --run");
  if (waitpid(child, &ended, 0) != child)
    return absl::ErrnoToStatus(errno, "cannot wait for the command of --run");
  if (ended == 0) return absl::OkStatus();
  return absl::AbortedError(
      absl::StrCat("the command of --run ended with ", WIFEXITED(ended) ? "exit code " : "signal ",
                   WIFEXITED(ended) ? WEXITSTATUS(ended) : WTERMSIG(ended), " for ", member.name,
                   ". Make sure that this member runs, then repeat migrate-cluster"));
}

absl::StatusOr<ClusterFacts> ChangeAll(Questioner& ask, const ClusterFacts& cluster,
                                       const MigrationFlags& flags) {
  // The member that --peer-urls names will be away, too.
  std::vector<std::string> urls;
  for (const MemberFacts& one : cluster.members) {
    urls.insert(urls.end(), one.member.peer_urls.begin(), one.member.peer_urls.end());
  }
  MigrationSteps steps;
  steps.look = [&](uint64_t changed) { return LookAt(ask, urls, changed); };
  steps.change = [&](const membership::Member& member) {
    absl::Status ran = RunCommand(flags.run, member);
    ask.Pause();  // the loop's clock and connections catch up
    return ran;
  };
  steps.report = [](const std::string& text) {
    std::printf("%s.\n", text.c_str());
    std::fflush(stdout);
  };
  steps.pause = [&] { ask.Pause(kLookInterval); };
  steps.now = [&] { return ask.now(); };
  return ChangeAllMembers(cluster, steps, absl::Seconds(flags.step_timeout_seconds));
}

absl::Status Run(const MigrationFlags& flags) {
  ETCDD_ASSIGN_OR_RETURN(const auto ask, Questioner::Create(flags.tls));
  ETCDD_ASSIGN_OR_RETURN(ClusterFacts cluster, LookAt(*ask, flags.peer_urls));
  if (!flags.data_dir.empty()) {
    ETCDD_ASSIGN_OR_RETURN(cluster.disk, LookAtDisk(flags.data_dir));
  }
  Print(cluster);
  if (!flags.run.empty()) {
    ETCDD_ASSIGN_OR_RETURN(cluster, ChangeAll(*ask, cluster, flags));
    Print(cluster);
  }
  const NextStep next = PlanNextStep(cluster);
  if (!next.may_go_on) return absl::FailedPreconditionError(next.text);
  if (!flags.finish || next.is_done) {
    std::printf("%s.\n", next.text.c_str());
    return absl::OkStatus();
  }
  if (!next.can_finish) return absl::FailedPreconditionError(next.text);
  if (!flags.yes) ETCDD_RETURN_IF_ERROR(Confirm(next.finish_warning));
  ETCDD_RETURN_IF_ERROR(Finish(*ask, cluster));
  std::printf("The cluster has etcdd's own version.\n");
  return absl::OkStatus();
}

}  // namespace

void AddMigrateCluster(CLI::App& app, std::function<absl::Status()>& run) {
  auto flags = std::make_shared<MigrationFlags>();
  flags->tls.for_peers = true;
  flags->tls.alpn_protocols = {"http/1.1"};
  CLI::App& command = *app.add_subcommand(
      "migrate-cluster",
      "Check a running cluster of etcd, and change it to etcdd member by member");
  command
      .add_option("--peer-urls", flags->peer_urls, "Peer URLs of members, such as http://h:2380")
      ->delimiter(',')
      ->required();
  command.add_option("--data-dir", flags->data_dir,
                     "Data directory of the next member: check that its disk has room");
  command
      .add_option("--run", flags->run,
                  "Shell command that restarts the member $MEMBER_NAME ($MEMBER_PEER_URL) as "
                  "etcdd. Without it, the next step is only printed")
      ->check([](const std::string& text) { return text.empty() ? "the command is empty" : ""; })
      ->excludes("--data-dir");
  command
      .add_option("--step-timeout", flags->step_timeout_seconds,
                  "With --run: seconds to wait for a member after the command has ended")
      ->check(CLI::Range(1, 86400))
      ->capture_default_str();
  command.add_option("--cert", flags->tls.cert_file, "Certificate to show to members");
  command.add_option("--key", flags->tls.key_file, "Key of --cert");
  command.add_option("--cacert", flags->tls.trusted_ca_file,
                     "CA certificates that sign member certificates");
  command
      .add_flag("--finish", flags->finish,
                "Take etcdd's own version, once all members run etcdd. Members of an older etcd "
                "cannot come back then. Asks first")
      ->excludes("--run");
  command.add_flag("--yes", flags->yes, "With --finish: do not ask");
  command.callback([flags, &run] { run = [flags] { return Run(*flags); }; });
}

}  // namespace etcdd::utl
