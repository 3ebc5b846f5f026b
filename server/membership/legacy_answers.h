#pragma once

// The sentences with which etcdd 1.1 and older tell their peers why they answer with status 503.
// Later releases put that into PeerIdentity, and act only on its fields. They still send these
// sentences, which must never change, and translate the ones that they receive.
//
// All releases give these answers one form: "this member ACTIVITY[, IDS AND PROOFS][: REASON]".
//
// Values and pure functions.

#include <optional>
#include <string>
#include <string_view>

#include "server/membership/peer_identity.h"

namespace etcdd::membership {

// The first words of members with Activity::kSeeksCluster.
inline constexpr char kEmptySentence[] = "this member is empty, id ";
inline constexpr char kRemovedSentence[] = "this member waits to be added again, attempt ";
inline constexpr char kRepairsLogSentence[] = "this member repairs its log, attempt ";

inline constexpr char kWaitsForReleaseSentence[] =
    "this member waits to learn which release the others run";
// Only clients get this one, and `etcddutl doctor` of every release knows it.
inline constexpr char kWaitsForDiskSpaceSentence[] = "this member waits for free disk space";

// The answer without its ids and proofs, which are for peers alone.
std::string AnswerForClients(std::string_view text);
// Only the activity, with "it" for "this member". If members quoted each other's reasons, their
// answers would grow without end.
std::string AnswerToQuote(std::string_view text);
std::optional<std::string> ReasonInAnswer(std::string_view text);

// What an empty member says before the number of its attempt. `proof` has all its digits.
std::string EmptyMemberSentence(const EmptyMember& member, const std::string& proof);

// Adds what `text`, the body of an answer with status 503, says about its sender. Changes nothing
// if the sender has told its activity, or if the text is none of the known sentences.
void TranslateLegacyAnswer(std::string_view text, PeerIdentity* sender);

}  // namespace etcdd::membership
