#include <algorithm>
#include <cstdio>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "cmd/etcddutl/archive/open_archive.h"
#include "cmd/etcddutl/confirm.h"
#include "cmd/etcddutl/connection.h"
#include "cmd/etcddutl/subcommands.h"
#include "cmd/etcddutl/terminal.h"
#include "proto/overview.grpc.pb.h"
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

// Changes the member list one step at a time. A healthy voter goes last, and only if enough remain.
class Resizer {
 public:
  explicit Resizer(std::vector<server::InitialMember> wanted) : wanted_(std::move(wanted)) {}

  // Makes a change. True: the list fits. InvalidArgument: no other try can help.
  absl::StatusOr<bool> Step(client::Client& client) {
    ETCDD_RETURN_IF_ERROR(ReadMembers(client));
    ETCDD_RETURN_IF_ERROR(CheckWanted());
    const Member* leaving = nullptr;
    for (const Member& member : listed_.members()) {
      if (Stays(member)) continue;
      if (!IsHealthyVoter(member)) return Remove(client, member);
      if (leaving == nullptr || member.id() != listed_.header().member_id()) leaving = &member;
    }
    const auto healthy = std::ranges::count_if(
        listed_.members(), [this](const Member& one) { return IsHealthyVoter(one); });
    if (leaving != nullptr && healthy > voters_min_) return Remove(client, *leaving);
    if (leaving != nullptr && PromoteOne(client)) return false;
    absl::Status added;
    for (const server::InitialMember& one : wanted_) {
      const auto is_one = [&](const Member& member) { return IsSame(member, one); };
      if (std::ranges::any_of(listed_.members(), is_one)) continue;
      added = Add(client, one);
      if (added.ok()) return false;
      if (leaving == nullptr || absl::IsPermissionDenied(added)) return added;
      break;
    }
    if (leaving == nullptr) return true;
    return absl::FailedPreconditionError(absl::StrCat(
        ForTerminal(leaving->name()), " stays until ", voters_min_, " other voters are healthy. ",
        "Start all members of --members, promote the learners, and repeat this command",
        added.ok() ? ""
                   : ". A learner that is to stay one needs a higher --max-learners. The next "
                     "member was not added: ",
        added.message()));
  }

  // The client URLs of the voters that stay, as last listed.
  std::vector<std::string> Endpoints() const {
    std::vector<std::string> urls = told_by_learner_;
    for (const Member& member : listed_.members()) {
      if (member.islearner() || !Stays(member)) continue;
      urls.insert(urls.end(), member.clienturls().begin(), member.clienturls().end());
    }
    return urls;
  }

 private:
  using Member = etcdserverpb::Member;

  bool Stays(const Member& member) const {
    return std::ranges::any_of(wanted_, [&](const auto& one) { return IsSame(member, one); });
  }

  bool IsHealthyVoter(const Member& member) const {
    return !member.islearner() && !member.clienturls().empty() && !down_.contains(member.id());
  }

  void AskLearnerForVoters(client::Client& client) {
    v1::OverviewResponse overview;
    if (!client.Call(&v1::Overview::Stub::Get, v1::OverviewRequest(), &overview).ok()) return;
    if (cluster_id_ == 0) cluster_id_ = overview.header().cluster_id();
    told_by_learner_.clear();
    for (const v1::MemberOverview& member : overview.members()) {
      if (member.is_learner()) continue;
      told_by_learner_.insert(told_by_learner_.end(), member.client_urls().begin(),
                              member.client_urls().end());
    }
  }

  absl::Status ReadMembers(client::Client& client) {
    etcdserverpb::MemberListRequest list;
    list.set_linearizable(true);
    etcdserverpb::MemberListResponse listed;
    const absl::Status read = client.Call(&ClusterStub::MemberList, list, &listed);
    if (base::IsApiError(read, base::ErrorId::kNotSupportedForLearner)) AskLearnerForVoters(client);
    ETCDD_RETURN_IF_ERROR(read);
    told_by_learner_.clear();
    const bool is_first = listed_.members().empty();
    if (cluster_id_ == 0) cluster_id_ = listed.header().cluster_id();
    if (listed.header().cluster_id() != cluster_id_) {
      return absl::UnavailableError(client.endpoint() + " leads to another cluster");
    }
    listed_ = std::move(listed);
    if (is_first) ChooseVotersMin();
    down_.clear();
    if (std::ranges::all_of(listed_.members(), [this](const Member& one) { return Stays(one); })) {
      return absl::OkStatus();
    }
    v1::OverviewResponse overview;
    const absl::Status asked =
        client.Call(&v1::Overview::Stub::Get, v1::OverviewRequest(), &overview);
    for (const v1::MemberOverview& member : overview.members()) {
      if (!member.is_reachable()) down_.insert(member.id());
      if (member.vitals().is_standby()) standbys_.insert(member.id());
    }
    const auto staying_standbys =
        std::ranges::count_if(listed_.members(), [this](const Member& one) {
          return one.islearner() && standbys_.contains(one.id()) && Stays(one);
        });
    voters_min_ = std::min<int64_t>(voters_min_, std::ssize(wanted_) - staying_standbys);
    // etcd does not tell who is down.
    return absl::IsUnimplemented(asked) ? absl::OkStatus() : asked;
  }

  // A learner that runs already may be meant to stay one. Then the new list has fewer voters than
  // members. That is not certain, so it counts only if the cluster shrinks, and never below three.
  void ChooseVotersMin() {
    constexpr int64_t kTolerantVoters = 3;
    for (const Member& member : listed_.members()) {
      if (member.islearner() && Stays(member) && !member.clienturls().empty()) {
        old_learners_.insert(member.id());
      }
    }
    voters_min_ = std::ranges::count(listed_.members(), false, &Member::islearner);
    if (std::ssize(wanted_) >= voters_min_) return;
    voters_min_ = std::min<int64_t>(
        std::ssize(wanted_),
        std::max<int64_t>(std::ssize(wanted_) - std::ssize(old_learners_), kTolerantVoters));
  }

  absl::Status CheckWanted() const {
    const auto stays_voter = [this](const Member& one) { return Stays(one) && !one.islearner(); };
    if (std::ranges::none_of(listed_.members(), stays_voter)) {
      return absl::InvalidArgumentError("--members names no voter of this cluster");
    }
    for (const Member& member : listed_.members()) {
      if (Stays(member) ||
          std::ranges::count(wanted_, member.name(), &server::InitialMember::name) == 0) {
        continue;
      }
      return absl::InvalidArgumentError(absl::StrCat(
          "--members gives ", ForTerminal(member.name()), " other peer URLs than the cluster has. ",
          "Correct them, or run `etcdctl member update` first"));
    }
    return absl::OkStatus();
  }

  // Without `auto`, a new member does not ask for its vote.
  bool PromoteOne(client::Client& client) const {
    for (const Member& member : listed_.members()) {
      if (!member.islearner() || member.clienturls().empty() || down_.contains(member.id()) ||
          old_learners_.contains(member.id()) || standbys_.contains(member.id())) {
        continue;
      }
      etcdserverpb::MemberPromoteRequest promote;
      promote.set_id(member.id());
      etcdserverpb::MemberPromoteResponse promoted;
      if (!client.CallOnce(&ClusterStub::MemberPromote, promote, &promoted).ok()) continue;
      std::printf("promoted %s\n", ForTerminal(member.name()).c_str());
      return true;
    }
    return false;
  }

  static absl::Status Add(client::Client& client, const server::InitialMember& member) {
    etcdserverpb::MemberAddRequest add;
    add.set_islearner(true);
    for (const server::Url& url : member.peer_urls) add.add_peerurls(url.ToString());
    etcdserverpb::MemberAddResponse added;
    ETCDD_RETURN_IF_ERROR(client.CallOnce(&ClusterStub::MemberAdd, add, &added));
    std::printf("added %s as a learner\n", ForTerminal(member.name).c_str());
    return absl::OkStatus();
  }

  // Returns as Step. It reads the answer's list, since the only endpoint may be the removed member.
  absl::StatusOr<bool> Remove(client::Client& client, const Member& member) const {
    etcdserverpb::MemberRemoveRequest remove;
    remove.set_id(member.id());
    etcdserverpb::MemberRemoveResponse removed;
    ETCDD_RETURN_IF_ERROR(client.CallOnce(&ClusterStub::MemberRemove, remove, &removed));
    std::printf("removed %s (%s)\n", ForTerminal(member.name()).c_str(),
                base::LogId(member.id()).c_str());
    return removed.members_size() == std::ssize(wanted_) &&
           std::ranges::all_of(removed.members(), [this](const Member& one) { return Stays(one); });
  }

  const std::vector<server::InitialMember> wanted_;
  etcdserverpb::MemberListResponse listed_;
  uint64_t cluster_id_ = 0;                   // of the first answer
  std::vector<std::string> told_by_learner_;  // client URLs of voters
  std::set<uint64_t> down_;
  std::set<uint64_t> standbys_;
  // These two follow from the first list.
  std::set<uint64_t> old_learners_;
  int64_t voters_min_ = 0;
};

// The endpoint may be a learner, or have been removed. So the next client begins with another one.
absl::StatusOr<std::unique_ptr<client::Client>> NextClient(const client::Client& last,
                                                           const Resizer& resizer,
                                                           const base::Clock& clock) {
  client::ClientOptions options = last.options();
  std::vector<std::string>& endpoints = options.endpoints;
  // A password must not go from TLS to a plain URL.
  const bool needs_tls = options.IsSecureByDefault() || last.endpoint().starts_with("https://");
  for (const std::string& url : resizer.Endpoints()) {
    const bool is_usable =
        url.starts_with("https://") || (!needs_tls && url.starts_with("http://"));
    if (is_usable && std::ranges::count(endpoints, url) == 0) endpoints.push_back(url);
  }
  std::rotate(endpoints.begin(), std::ranges::find(endpoints, last.endpoint()) + 1,
              endpoints.end());
  return client::Client::Make(options, clock);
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
  const std::unique_ptr<base::Clock> clock = base::NewSystemClock();
  ETCDD_ASSIGN_OR_RETURN(auto client, connection.Connect(/*changes_data=*/true));
  Resizer resizer(*wanted);
  const absl::Duration end = clock->Monotonic() + *timeout;
  while (true) {
    const absl::StatusOr<bool> fits = resizer.Step(*client);
    if (fits.value_or(false)) break;
    if (fits.ok()) continue;
    if (absl::IsInvalidArgument(fits.status()) || absl::IsPermissionDenied(fits.status()) ||
        clock->Monotonic() >= end) {
      return fits.status();
    }
    absl::SleepFor(absl::Milliseconds(500));
    if (absl::IsFailedPrecondition(fits.status()) &&
        !base::IsApiError(fits.status(), base::ErrorId::kNotSupportedForLearner)) {
      continue;
    }
    ETCDD_ASSIGN_OR_RETURN(client, NextClient(*client, resizer, *clock));
  }
  std::printf("the cluster lists the %zu member%s of --members\n", wanted->size(),
              wanted->size() == 1 ? "" : "s");
  return absl::OkStatus();
}

}  // namespace

void AddResizeCommand(CLI::App& app, std::function<absl::Status()>& run) {
  CLI::App& command =
      *app.add_subcommand("resize", "Add and remove members until the cluster matches --members");
  const auto flags = std::make_shared<ResizeFlags>();
  command.add_option("--members", flags->members, "All members, as NAME=PEER_URL,NAME=PEER_URL")
      ->required();
  command.add_option("--timeout", flags->timeout, "How long to retry failed membership changes")
      ->capture_default_str();
  command.add_flag("--yes", kUnusedYesHelp);
  command.callback([&run, flags, connection = Connection(command)] {
    run = [flags, connection] { return Resize(*flags, connection); };
  });
}

}  // namespace etcdd::utl
