#pragma once

// Completes the general remedies of condition_texts.h with this cluster's figures, revisions and
// addresses. Only root may see the results.
//
// Pure functions.

#include <cstdint>
#include <string>

#include "proto/overview.pb.h"
#include "server/health/advice.h"

namespace etcdd::server {

// Call it once, when the overview has all its conditions.
void CompleteRemedies(v1::OverviewResponse* overview);

// Adds the steps for members that are set up like the one that reports. Remedies that have commands
// already stay as they are.
void AddSteps(const Setup& reporter, google::protobuf::RepeatedPtrField<v1::Condition>* conditions);

// Returns sentences, each after a space, that tell how to let the other members through this
// member's firewall. Empty if the overview lacks a peer URL with a plain host and port.
std::string FirewallRemedy(const v1::OverviewResponse& overview, uint64_t member_id);

}  // namespace etcdd::server
