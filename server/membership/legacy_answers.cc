#include "server/membership/legacy_answers.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/membership/member.h"
#include "server/membership/peer_client.h"

namespace etcdd::membership {
namespace {

constexpr char kProofWords[] = ", proof ";

constexpr std::array<std::pair<std::string_view, Activity>, 8> kActivityBySentence = {
    {{kEmptySentence, Activity::kSeeksCluster},
     {kRemovedSentence, Activity::kSeeksCluster},
     {kRepairsLogSentence, Activity::kSeeksCluster},
     {"this member founds its cluster", Activity::kFounds},
     {"this member restores the backup", Activity::kRestores},
     {"this member repairs its storage", Activity::kRepairs},
     {kWaitsForReleaseSentence, Activity::kWaitsForRelease},
     {server::kWaitsWithData, Activity::kWaitsWithData}}};

// etcdd 1.0 always consents, and sends the last form.
const char* ConsentWords(Consent consent) {
  if (consent == Consent::kNothing) return ", no consent, attempt ";
  if (consent == Consent::kWithoutIt) return ", a standby, attempt ";
  return consent == Consent::kRestore ? ", only a restore, attempt " : ", attempt ";
}

// Removes `words` and the value that follows them up to the next comma. Returns that value, or
// nothing if `text` begins otherwise.
std::string_view TakeValueAfter(std::string_view words, std::string_view* text) {
  if (!text->starts_with(words)) return "";
  text->remove_prefix(words.size());
  const std::string_view value = text->substr(0, text->find(','));
  text->remove_prefix(value.size());
  return value;
}

EmptyMember ParseEmptyMemberSentence(std::string_view text) {
  EmptyMember member;
  member.directory_id = MemberIdFromText(TakeValueAfter(kEmptySentence, &text));
  member.proof = ShortProof(TakeValueAfter(kProofWords, &text));
  for (const Consent consent : {Consent::kRestore, Consent::kRestoreOrFound, Consent::kWithoutIt}) {
    if (text.starts_with(ConsentWords(consent))) member.consent = consent;
  }
  return member.directory_id == 0 ? EmptyMember() : member;
}

std::string_view ActivityIn(std::string_view text) {
  return text.substr(0, std::min(text.find(", "), text.find(": ")));
}

}  // namespace

std::optional<std::string> ReasonInAnswer(std::string_view text) {
  const size_t colon = text.find(": ");
  if (colon == std::string_view::npos) return std::nullopt;
  return std::string(text.substr(colon + 2));
}

std::string AnswerForClients(std::string_view text) {
  const std::optional<std::string> reason = ReasonInAnswer(text);
  return std::string(ActivityIn(text)) + (reason.has_value() ? ": " + *reason : "");
}

std::string AnswerToQuote(std::string_view text) {
  constexpr std::string_view kSubject = "this member";
  std::string activity(ActivityIn(text));
  if (activity.starts_with(kSubject)) activity.replace(0, kSubject.size(), "it");
  return activity;
}

std::string EmptyMemberSentence(const EmptyMember& member, const std::string& proof) {
  return absl::StrCat(kEmptySentence, base::LogId(member.directory_id), kProofWords, proof,
                      ConsentWords(member.consent));
}

void TranslateLegacyAnswer(std::string_view text, PeerIdentity* sender) {
  if (sender->activity != Activity::kUntold) return;
  const auto known = std::ranges::find_if(
      kActivityBySentence, [text](const auto& row) { return text.starts_with(row.first); });
  if (known == kActivityBySentence.end()) return;
  sender->activity = known->second;
  sender->empty = ParseEmptyMemberSentence(text);
}

}  // namespace etcdd::membership
