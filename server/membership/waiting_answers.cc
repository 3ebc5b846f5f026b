#include "server/membership/waiting_answers.h"

#include <algorithm>
#include <cstddef>

namespace etcdd::membership {
namespace {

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

}  // namespace etcdd::membership
