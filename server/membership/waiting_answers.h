#pragma once

// The sentences with which a member that runs no raft answers with status 503. They have one form:
// "this member ACTIVITY[, IDS][: REASON]". Peers take the activity from PeerIdentity.
//
// Values and pure functions.

#include <optional>
#include <string>
#include <string_view>

namespace etcdd::membership {

// The first words of members with Activity::kSeeksCluster. Peers of every release sign the first
// and check the last, so those two must not change.
inline constexpr char kEmptySentence[] = "this member is empty, id ";
inline constexpr char kRemovedSentence[] = "this member waits to be added again, attempt ";
inline constexpr char kRepairsLogSentence[] = "this member repairs its log, attempt ";

inline constexpr char kWaitsForReleaseSentence[] =
    "this member waits to learn which release the others run";
// Only clients get this one, and `etcddutl doctor` of every release knows it.
inline constexpr char kWaitsForDiskSpaceSentence[] = "this member waits for free disk space";

// The answer without its ids, which are for peers alone.
std::string AnswerForClients(std::string_view text);
// Only the activity, with "it" for "this member". If members quoted each other's reasons, their
// answers would grow without end.
std::string AnswerToQuote(std::string_view text);
std::optional<std::string> ReasonInAnswer(std::string_view text);

}  // namespace etcdd::membership
