#include <string>
#include <utility>

#include "proto/overview.pb.h"
#include "server/health/condition_texts.h"
#include "server/health/precedence.h"
#include "server/member/status/overview.h"
#include "server/rpc/services.h"

namespace etcdd::rpc {
namespace {

// Details and specific remedies name prefixes, clients and files, so only root gets them.
void TrimForClient(bool is_root, v1::OverviewResponse* overview) {
  for (v1::MemberOverview& member : *overview->mutable_members()) {
    if (!is_root) member.clear_error();
    if (!is_root) member.clear_peer_urls();
    if (!is_root && member.has_setup()) member.mutable_setup()->clear_peer_urls();
    if (!member.has_vitals()) continue;
    member.mutable_vitals()->clear_setup();
    member.mutable_vitals()->clear_committed_entries();
    member.mutable_vitals()->clear_conditions();
    member.mutable_vitals()->clear_links();
    member.mutable_vitals()->clear_settings();
    member.mutable_vitals()->clear_rejoin();
    member.mutable_vitals()->clear_key_history();
    if (!is_root) member.mutable_vitals()->clear_notes();
  }
  if (is_root) return;
  for (v1::Condition& condition : *overview->mutable_conditions()) {
    condition.clear_detail();
    for (const server::ConditionText& text : server::ConditionTexts()) {
      if (text.name == condition.name()) condition.set_remedy(std::string(text.remedy));
    }
  }
  server::DeferRemedies(overview);
}

void ServeOverview(const RequestTo<OverviewParts>& request, const v1::OverviewRequest& asked) {
  const OverviewParts* const parts = request.Admit(Effect::kLocalRead);
  if (parts == nullptr) return;
  parts->overview->Ask(asked, [parts, request](absl::Status status, v1::OverviewResponse overview) {
    TrimForClient(parts->member->auth().CheckAdmin(request.who()).ok(), &overview);
    request.FinishWithHeader(std::move(status), overview);
  });
}

}  // namespace

void RegisterOverview(const OverviewParts& parts, ServiceDispatcher* dispatcher) {
  dispatcher->Serve("/etcdd.v1.Overview/Get", parts, ServeOverview);
}

}  // namespace etcdd::rpc
