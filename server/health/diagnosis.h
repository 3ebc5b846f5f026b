#pragma once

// Combines the status reports (vitals) of all members into one list of the cluster's conditions. A
// condition is a problem with a severity, a cause and a remedy. The console, the metrics and
// `etcddutl doctor` show the list.
//
// Pure functions.

#include <cstdint>
#include <string>
#include <string_view>

#include "proto/overview.pb.h"
#include "server/base/condition.h"

namespace etcdd::server {

using ConditionList = google::protobuf::RepeatedPtrField<v1::Condition>;

// The setting in which members with `auto` must agree to add each other.
inline constexpr char kJoinKeySetting[] =
    "the fingerprint of --initial-cluster-token and --join-secret-file";
// The setting in which all members must agree for a restore, which derives their ids from it.
inline constexpr char kTokenSetting[] = "the fingerprint of --initial-cluster-token";
// The reason given for an unknown answer while the files that the settings name are not read.
inline constexpr char kSettingsNotRead[] = "it has not finished reading the files of its settings";
// The same while a member has only used connections that were open already.
inline constexpr char kPeersNotDialled[] = "it has tried no new connection to its peers";

// Both add a condition to `list`. If the list has one of that kind for that member already, they
// only append the detail to it.
void AddCondition(base::ConditionKind kind, uint64_t member_id, std::string_view detail,
                  ConditionList* list);
void MergeCondition(const v1::Condition& added, ConditionList* list);

v1::Rejoin RejoinAnswer(v1::Rejoin::Answer answer, std::string_view reason);

// Makes any text fit for a protobuf string: truncates it if long, and escapes it if not UTF-8.
std::string AsDetail(std::string_view text);

// Fills in the conditions, `failures_tolerated`, each member's `rejoin` and the summary from the
// members and the alarms. A member that has not applied the entry `due_index` is behind.
void Diagnose(uint64_t due_index, v1::OverviewResponse* overview);

bool IsKind(const v1::Condition& condition, base::ConditionKind kind);
bool HasCondition(const v1::OverviewResponse& overview, base::ConditionKind kind);
// Whether a condition makes requests fail on some member.
bool RequestsFail(const v1::OverviewResponse& overview);

// The member's name, or else its id.
std::string NameIn(const v1::OverviewResponse& overview, uint64_t member_id);

}  // namespace etcdd::server
