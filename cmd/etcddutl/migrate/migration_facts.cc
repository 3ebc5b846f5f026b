#include "cmd/etcddutl/migrate/migration_facts.h"

#include <algorithm>
#include <filesystem>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/migrate/tls_advice.h"
#include "server/base/disk/directories.h"
#include "server/base/disk/volume.h"
#include "server/base/json.h"
#include "server/base/status_macros.h"
#include "server/membership/etcd_release.h"
#include "server/membership/peer_hash.h"
#include "server/membership/peer_members.h"
#include "server/net/tls/tls_stream.h"

namespace etcdd::utl {
namespace {

using server::PeerReply;
using server::PeerRequest;

// Hashes of large stores take their time, and a member may be a little behind.
constexpr absl::Duration kHashTimeout = absl::Minutes(5);
constexpr absl::Duration kCatchUpTimeout = absl::Seconds(10);
constexpr absl::Duration kCatchUpInterval = absl::Milliseconds(200);
constexpr absl::Duration kTurnMax = absl::Milliseconds(10);

PeerRequest Get(std::string path, std::string body = "") {
  return {"GET", std::move(path), body.empty() ? "" : "application/json", std::move(body), {}};
}

std::string StatusAndBody(const PeerReply& reply) {
  return absl::StrCat("status ", reply.status, ": ", absl::StripAsciiWhitespace(reply.body));
}

struct Hash {
  int64_t revision = 0;  // of the hash, if revision 0 was asked for
  uint32_t hash = 0;
  int64_t compact_revision = 0;
};

absl::StatusOr<Hash> AskHash(MemberClient& ask, const membership::Member& member,
                             int64_t revision) {
  nlohmann::json request = {{"revision", revision}};
  if (member.is_learner) request[membership::kHashStandbyKey] = true;
  const std::string body = request.dump();
  ETCDD_ASSIGN_OR_RETURN(const PeerReply reply,
                         ask.AskPeer(member.peer_urls, Get("/members/hashkv", body), kHashTimeout));
  const auto object = base::ParseJson(reply.body);
  if (!object.is_object() || !object.contains("header") || !object["header"].is_object()) {
    return absl::DataLossError("no hash in the answer");
  }
  // etcd 3.5 has no hash_revision; its header has that revision.
  return Hash{object.value("hash_revision", object["header"].value("revision", int64_t{0})),
              object.value("hash", uint32_t{0}), object.value("compact_revision", int64_t{0})};
}

// etcd answers every failure of /members/hashkv with status 400, so only the text tells.
bool IsBehind(const absl::Status& status) {
  return absl::StrContains(status.message(), "future revision");
}

// At the highest revision of any member: at a lower one, a skipped write would not show. A member
// that is at this revision is not asked for it by number. If it was compacted there, etcd would
// answer with the hash from before that compaction.
void CompareHashes(MemberClient& ask, ClusterFacts* cluster) {
  std::vector<absl::StatusOr<Hash>> newest;
  for (const MemberFacts& one : cluster->members) {
    newest.push_back(AskHash(ask, one.member, 0));
    if (newest.back().ok()) {
      cluster->revision = std::max(cluster->revision, newest.back()->revision);
    }
  }
  const absl::Duration until = ask.now() + kCatchUpTimeout;
  for (size_t i = 0; i < newest.size(); ++i) {
    MemberFacts& one = cluster->members[i];
    absl::StatusOr<Hash> found = newest[i];
    if (found.ok() && found->revision != cluster->revision) {
      found = AskHash(ask, one.member, cluster->revision);
    }
    while (IsBehind(found.status()) && ask.now() <= until) {
      ask.Pause(kCatchUpInterval);
      found = AskHash(ask, one.member, cluster->revision);
    }
    if (found.ok()) {
      one.hash = found->hash;
      one.compact_revision = found->compact_revision;
    } else if (!IsBehind(found.status())) {
      one.hash_error = std::string(found.status().message());
    }
  }
}

// /health knows of alarms and of the leader.
void AskHealth(MemberClient& ask, MemberFacts* facts) {
  if (facts->member.client_urls.empty()) {
    facts->health = "it has not joined the cluster yet";
    return;
  }
  const auto reply = ask.GetPage(facts->member, "/health");
  if (!reply.ok()) {
    facts->health_error = std::string(reply.status().message());
    return;
  }
  const auto object = base::ParseJson(reply->body);
  if (!object.is_object() || !object.contains("health")) {
    facts->health_error = StatusAndBody(*reply);
  } else if (object["health"] != "true") {
    facts->health = std::string(absl::StripAsciiWhitespace(reply->body));
  }
}

// The v2 API answers a missing key with an error code of its own.
bool ServesV2(MemberClient& ask, const MemberFacts& facts) {
  if (facts.version->is_etcdd ||
      membership::ParseVersion(facts.version->release) > membership::kEtcd35) {
    return false;
  }
  const auto reply = ask.GetPage(facts.member, "/v2/keys/no-such-key");
  return reply.ok() && absl::StrContains(reply->body, "\"errorCode\"");
}

absl::StatusOr<uint64_t> BytesBelow(const std::string& path) {
  uint64_t sum = 0;
  std::error_code error;
  constexpr auto kFollow = std::filesystem::directory_options::follow_directory_symlink;
  for (std::filesystem::recursive_directory_iterator it(path, kFollow, error), end;
       !error && it != end; it.increment(error)) {
    if (it->path().filename() == base::kLostAndFound) it.disable_recursion_pending();
    std::error_code no_file;  // a directory, or the member has just removed it
    const uint64_t bytes = it->file_size(no_file);
    if (!no_file) sum += bytes;
  }
  if (!error) return sum;
  return absl::InvalidArgumentError(absl::StrCat("cannot read ", path, ": ", error.message()));
}

}  // namespace

MemberClient::MemberClient()
    : dialer_({&loop_, [this](int fd, const net::DialTarget& target) {
                 return net::NewTlsClientStream(fd, tls_, target.host);
               }}) {}

absl::StatusOr<std::unique_ptr<MemberClient>> MemberClient::Create(const Options& options) {
  auto made = std::unique_ptr<MemberClient>(new MemberClient());
  made->health_urls_ = options.health_urls;
  ETCDD_ASSIGN_OR_RETURN(made->peer_tls_,
                         net::TlsClientContext::Create(made->fs_.get(), options.peer_tls));
  ETCDD_ASSIGN_OR_RETURN(made->client_tls_,
                         net::TlsClientContext::Create(made->fs_.get(), options.client_tls));
  return made;
}

absl::StatusOr<PeerReply> MemberClient::Ask(net::TlsClientContext* tls,
                                            const std::vector<std::string>& urls,
                                            PeerRequest request, absl::Duration timeout) {
  tls_ = tls;
  // The timeout counts from the loop's last iteration, and loading the CAs may have taken long.
  loop_.RunTurn(absl::ZeroDuration());
  std::optional<absl::StatusOr<PeerReply>> answer;
  client_.Ask(urls, std::move(request), timeout,
              [&answer](absl::StatusOr<PeerReply> reply) { answer = std::move(reply); });
  while (!answer.has_value()) loop_.RunTurn(kTurnMax);
  if (answer->ok() || urls.empty()) return *std::move(answer);
  // The error is that of the last URL.
  return WithTlsAdvice(answer->status(), {.url = urls.back(),
                                          .is_client_url = tls == client_tls_.get(),
                                          .has_authority = !tls->config().trusted_ca_file.empty(),
                                          .has_certificate = !tls->config().cert_file.empty()});
}

absl::StatusOr<PeerReply> MemberClient::AskPeer(const std::vector<std::string>& urls,
                                                PeerRequest request, absl::Duration timeout) {
  ETCDD_ASSIGN_OR_RETURN(PeerReply reply, Ask(peer_tls_.get(), urls, std::move(request), timeout));
  if (reply.status >= 300) return absl::UnavailableError(StatusAndBody(reply));
  return reply;
}

absl::StatusOr<PeerReply> MemberClient::GetPage(const membership::Member& member, std::string path,
                                                absl::Duration timeout) {
  const auto named = health_urls_.find(member.name);
  return Ask(client_tls_.get(),
             named == health_urls_.end() ? member.client_urls : std::vector{named->second},
             Get(std::move(path)), timeout);
}

void MemberClient::Pause(absl::Duration length) {
  bool over = false;
  loop_.PostAfter(length, [&over] { over = true; });
  while (!over) loop_.RunTurn(kTurnMax);
}

absl::StatusOr<ClusterFacts> LookAt(MemberClient& ask, const std::vector<std::string>& urls,
                                    LookOptions options) {
  const auto listed = ask.AskPeer(urls, membership::MembersQuestion(), kAnswerTimeout);
  if (!listed.ok()) {
    return absl::UnavailableError(
        absl::StrCat("cannot list the members: ", listed.status().message(),
                     absl::IsFailedPrecondition(listed.status())
                         ? ""
                         : ". --peer-urls must name a running member, as in http://host:2380"));
  }
  ETCDD_ASSIGN_OR_RETURN(const auto members, membership::MembersFromJson(listed->body));
  if (members.empty()) return absl::UnavailableError("that member lists no members yet. Ask again");
  ClusterFacts cluster;
  for (const membership::Member& member : members) {
    if (member.id == options.left_out) continue;
    MemberFacts facts;
    facts.member = member;
    const auto version = ask.AskPeer(member.peer_urls, Get("/version"), kAnswerTimeout);
    if (version.ok()) facts.version = membership::ParsePeerVersion(*version);
    if (absl::IsFailedPrecondition(version.status())) {
      facts.version_error = std::string(version.status().message());
    }
    if (options.asks_clients && facts.version.has_value() && !member.is_learner) {
      AskHealth(ask, &facts);
      facts.serves_v2 = facts.health_error.empty() && ServesV2(ask, facts);
    }
    cluster.members.push_back(std::move(facts));
  }
  if (cluster.members.empty()) return absl::FailedPreconditionError("there is no other member");
  const auto downgrade = ask.AskPeer(urls, Get("/downgrade/enabled"), kAnswerTimeout);
  cluster.downgrade = downgrade.ok() && downgrade->body == "true";
  if (!downgrade.ok()) {
    cluster.downgrade_error = std::string(downgrade.status().message());
  } else if (!cluster.downgrade && downgrade->body != "false") {
    cluster.downgrade_error = StatusAndBody(*downgrade);
  }
  // A hash reads the whole store, so it is the last check.
  const auto is_ready = [&options](const MemberFacts& one) {
    return one.version.has_value() && one.health.empty() && one.health_error.empty() &&
           (one.member.id != options.changed || one.version->is_etcdd);
  };
  if (std::all_of(cluster.members.begin(), cluster.members.end(), is_ready)) {
    CompareHashes(ask, &cluster);
  }
  return cluster;
}

// Only the leader does it, and who that is they do not say here.
absl::Status FinishMigration(MemberClient& ask, const ClusterFacts& cluster) {
  absl::Status last;
  for (const MemberFacts& one : cluster.members) {
    const auto done = ask.AskPeer(one.member.peer_urls, {"POST", "/etcdd/own-version", {}, {}, {}},
                                  kAnswerTimeout);
    if (done.ok()) return absl::OkStatus();
    last.Update(done.status());
  }
  return last;
}

void TakePeerTls(const server::TlsSettings& own, net::TlsConfig& tls) {
  if (tls.trusted_ca_file.empty()) tls.trusted_ca_file = own.trusted_ca_file;
  if (tls.cert_file.empty() && tls.key_file.empty()) {
    tls.cert_file = own.client_cert_file.empty() ? own.cert_file : own.client_cert_file;
    tls.key_file = own.client_cert_file.empty() ? own.key_file : own.client_key_file;
  }
}

absl::StatusOr<DiskFacts> LookAtDisk(const std::string& data_dir, const std::string& wal_dir) {
  DiskFacts disk{data_dir};
  const std::string member_dir = base::JoinPath(data_dir, "member");
  ETCDD_ASSIGN_OR_RETURN(disk.used_bytes, BytesBelow(member_dir));
  std::error_code error;
  // A take-over copies the log into the data directory, wherever it is.
  if (!std::filesystem::exists(base::JoinPath(member_dir, "wal"), error)) {
    if (wal_dir.empty()) {
      return absl::InvalidArgumentError(
          absl::StrCat(member_dir, " holds no log. Add the member's --wal-dir"));
    }
    ETCDD_ASSIGN_OR_RETURN(const uint64_t log_bytes, BytesBelow(wal_dir));
    disk.used_bytes += log_bytes;
  }
  disk.free_bytes = base::VolumeFreeBytes(base::JoinPath(member_dir, "snap"));
  return disk;
}

}  // namespace etcdd::utl
