#pragma once

// Text form of the library's values, for logs. The formats are etcd's raft's, byte for byte; node
// ids are hexadecimal in configurations, decimal in conf states.

#include <string>
#include <string_view>

#include "raft/conf_change.h"
#include "raft/progress.h"
#include "raft/tracker.h"
#include "raft/types.h"

namespace etcdd::raft {

std::string_view Name(MessageType type);  // "MsgApp"
std::string_view Name(StateType state);   // "StateFollower"
std::string_view Name(ConfChangeType type);
std::string_view Name(ConfChangeTransition transition);

std::string Describe(const ConfState& state);   // "Voters:[1 2] VotersOutgoing:[] ..."
std::string Describe(const Configuration& configuration);  // "voters=(1 2)&&(1) learners=(3)"
std::string Describe(const Progress& progress);            // "StateProbe match=0 next=1"
std::string Describe(const ConfChangeV2& change);          // "transition:... changes:{...}"
// One line per member, "ID: <progress>".
std::string Describe(const ProgressMap& progress);
// A double-quoted string as Go's %q writes it.
std::string Quote(std::string_view bytes);

}  // namespace etcdd::raft
