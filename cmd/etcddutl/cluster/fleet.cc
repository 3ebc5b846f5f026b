#include "cmd/etcddutl/cluster/fleet.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <optional>
#include <thread>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "cmd/etcdd/flag_values.h"
#include "cmd/etcddutl/cluster/switch_facts.h"
#include "cmd/etcddutl/confirm.h"
#include "cmd/etcddutl/doctor/checked_overview.h"
#include "cmd/etcddutl/init/certificates.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/init/membership_log.h"
#include "cmd/etcddutl/init/record.h"
#include "cmd/etcddutl/terminal.h"
#include "proto/rpc.grpc.pb.h"
#include "server/backup/sha256.h"
#include "server/base/clock.h"
#include "server/base/status_macros.h"
#include "server/client/client.h"

namespace etcdd::utl::cluster {
namespace {

using ClusterStub = etcdserverpb::Cluster::Stub;

// It prefers the others, since a member that removes itself may not reply.
std::vector<std::string> ServingEndpoints(const Reading& reading, const Host& last) {
  std::vector<std::string> urls;
  for (size_t i = 0; i < reading.hosts.size(); ++i) {
    if (!reading.facts.machines[i].serves || &reading.hosts[i] == &last) continue;
    urls.push_back(reading.hosts[i].desired.client_url);
  }
  urls.push_back(last.desired.client_url);
  return urls;
}

absl::StatusOr<v1::OverviewResponse> AskForDryRuns(const Options& options, const Reading& reading,
                                                   const Host& last) {
  // GetCheckedOverview waits for four of these timeouts.
  constexpr int kTimeoutPart = 16;
  ETCDD_ASSIGN_OR_RETURN(
      const auto client,
      NewClient(options, reading.desired.admin, ServingEndpoints(reading, last), kTimeoutPart));
  v1::OverviewResponse overview;
  ETCDD_RETURN_IF_ERROR(GetCheckedOverview(*client, WorkstationClock(), &overview));
  return overview;
}

bool HasPeerUrl(const etcdserverpb::Member& member, const std::string& url) {
  return std::ranges::find(member.peerurls(), url) != member.peerurls().end();
}

// The end of the directory's membership log that no successful run has had.
std::string UnappliedChanges(const Reading& reading) {
  size_t known = 0;
  for (const Host& host : reading.hosts) {
    const std::string applied = host.probe.FileText(kAppliedLog);
    if (reading.desired.changes.starts_with(applied)) known = std::max(known, applied.size());
  }
  return reading.desired.changes.substr(known);
}

absl::StatusOr<init::ClusterDirectory> OpenWhenFree(const std::string& path, absl::Status& fault) {
  constexpr int kTriesMax = 20;
  for (int tries = 1;; ++tries) {
    auto directory = init::ClusterDirectory::OpenPartly(path, fault);
    if (!absl::IsUnavailable(directory.status()) || tries == kTriesMax) return directory;
    Fleet::Pause();
  }
}

// A directory without the CA does not take the machines' certificates into its record.
void FindOtherKeys(Reading& reading) {
  if (reading.desired.has_ca_key) return;
  init::Record all = reading.desired.record;
  for (size_t i = 0; i < reading.hosts.size(); ++i) {
    if (!reading.facts.machines[i].is_installed) continue;
    all.AddClients(reading.hosts[i].probe.FileText(kIssuedClients));
  }
  for (CertificateState& each : reading.desired.certificates) {
    each.has_other_key = each.is_revoked && all.HasUnrevokedKey(each.name);
  }
}

void DescribeFailovers(Reading& reading) {
  std::vector<Machine>& machines = reading.facts.machines;
  for (size_t i = 0; i < machines.size(); ++i) {
    for (size_t other = 0; other < machines.size(); ++other) {
      if (other == i || !machines[i].IsReached() || !machines[other].has_failed_over) continue;
      machines[i].is_left_behind |=
          reading.hosts[i].probe.IsLeftBehindBy(reading.hosts[other].probe, machines[i].peer_url);
    }
  }
}

}  // namespace

struct Fleet::Answer {
  absl::Status status;  // of the linearizable read
  etcdserverpb::MemberListResponse list;
  etcdserverpb::StatusResponse own;

  bool Lists(const std::string& url) const {
    return std::ranges::any_of(list.members(),
                               [&url](const auto& member) { return HasPeerUrl(member, url); });
  }
};

const Host& Reading::HostAt(const std::string& peer_url) const {
  return *std::ranges::find_if(hosts,
                               [&](const Host& host) { return host.desired.peer_url == peer_url; });
}

Fleet::Fleet(Options options, bool locks, std::string package_hash)
    : options_(std::move(options)), locks_(locks), package_hash_(std::move(package_hash)) {}

RemoteShell* Fleet::Connect(const DesiredMember& member, const DesiredState& desired) {
  // A removed member's name may belong to another machine by now.
  const bool owns_name = !member.IsRemoved() || std::ranges::count(desired.members, member.name,
                                                                   &DesiredMember::name) == 0;
  const std::string destination =
      DestinationOf(options_, owns_name ? member.name : "", member.host);
  std::unique_ptr<RemoteShell>& shell = shells_[destination];
  if (shell != nullptr) return shell.get();
  shell = std::make_unique<RemoteShell>(destination, short_timeout());
  if (!locks_ || !absl::IsFailedPrecondition(shell->Lock(absl::ZeroDuration()))) return shell.get();
  if (lock_faults_.empty()) Say(absl::StrCat("Wait until another run has ended on ", member.name));
  const absl::Status locked =
      shell->Lock(lock_faults_.empty() ? options_.timeout : absl::ZeroDuration());
  if (!absl::IsFailedPrecondition(locked)) return shell.get();
  const std::string printed = LastLines(std::string(locked.message()));
  lock_faults_[shell.get()] = absl::StrCat(
      "another `etcddutl cluster` holds ", member.name, ". Try again when it has ended. On that ",
      "machine, `lslocks` shows the shell that has locked /etc/default",
      printed.empty() ? "" : ". ", printed);
  return shell.get();
}

Fleet::Answer Fleet::Ask(const DesiredMember& member, const DesiredState& desired,
                         std::unique_ptr<client::Client>& client) const {
  Answer answer;
  // A login with a password costs the cluster a hash and a write, so its token is kept.
  if (client == nullptr || client->options().user.empty()) {
    auto made = NewClient(options_, desired.admin, {member.client_url});
    answer.status = made.status();
    if (!answer.status.ok()) return answer;
    client = *std::move(made);
  }
  answer.status = client->Call(&etcdserverpb::Maintenance::Stub::Status,
                               etcdserverpb::StatusRequest(), &answer.own);
  if (!answer.status.ok()) return answer;
  etcdserverpb::MemberListRequest request;
  request.set_linearizable(true);
  answer.status = client->Call(&ClusterStub::MemberList, request, &answer.list);
  // etcd 3.4 answers that without a quorum too.
  if (answer.status.ok() && answer.own.leader() == 0)
    answer.status = absl::UnavailableError("it has no leader");
  return answer;
}

// All runs take the locks in the same order. One login at a time also lets ssh ask its questions.
absl::Status Fleet::Look(const std::vector<DesiredMember>& members, Obstacles obstacles,
                         Reading& reading, std::vector<Answer>& answers) {
  const size_t first = reading.hosts.size();
  for (const DesiredMember& member : members) {
    RemoteShell* const shell = Connect(member, reading.desired);
    if (const auto fault = lock_faults_.find(shell); fault != lock_faults_.end()) {
      if (obstacles == Obstacles::kFail) return absl::AbortedError(fault->second);
      if (reading.facts.obstacle.empty()) reading.facts.obstacle = fault->second;
    }
    if (std::ranges::count(reading.hosts, shell, &Host::shell) != 0) {
      return absl::InvalidArgumentError(absl::StrCat(
          member.name, " has the machine of another member. Check its address and --ssh-host"));
    }
    reading.hosts.push_back({member, shell, Probe()});
    clients_.try_emplace(shell);
    if (!shell->status().ok()) continue;
    ETCDD_ASSIGN_OR_RETURN(reading.hosts.back().desired.client_url,
                           tunnels_.Reach(options_, member.name, member.host, member.client_url));
  }
  reading.facts.machines.resize(reading.hosts.size());
  answers.resize(reading.hosts.size());
  InParallel(members.size(), [&](size_t i) {
    const DesiredMember& member = members[i];
    Host& host = reading.hosts[first + i];
    Machine& m = reading.facts.machines[first + i];
    m.name = member.name;
    m.peer_url = member.peer_url;
    m.is_removed = member.IsRemoved();
    m.is_standby = member.is_standby;
    m.was_added = member.was_added;
    m.address = member.host;
    if (lock_faults_.contains(host.shell)) {
      m.fault = "another run holds its lock";
      answers[first + i].status = absl::UnavailableError(m.fault);
      return;
    }
    auto output = host.shell->Look({"print_settings"}, short_timeout());
    if (output.ok()) {
      output = host.shell->Look(Probe(*output).Request(member), short_timeout());
    }
    if (output.ok()) {
      host.probe = Probe(*output);
      host.probe.Describe(member, reading.desired, package_hash_, m);
      if (reading.desired.is_adopted && !m.is_removed) {
        const absl::Status read = DescribeStage(host, m, !package_hash_.empty(), short_timeout());
        if (!read.ok()) output = read;
      }
    }
    if (!output.ok()) {
      // What the probe has printed includes the settings, which may have secrets.
      m.fault = host.shell->status().ok() ? "its shell has failed"
                                          : std::string(output.status().message());
    }
    if (m.IsReached() && (!m.is_installed || m.service < Service::kStarting)) {
      answers[first + i].status = absl::UnavailableError("no member runs");
    } else {
      answers[first + i] = Ask(host.desired, reading.desired, clients_.at(host.shell));
      host.status = answers[first + i].own;
    }
  });
  return absl::OkStatus();
}

void Fleet::DescribeCluster(const std::vector<Answer>& answers, Reading& reading) {
  Facts& facts = reading.facts;
  // The highest index has the newest list. A failover shows in the revision.
  const auto position = [](const Answer& each) {
    return std::pair(each.own.header().revision(), each.own.raftindex());
  };
  const Answer* newest = nullptr;
  for (size_t i = 0; i < answers.size(); ++i) {
    const Answer& each = answers[i];
    reading.revision = std::max(reading.revision, each.own.header().revision());
    if (each.status.ok() && (newest == nullptr || position(each) > position(*newest))) {
      newest = &each;
    }
    if (!each.status.ok() && (facts.cluster_fault.empty() || facts.machines[i].has_leader)) {
      facts.cluster_fault = absl::StrCat(facts.machines[i].name, ": ", each.status.message());
    }
  }
  if (newest == nullptr) return;
  facts.has_quorum = true;
  for (const etcdserverpb::Member& listed : newest->list.members()) {
    const auto m = std::ranges::find_if(
        facts.machines, [&](const Machine& each) { return HasPeerUrl(listed, each.peer_url); });
    if (m == facts.machines.end()) {
      facts.strangers.push_back(
          ForTerminal(absl::StrCat(listed.name(), "=", absl::StrJoin(listed.peerurls(), ","))));
      continue;
    }
    for (const std::string& url : listed.peerurls()) {
      absl::StrAppend(&reading.listed_members, reading.listed_members.empty() ? "" : ",", m->name,
                      "=", url);
    }
    m->role = listed.islearner() ? Role::kLearner : Role::kVoter;
    m->leads = listed.id() == newest->own.leader();
    reading.hosts[static_cast<size_t>(m - facts.machines.begin())].member_id = listed.id();
  }
  for (size_t i = 0; i < answers.size(); ++i) {
    if (!answers[i].status.ok()) continue;
    Machine& m = facts.machines[i];
    const etcdserverpb::ResponseHeader& header = answers[i].list.header();
    const bool is_same_cluster = header.cluster_id() == newest->list.header().cluster_id();
    m.serves = is_same_cluster && header.member_id() == reading.hosts[i].member_id;
    const Machine& teller = facts.machines[static_cast<size_t>(newest - answers.data())];
    if (!is_same_cluster || (!m.is_removed && m.role == Role::kNone)) {
      m.objection = absl::StrCat("serves another cluster than ", teller.name,
                                 ". See `etcddutl doctor`, and stop one of the two");
    }
  }
}

absl::StatusOr<init::ClusterDirectory> Fleet::OpenDirectory() const {
  absl::Status fault;
  auto directory = OpenWhenFree(options_.dir, fault);
  ETCDD_RETURN_IF_ERROR(fault);
  return directory;
}

absl::Status Fleet::TakeRevocations(const Host& host) const {
  absl::Status fault;  // in a member's settings, which have no part in a revocation
  ETCDD_ASSIGN_OR_RETURN(const auto directory, OpenWhenFree(options_.dir, fault));
  ETCDD_ASSIGN_OR_RETURN(init::Record record, init::Record::Load(directory));
  ETCDD_ASSIGN_OR_RETURN(const auto ca, directory.NewestCa());
  record.AddClients(host.probe.FileText(kIssuedClients));
  record.RevokeSerials(init::SerialsInList(host.probe.FileText(init::kRevocationList)));
  return record.Save(directory, ca);
}

absl::StatusOr<Reading> Fleet::ReadWith(Obstacles obstacles) {
  Reading reading;
  absl::Status fault;
  {
    ETCDD_ASSIGN_OR_RETURN(const auto directory, OpenWhenFree(options_.dir, fault));
    auto desired = ReadDesiredState(directory, fault);
    if (!desired.ok()) return fault.ok() ? desired.status() : fault;
    reading.desired = *std::move(desired);
  }
  if (std::ranges::all_of(reading.desired.members,
                          [](const DesiredMember& member) { return member.revoked.empty(); })) {
    obstacles = Obstacles::kFail;
  }
  if (obstacles == Obstacles::kFail) ETCDD_RETURN_IF_ERROR(fault);
  reading.facts.obstacle = std::string(fault.message());
  reading.facts.changes = reading.desired.changes;
  for (const auto& named : options_.ssh_hosts) {
    const auto is_named = [&named](const DesiredMember& member) {
      return member.name == named.first || member.host == named.first;
    };
    if (!fault.ok() || std::ranges::any_of(reading.desired.members, is_named) ||
        std::ranges::any_of(reading.desired.removed, is_named)) {
      continue;
    }
    return absl::InvalidArgumentError(
        absl::StrCat("--ssh-host: the directory has no member ", ForTerminal(named.first)));
  }
  std::vector<Answer> answers;
  ETCDD_RETURN_IF_ERROR(Look(reading.desired.members, obstacles, reading, answers));
  // A removed machine is left alone once a run has succeeded after its removal.
  const auto unapplied = init::LastChangeByUrl(UnappliedChanges(reading));
  const bool has_member = std::ranges::any_of(
      reading.facts.machines, [](const Machine& m) { return m.is_installed && m.has_data; });
  std::vector<DesiredMember> removed;
  for (const DesiredMember& member : reading.desired.removed) {
    const auto lists_it = [&](const Answer& each) { return each.Lists(member.peer_url); };
    if (std::ranges::count(reading.desired.members, member.host, &DesiredMember::host) != 0)
      continue;
    if (!has_member || unapplied.contains(member.peer_url) ||
        std::ranges::any_of(answers, lists_it)) {
      removed.push_back(member);
    }
  }
  ETCDD_RETURN_IF_ERROR(Look(removed, obstacles, reading, answers));
  for (Machine& m : reading.facts.machines) {
    m.is_in_settings = std::ranges::any_of(
        reading.hosts, [&m](const Host& host) { return host.probe.Lists(m.peer_url); });
  }
  FindOtherKeys(reading);
  DescribeFailovers(reading);
  DescribeCluster(answers, reading);
  DescribeSwitch(reading);
  for (const Host& host : reading.hosts) Remember(host, &LastSeen::NoteMatches);
  return reading;
}

void Fleet::Remember(const Host& host, LastSeenNote note) const {
  if (!locks_ || options_.is_dry_run) return;
  LastSeen seen = host.desired.last_seen;
  (seen.*note)(host.probe.Hashes(), Probe::HashesOf(host.desired));
  if (seen.Text() == host.desired.last_seen.Text()) return;
  const auto directory = OpenDirectory();
  const std::string folder = host.desired.name + "/";
  if (!directory.ok() || !directory->Has(folder + init::kMemberSettings)) return;
  // A directory may be read-only. A record that is too old leads only to a warning or a refusal.
  directory->Replace({{folder + init::kLastSeen, seen.Text()}}).IgnoreError();
}

absl::Status Fleet::CheckLocks(const Reading& reading) const {
  for (size_t i = 0; i < reading.hosts.size(); ++i) {
    if (!reading.facts.machines[i].IsReached()) continue;
    const absl::Status held = reading.hosts[i].shell->Look({"true"}, short_timeout()).status();
    if (held.ok()) continue;
    return absl::AbortedError(absl::StrCat("this run has lost its lock on ",
                                           reading.hosts[i].desired.name, ": ", held.message()));
  }
  return absl::OkStatus();
}

absl::Status Fleet::AddLearner(const Reading& reading, const Host& host) const {
  ETCDD_RETURN_IF_ERROR(CheckLocks(reading));
  ETCDD_ASSIGN_OR_RETURN(const auto client, NewClient(options_, reading.desired.admin,
                                                      ServingEndpoints(reading, host)));
  etcdserverpb::MemberAddRequest request;
  request.set_islearner(true);
  for (const std::string& url : host.desired.peer_urls) request.add_peerurls(url);
  etcdserverpb::MemberAddResponse response;
  return client->CallOnce(&ClusterStub::MemberAdd, request, &response);
}

absl::Status Fleet::PromoteLearner(const Reading& reading, const Host& host) const {
  ETCDD_RETURN_IF_ERROR(CheckLocks(reading));
  // A follower of etcd passes the request on without its login.
  const auto leader = std::ranges::find_if(reading.facts.machines, &Machine::leads);
  if (leader == reading.facts.machines.end()) return absl::UnavailableError("it has no leader");
  ETCDD_ASSIGN_OR_RETURN(const auto client,
                         NewClient(options_, reading.desired.admin,
                                   {reading.HostAt(leader->peer_url).desired.client_url}));
  etcdserverpb::MemberPromoteRequest request;
  request.set_id(host.member_id);
  etcdserverpb::MemberPromoteResponse response;
  return client->CallOnce(&ClusterStub::MemberPromote, request, &response);
}

absl::Status Fleet::RemoveMember(const Reading& reading, const Host& host) const {
  ETCDD_RETURN_IF_ERROR(CheckLocks(reading));
  ETCDD_ASSIGN_OR_RETURN(const auto client, NewClient(options_, reading.desired.admin,
                                                      ServingEndpoints(reading, host)));
  etcdserverpb::MemberRemoveRequest request;
  request.set_id(host.member_id);
  etcdserverpb::MemberRemoveResponse response;
  return client->CallOnce(&ClusterStub::MemberRemove, request, &response);
}

std::vector<BackupCheck> Fleet::CheckBackups(const Reading& reading) const {
  std::vector<BackupCheck> checks(reading.hosts.size());
  std::optional<absl::StatusOr<v1::OverviewResponse>> overview;
  for (size_t i = 0; i < checks.size(); ++i) {
    const Host& host = reading.hosts[i];
    if (host.desired.IsRemoved() || host.probe.Setting("ETCD_BACKUP_URL").empty()) continue;
    // Such a member runs no backup, and its archive may be that of another cluster.
    if (cmd::ParseBool(host.probe.Setting("ETCD_BACKUP_READ_ONLY")).value_or(false)) continue;
    // A member that is down does not test this.
    if (host.probe.Has("unwritable-archive")) {
      checks[i] = {BackupCheck::Result::kFails, "cannot write to the directory of its backup"};
    } else if (reading.facts.machines[i].IsSettled()) {
      if (!overview.has_value()) overview = AskForDryRuns(options_, reading, host);
      checks[i] = BackupCheckOf(*overview, host.member_id);
    }
  }
  return checks;
}

bool Fleet::MayHaveUsedAuth(const Reading& reading) const {
  const auto client =
      NewClient(options_, reading.desired.admin, ServingEndpoints(reading, reading.hosts.front()));
  if (!client.ok()) return true;
  etcdserverpb::AuthStatusResponse response;
  const absl::Status asked = (*client)->Call(&etcdserverpb::Auth::Stub::AuthStatus,
                                             etcdserverpb::AuthStatusRequest(), &response);
  return !asked.ok() || response.authrevision() > 1;
}

absl::Status Fleet::Failure(const Host& host, const std::string& cause) const {
  const std::string last =
      LastLines(host.shell->Look({"last_error"}, short_timeout()).value_or(""));
  return absl::FailedPreconditionError(
      absl::StrCat(host.desired.name, " (", host.desired.host, "): ", cause,
                   last.empty() ? "" : "\nThe member's last error: ", last));
}

void Fleet::Pause() { absl::SleepFor(absl::Milliseconds(500)); }

void InParallel(size_t count, absl::FunctionRef<void(size_t)> work) {
  std::vector<std::jthread> threads;
  for (size_t i = 0; i < count; ++i) threads.emplace_back([work, i] { work(i); });
}

absl::StatusOr<std::string> HashOfFile(const std::string& path) {
  backup::Sha256 hash;
  ETCDD_RETURN_IF_ERROR(ReadInPieces(path, [&hash](std::string_view piece) {
    hash.Add(piece);
    return absl::OkStatus();
  }));
  return absl::BytesToHexString(hash.Finish());
}

absl::StatusOr<std::string> HashOfPackage(const std::string& path) {
  if (path.empty()) return "";
  if (path.ends_with(".deb") || path.ends_with(".tar.gz")) return HashOfFile(path);
  return absl::InvalidArgumentError("--package takes a file NAME.deb or NAME.tar.gz");
}

void Say(const std::string& text) {
  std::printf("%s.\n", text.c_str());
  std::fflush(stdout);
}

absl::Status ShowAndConfirm(const std::vector<std::string>& steps, const Options& options) {
  const bool is_asked = !options.yes && !options.is_dry_run;
  if (is_asked && isatty(STDIN_FILENO) != 0) {
    return AskForYes(PlanText(steps) + "These steps begin after your answer", stderr)
               ? absl::OkStatus()
               : absl::CancelledError("these steps were not taken");
  }
  std::fputs(PlanText(steps).c_str(), stdout);
  std::fflush(stdout);
  if (!is_asked) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "nothing was changed: without a terminal to ask on, this command needs --yes or --dry-run");
}

}  // namespace etcdd::utl::cluster
