#pragma once

// The flags and sizes of simulated members, drawn from the seed. None of them may decide what an
// entry of the log does, so members with different ones must still agree.

#include "server/base/random.h"
#include "tests/sim/sim_member.h"

namespace etcdd::sim {

// What the members of a cluster begin with alike.
MemberSettings DrawCommonSettings(base::Random& random);
// Memory and threads of one member: what no flag sets.
void DrawSizes(base::Random& random, MemberSettings* settings);
// Flags that an operator may give to one member alone, or change at a restart.
void DrawFlags(base::Random& random, server::Config* flags);

}  // namespace etcdd::sim
