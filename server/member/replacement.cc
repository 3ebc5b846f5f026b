#include "server/member/replacement.h"

#include <algorithm>
#include <array>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/base/check.h"
#include "server/base/json.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/url.h"
#include "server/health/advice.h"
#include "server/member/cluster/members.h"
#include "server/member/cluster/versions.h"
#include "server/member/local_member.h"
#include "server/membership/successor_id.h"
#include "server/membership/waiting_answers.h"

namespace etcdd::server {
namespace {

constexpr std::array<std::pair<absl::StatusCode, int>, 6> kRefusalStatuses = {
    {{absl::StatusCode::kUnimplemented, 421},
     {absl::StatusCode::kNotFound, 410},
     {absl::StatusCode::kAlreadyExists, 409},
     {absl::StatusCode::kAborted, 406},
     {absl::StatusCode::kPermissionDenied, 403},
     {absl::StatusCode::kFailedPrecondition, 412}}};

std::string SignedText(const ReplacementRequest& request) {
  return absl::StrCat(request.cluster_id, " ", membership::MemberToJson(*request.joiner),
                      request.token);
}

std::string NameOf(uint64_t id) { return absl::StrCat("member ", base::LogId(id)); }

bool HasOnlyTlsUrls(const membership::Member& member) {
  return std::ranges::all_of(member.peer_urls, [](const std::string& text) {
    const absl::StatusOr<Url> url = ParseUrl(text);
    return url.ok() && url->IsTls();
  });
}

// One request. Each step judges the cluster anew, since anything may have changed in its wait.
class Replacement : public std::enable_shared_from_this<Replacement> {
 public:
  Replacement(LocalMember* server, Members* members, const Versions* versions,
              ReplacementRequest request, ReplacementDone done)
      : server_(*server),
        cluster_(server->cluster()),
        members_(*members),
        versions_(*versions),
        request_(std::move(request)),
        done_(std::move(done)) {}

  void Start() {
    if (request_.cluster_id != cluster_.cluster_id()) {
      return done_(absl::UnimplementedError(
          absl::StrCat("it is of cluster ", base::LogId(cluster_.cluster_id()), ", not of ",
                       base::LogId(request_.cluster_id))));
    }
    if (absl::Status may = CheckJoiner(); !may.ok()) return done_(std::move(may));
    if (NeedsItsVote()) {  // no read would end
      return CallBack(*Former(), [this, id = Former()->id] { done_(NoMajorityWithout(id)); });
    }
    server_.LinearizableRead([this, self = shared_from_this()](const absl::Status& read) {
      if (!read.ok()) {
        return done_(absl::UnavailableError(
            absl::StrCat("the other members have no majority (", read.message(), ")")));
      }
      const absl::StatusOr<membership::Member> place = MemberToReplace();
      if (!place.ok()) return done_(place.status());
      CallBack(*place, [this, urls = place->peer_urls] { Act(urls); });
    });
  }

  absl::Status CheckSettings(const membership::Member& former) const {
    ETCDD_RETURN_IF_ERROR(CheckJoiner());
    return CheckRoomForLearner(former);
  }

 private:
  uint64_t SuccessorId(bool was_learner) const {
    return membership::SuccessorId(request_.cluster_id, request_.member_id, was_learner);
  }

  absl::Status CheckJoiner() const {
    if (!request_.joiner.has_value()) return absl::OkStatus();
    const std::optional<membership::JoinRules>& rules = server_.options().join_rules;
    if (!rules.has_value()) {
      return absl::UnimplementedError("it does not run with --initial-cluster-state=auto");
    }
    if (!membership::IsJoinProof(request_.proof, rules->key, SignedText(request_))) {
      return absl::PermissionDeniedError("it has another --initial-cluster-token or join secret");
    }
    // During a move to TLS, a listed plain member may still replace itself.
    if (!HasOnlyTlsUrls(*request_.joiner) && !HadPlace(*request_.joiner) &&
        std::ranges::any_of(cluster_.members(), HasOnlyTlsUrls)) {
      return absl::FailedPreconditionError(
          "the cluster has peer TLS, and the new member has a peer URL without it. Use https://");
    }
    if (rules->has_secret || rules->verifies_certificates) return absl::OkStatus();
    if (const std::vector<std::string>& secrets = rules->peer_secrets; !secrets.empty()) {
      return membership::ProvesPeerSecret(request_.secret_proofs, secrets, SignedText(request_))
                 ? absl::OkStatus()
                 : absl::PermissionDeniedError("it has another --peer-tls-secret-file");
    }
    if (!rules->has_tls && !server_.auth().enabled()) return absl::OkStatus();
    return absl::FailedPreconditionError(absl::StrCat(
        rules->has_tls ? "its peer port has TLS" : "authentication is on",
        ", and nothing shows that the new member belongs here. Give all members the same "
        "--join-secret-file, or peer certificates and --peer-trusted-ca-file"));
  }

  // The listed member whose place the asker wants; null: there is none.
  const membership::Member* Former() const {
    if (!request_.joiner.has_value()) return cluster_.member(request_.member_id);
    for (const membership::Member& member : cluster_.members()) {
      if (member.HasAnyOf(request_.joiner->peer_urls)) return cluster_.member(member.id);
    }
    return nullptr;
  }

  // Whether the asker can start under this member's id. Only a joiner's own id has a name before it
  // has started.
  bool IsSuccessor(const membership::Member& place) const {
    if (!request_.joiner.has_value()) return place.id != request_.member_id;
    return cluster_.member(place.id) != nullptr && place.client_urls.empty() &&
           (place.id == request_.joiner->id || place.name.empty());
  }

  bool NeedsItsVote() const {
    const membership::Member* former = Former();
    return former != nullptr && !former->is_learner && cluster_.Voters().size() <= 2;
  }

  absl::Status NoMajorityWithout(uint64_t id) const {
    return absl::FailedPreconditionError(absl::StrCat("the cluster has no majority without ",
                                                      NameOf(id), ". See ", kPageOnQuorumLoss));
  }

  absl::StatusOr<membership::Member> FindJoinersPlace(const membership::Member& joiner) const {
    ETCDD_RETURN_IF_ERROR(CheckJoiner());
    const membership::Member* const same_id = cluster_.member(joiner.id);
    if (cluster_.IsRemoved(joiner.id) || (same_id != nullptr && !same_id->client_urls.empty())) {
      return absl::AbortedError("its id has been used");
    }
    for (const membership::Member& member : cluster_.members()) {
      if (std::ranges::is_permutation(member.peer_urls, joiner.peer_urls)) return member;
    }
    for (const membership::Member& member : cluster_.members()) {
      if (member.name != joiner.name && !member.HasAnyOf(joiner.peer_urls)) continue;
      return absl::FailedPreconditionError(absl::StrCat(
          NameOf(member.id), " has this name or URL, with the peer URLs ",
          absl::StrJoin(member.peer_urls, ","),
          ". Correct this member's settings, or remove that one (docs/membership.md)"));
    }
    if (!cluster_.KeepsOut(joiner.peer_urls)) return joiner;
    return absl::NotFoundError(
        "an operator has removed this member. To admit it again, " +
        Advice(Remedy::kAdmitMember, {.name = joiner.name,
                                      .peer_urls = absl::StrJoin(joiner.peer_urls, ","),
                                      .is_auto = true}));
  }

  // Whose URLs the asker must have: the former member's, its successor's, or its own.
  absl::StatusOr<membership::Member> MemberToReplace() const {
    if (request_.joiner.has_value()) return FindJoinersPlace(*request_.joiner);
    const std::string name = NameOf(request_.member_id);
    for (const bool was_learner : {false, true}) {
      const uint64_t id = SuccessorId(was_learner);
      if (cluster_.IsRemoved(id)) return Removed();
      const membership::Member* successor = cluster_.member(id);
      if (successor == nullptr) continue;
      if (successor->client_urls.empty()) return *successor;
      return absl::AlreadyExistsError(
          absl::StrCat(name, " was repaired before, and is member ", base::LogId(id), " now"));
    }
    const membership::Member* former = cluster_.member(request_.member_id);
    if (former == nullptr) former = members_.Vacancy(request_.member_id);
    if (former == nullptr) return Removed();
    // A restore with the same names, URLs and token makes the same ids.
    if (former->client_urls.empty() || request_.applied_index > server_.applied_index()) {
      return absl::FailedPreconditionError(
          absl::StrCat("the cluster has not seen ", name,
                       " run with these files; it may have been restored from a backup"));
    }
    return *former;
  }

  absl::Status Removed() const {
    return absl::NotFoundError(
        absl::StrCat(NameOf(request_.member_id), " has been permanently removed from the cluster"));
  }

  // Runs `then` if the asker is who answers at the URLs of `place`. Silence proves nothing: the
  // member may be away for a moment, or cut off from this one.
  void CallBack(const membership::Member& place, absl::AnyInvocable<void()> then) {
    PeerClient* const peers = members_.network().peers;
    if (peers == nullptr || server_.stopped()) return done_(absl::UnavailableError("stopped"));
    peers->Ask(place.peer_urls, {"GET", kIdentityPath, {}, {}, {}},
               server_.options().timeouts().Question(),
               [this, self = shared_from_this(), at = absl::StrJoin(place.peer_urls, ","),
                identity = IdentityText(request_.cluster_id, place.id), name = NameOf(place.id),
                then = std::move(then)](const absl::StatusOr<PeerReply>& reply) mutable {
                 if (reply.ok() && reply->status == 200 && reply->body == identity) {
                   return done_(absl::AlreadyExistsError(
                       absl::StrCat("another process runs at ", at, ", the address of ", name)));
                 }
                 if (reply.ok() && absl::StripAsciiWhitespace(reply->body) == request_.token) {
                   return then();
                 }
                 done_(absl::UnavailableError(
                     absl::StrCat("this process is not reached at ", at, ", the address of ", name,
                                  ". If it runs on a copy of that member's directory, stop it")));
               });
  }

  // Whether a member or a vacancy has exactly its peer URLs.
  bool HadPlace(const membership::Member& joiner) const {
    const auto is_same = [&](const membership::Member& one) {
      return std::ranges::is_permutation(one.peer_urls, joiner.peer_urls);
    };
    return std::ranges::any_of(cluster_.members(), is_same) ||
           std::ranges::any_of(members_.vacancies(), is_same);
  }

  // --max-learners limits growth. A replacement adds no member, so other learners do not delay it.
  uint64_t LearnersMax(const membership::Member& place) const {
    const uint64_t by_flag = members_.learners_max();
    // etcd applies its own limit, which is 1 or more.
    if (by_flag == 0 || versions_.beside_etcd()) return std::min<uint64_t>(by_flag, 1);
    return HadPlace(place) ? UINT32_MAX : by_flag;
  }

  absl::Status CheckRoomForLearner(const membership::Member& former) const {
    const uint64_t room = LearnersMax(former);
    if (room == 0) {
      return absl::FailedPreconditionError(
          "a repair adds a learner, and the other members allow none. Start them with "
          "--max-learners 1, and then this member");
    }
    std::vector<uint64_t> taken = cluster_.Learners();
    std::erase(taken, former.id);
    // A vacancy is promised a learner. Two vacancies must not wait for each other.
    if (cluster_.member(former.id) != nullptr) {
      for (const membership::Member& vacancy : members_.vacancies()) taken.push_back(vacancy.id);
    }
    if (taken.size() < room) return absl::OkStatus();
    // The advice must not be to promote a standby.
    std::stable_partition(taken.begin(), taken.end(), [this](uint64_t one) {
      return std::ranges::count(members_.standbys(), one) == 0;
    });
    const std::string id = base::LogId(taken.front());
    return absl::UnavailableError(absl::StrCat("the cluster has no room for another learner. ",
                                               cluster_.IsRemoved(taken.front())
                                                   ? "Let the repair of member " + id + " end"
                                                   : "Promote member " + id,
                                               ", or remove it (docs/membership.md)"));
  }

  // Whether all steps can be taken: the removal, the addition, and the promotion.
  absl::Status CheckCanFinish(const membership::Member& former) const {
    if (NeedsItsVote()) return NoMajorityWithout(former.id);
    if (!former.is_learner && versions_.beside_etcd() && server_.auth().enabled()) {
      return absl::FailedPreconditionError(
          "authentication is on, and members of etcd promote a learner only for a user");
    }
    if (absl::Status room = CheckRoomForLearner(former); !room.ok()) return room;
    if (cluster_.member(former.id) == nullptr) return absl::OkStatus();
    if (members_.network().ActiveSince(former.id).has_value()) {
      return absl::UnavailableError(
          absl::StrCat("another process is connected as ", NameOf(former.id)));
    }
    const absl::Status may = members_.CheckReplace(former.id);
    return may.ok() ? may : absl::UnavailableError(may.message());
  }

  // The asker has just answered at `urls`.
  void Act(const std::vector<std::string>& urls) {
    const absl::StatusOr<membership::Member> place = MemberToReplace();
    if (!place.ok()) return done_(place.status());
    if (!std::ranges::is_permutation(place->peer_urls, urls))
      return done_(absl::UnavailableError("its URLs have changed"));
    if (IsSuccessor(*place)) {
      return done_(Successor{place->id, place->id == SuccessorId(/*was_learner=*/true)});
    }
    if (absl::Status may = CheckCanFinish(*place); !may.ok()) return done_(std::move(may));
    if (cluster_.member(place->id) == nullptr) return AddSuccessor(*place);
    ETCDD_LOG(kWarn,
              request_.joiner.has_value() ? "replacing a member that has lost its data"
                                          : "replacing a member whose log is damaged",
              {{"member-id", base::LogId(place->id)}, {"peer-urls", urls}});
    members_.RemoveForRepair(place->id, [this, self = shared_from_this(), urls](
                                            const absl::Status& removed, const base::Reply&) {
      if (!removed.ok()) return done_(absl::UnavailableError(removed.message()));
      Act(urls);
    });
  }

  void AddSuccessor(const membership::Member& former) {
    ETCDD_CHECK(request_.joiner.has_value() || cluster_.IsRemoved(former.id));
    const membership::Member learner = request_.joiner.value_or(
        membership::Member{SuccessorId(former.is_learner), "", former.peer_urls, {}, true});
    members_.ProposeAddition(learner, std::max(members_.learners_max(), LearnersMax(former)),
                             [this, self = shared_from_this(),
                              was_learner = former.is_learner](absl::StatusOr<uint64_t> id) {
                               if (!id.ok())
                                 return done_(absl::UnavailableError(id.status().message()));
                               done_(Successor{*id, was_learner});
                             });
  }

  LocalMember& server_;
  const membership::Cluster& cluster_;
  Members& members_;
  const Versions& versions_;
  const ReplacementRequest request_;
  ReplacementDone done_;
};

std::string TextField(const nlohmann::json& object, const char* key) {
  const auto found = object.find(key);
  return found != object.end() && found->is_string() ? found->get<std::string>() : "";
}

}  // namespace

void ReplaceMember(LocalMember* server, Members* members, const Versions* versions,
                   ReplacementRequest request, ReplacementDone done) {
  std::make_shared<Replacement>(server, members, versions, std::move(request), std::move(done))
      ->Start();
}

absl::Status CheckWouldReplace(LocalMember* server, Members* members, const Versions* versions,
                               const membership::Member& member) {
  ReplacementRequest request;
  request.joiner = member;
  if (const auto& rules = server->options().join_rules) {
    request.proof = membership::JoinProof(rules->key, SignedText(request));
  }
  return Replacement(server, members, versions, std::move(request), nullptr).CheckSettings(member);
}

std::string IdentityText(uint64_t cluster_id, uint64_t member_id) {
  return absl::StrCat("member ", base::LogId(member_id), " of cluster ", base::LogId(cluster_id));
}

PeerRequest ReplacementQuestion(const ReplacementRequest& request, std::string_view join_key,
                                const std::vector<std::string>& peer_secrets) {
  nlohmann::json body;
  body["cluster"] = base::LogId(request.cluster_id);
  body["member"] = base::LogId(request.member_id);
  body["applied-index"] = request.applied_index;
  body["token"] = request.token;
  if (request.joiner.has_value()) {
    body["joiner"] = membership::MemberToJson(*request.joiner);
    body["proof"] = membership::JoinProof(join_key, SignedText(request));
    if (!peer_secrets.empty()) {
      body["secret-proofs"] = membership::PeerSecretProofs(peer_secrets, SignedText(request));
    }
  }
  const char* const path = request.joiner.has_value() ? kJoinPath : kRejoinPath;
  return {
      "POST", path, "application/json", body.dump(), {}, /*repeatable=*/true, request.cluster_id};
}

std::optional<ReplacementRequest> ParseReplacementRequest(std::string_view body) {
  const auto object = base::ParseJson(body);
  const auto index = object.find("applied-index");
  if (index == object.end() || !index->is_number_unsigned()) return std::nullopt;
  ReplacementRequest request{membership::MemberIdFromText(TextField(object, "cluster")),
                             membership::MemberIdFromText(TextField(object, "member")),
                             index->get<uint64_t>(), TextField(object, "token")};
  if (object.contains("joiner")) {
    const auto joiner = membership::MemberFromJson(TextField(object, "joiner"));
    if (!joiner.ok() || joiner->id == 0 || joiner->name.empty() || joiner->peer_urls.empty()) {
      return std::nullopt;
    }
    request.joiner = membership::Member{joiner->id, joiner->name, joiner->peer_urls, {}, true};
    request.proof = TextField(object, "proof");
    request.secret_proofs = TextField(object, "secret-proofs");
    return request;
  }
  // Every member that starts answers with some text; only a repair answers with such a one.
  const bool has_token = request.token.starts_with(membership::kRepairsLogSentence);
  if (request.cluster_id == 0 || request.member_id == 0 || !has_token) return std::nullopt;
  return request;
}

PeerReply ReplacementReply(const absl::StatusOr<Successor>& answer) {
  if (answer.ok()) {
    nlohmann::json body;
    body["member"] = base::LogId(answer->id);
    body["was-learner"] = answer->was_learner;
    return {200, body.dump(), {}};
  }
  PeerReply reply{503, std::string(answer.status().message()), {}};
  for (const auto& [code, status] : kRefusalStatuses) {
    if (code == answer.status().code()) reply.status = status;
  }
  return reply;
}

absl::StatusOr<Successor> ParseReplacementReply(const PeerReply& reply) {
  if (reply.status == 404) return absl::UnimplementedError("it runs etcd or an older etcdd");
  const absl::string_view text = absl::StripAsciiWhitespace(reply.body);
  for (const auto& [code, status] : kRefusalStatuses) {
    if (status == reply.status) return absl::Status(code, text);
  }
  const auto object = base::ParseJson(reply.body);
  const uint64_t id = membership::MemberIdFromText(TextField(object, "member"));
  if (reply.status != 200 || id == 0) return absl::UnavailableError(text);
  return Successor{id, object.value("was-learner", nlohmann::json()) == true};
}

}  // namespace etcdd::server
