#pragma once

// Completes the general remedies of condition_texts.h with this cluster's figures, revisions and
// addresses. Only root may see the results.
//
// Pure functions.

#include <cstdint>
#include <string>

#include "absl/types/span.h"
#include "proto/overview.pb.h"
#include "server/health/advice.h"

namespace etcdd::server {

// Call it once, when the overview has all its conditions.
void CompleteRemedies(v1::OverviewResponse* overview);

// What a member with these settings tells of itself, for AddSteps.
v1::MemberSetup SetupToTell(const Config& config);

// Adds the commands that fit the setups which the members have told. Without a setup, a remedy only
// names its page. `other_clusters` are the reports that have led to two_clusters. Remedies that
// have commands already, or were replaced, stay as they are.
void AddSteps(absl::Span<const v1::OverviewResponse> other_clusters,
              v1::OverviewResponse* overview);

// Returns sentences, each after a space, that tell how to let the other members through this
// member's firewall. Empty if the overview lacks a peer URL with a plain host and port.
std::string FirewallRemedy(const v1::OverviewResponse& overview, uint64_t member_id);

}  // namespace etcdd::server
