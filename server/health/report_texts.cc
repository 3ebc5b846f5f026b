#include "server/health/report_texts.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "proto/overview.pb.h"
#include "server/health/condition_texts.h"

namespace etcdd::server {

RemedyKind KindOfRemedy(const v1::Condition& condition) {
  if (absl::StrContains(condition.remedy(), kDeferralWords)) return RemedyKind::kDeferred;
  const auto texts = ConditionTexts();
  const auto* const text = std::ranges::find(texts, condition.name(), &ConditionText::name);
  const bool is_general = text != texts.end() && condition.remedy().starts_with(text->remedy) &&
                          !absl::StrContains(condition.remedy(), '`');
  return is_general ? RemedyKind::kGeneral : RemedyKind::kSpecific;
}

bool KeysTakeMostMemory(const v1::Condition& condition) {
  // The words are those of server/member/admission/index_guard.cc.
  return absl::StrContains(condition.detail(), "keys and their history take the most");
}

bool NotesRefusedClients(const v1::OverviewResponse& overview) {
  for (const v1::MemberOverview& member : overview.members()) {
    for (const std::string& note : member.vitals().notes()) {
      if (note.starts_with(kRefusedClientsWords)) return true;
    }
  }
  return false;
}

}  // namespace etcdd::server
