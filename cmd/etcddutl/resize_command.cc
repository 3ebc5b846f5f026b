#include <algorithm>
#include <cstdio>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "cmd/etcddutl/archive/open_archive.h"
#include "cmd/etcddutl/connection.h"
#include "cmd/etcddutl/subcommands.h"
#include "cmd/etcddutl/terminal.h"
#include "proto/rpc.grpc.pb.h"
#include "server/base/api_error.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/config.h"

namespace etcdd::utl {
namespace {

using ClusterStub = etcdserverpb::Cluster::Stub;

struct ResizeFlags {
  std::string members;
  std::string timeout = "2m";
};

bool IsSame(const etcdserverpb::Member& member, const server::InitialMember& wanted) {
  return std::ranges::is_permutation(server::UrlTexts(wanted.peer_urls), member.peerurls());
}

// Makes one change. True: the list fits. InvalidArgument: no other try can help.
absl::StatusOr<bool> ResizeOnce(client::Client& client,
                                const std::vector<server::InitialMember>& wanted) {
  etcdserverpb::MemberListRequest list;
  list.set_linearizable(true);
  etcdserverpb::MemberListResponse listed;
  ETCDD_RETURN_IF_ERROR(client.Call(&ClusterStub::MemberList, list, &listed));
  const auto stays = [&](const etcdserverpb::Member& member) {
    return std::ranges::any_of(wanted, [&](const auto& one) { return IsSame(member, one); });
  };
  const auto stays_voter = [&](const auto& member) { return stays(member) && !member.islearner(); };
  if (std::ranges::none_of(listed.members(), stays_voter)) {
    return absl::InvalidArgumentError("--members names no voter of this cluster");
  }
  for (const etcdserverpb::Member& member : listed.members()) {
    if (stays(member) ||
        std::ranges::count(wanted, member.name(), &server::InitialMember::name) == 0) {
      continue;
    }
    return absl::InvalidArgumentError(absl::StrCat(
        "--members gives ", ForTerminal(member.name()), " other peer URLs than the cluster has. ",
        "Correct them, or run `etcdctl member update` first"));
  }
  // A member that runs cannot go while the quorum needs it, so the next one is tried.
  absl::Status refused;
  for (const etcdserverpb::Member& member : listed.members()) {
    if (stays(member)) continue;
    etcdserverpb::MemberRemoveRequest remove;
    remove.set_id(member.id());
    etcdserverpb::MemberRemoveResponse removed;
    refused = client.CallOnce(&ClusterStub::MemberRemove, remove, &removed);
    if (base::IsApiError(refused, base::ErrorId::kUnhealthy)) continue;
    ETCDD_RETURN_IF_ERROR(refused);
    std::printf("removed %s (%s)\n", ForTerminal(member.name()).c_str(),
                base::LogId(member.id()).c_str());
    return false;
  }
  ETCDD_RETURN_IF_ERROR(refused);
  for (const server::InitialMember& one : wanted) {
    const auto is_one = [&](const auto& member) { return IsSame(member, one); };
    if (std::ranges::any_of(listed.members(), is_one)) continue;
    etcdserverpb::MemberAddRequest add;
    add.set_islearner(true);
    for (const server::Url& url : one.peer_urls) add.add_peerurls(url.ToString());
    etcdserverpb::MemberAddResponse added;
    ETCDD_RETURN_IF_ERROR(client.CallOnce(&ClusterStub::MemberAdd, add, &added));
    std::printf("added %s as a learner\n", ForTerminal(one.name).c_str());
    return false;
  }
  return true;
}

absl::Status Resize(const ResizeFlags& flags, const Connection& connection) {
  const auto wanted = server::ParseInitialCluster(flags.members);
  const std::optional<absl::Duration> timeout = ParseAge(flags.timeout);
  if (!wanted.ok() || wanted->empty() || !timeout.has_value()) {
    return absl::InvalidArgumentError(
        "resize needs --members NAME=PEER_URL,NAME=PEER_URL, and a --timeout such as 2m");
  }
  std::set<std::string> urls;
  for (const server::InitialMember& one : *wanted) {
    for (const std::string& url : server::UrlTexts(one.peer_urls)) {
      if (!urls.insert(url).second) return absl::InvalidArgumentError("--members repeats " + url);
    }
  }
  ETCDD_ASSIGN_OR_RETURN(const auto client, connection.Connect());
  const std::unique_ptr<base::Clock> clock = base::NewSystemClock();
  const absl::Duration end = clock->Monotonic() + *timeout;
  while (true) {
    const absl::StatusOr<bool> fits = ResizeOnce(*client, *wanted);
    if (fits.value_or(false)) break;
    if (fits.ok()) continue;
    if (absl::IsInvalidArgument(fits.status()) || absl::IsPermissionDenied(fits.status()) ||
        clock->Monotonic() >= end) {
      return fits.status();
    }
    absl::SleepFor(absl::Milliseconds(500));
  }
  std::printf("the cluster lists the %zu members of --members\n", wanted->size());
  return absl::OkStatus();
}

}  // namespace

void AddResizeCommand(CLI::App& app, std::function<absl::Status()>& run) {
  CLI::App& command = *app.add_subcommand(
      "resize", "Remove members and add learners until the cluster matches --members");
  const auto flags = std::make_shared<ResizeFlags>();
  command.add_option("--members", flags->members, "All members, as NAME=PEER_URL,NAME=PEER_URL")
      ->required();
  command.add_option("--timeout", flags->timeout, "How long to retry failed membership changes")
      ->capture_default_str();
  command.callback([&run, flags, connection = Connection(command)] {
    run = [flags, connection] { return Resize(*flags, connection); };
  });
}

}  // namespace etcdd::utl
