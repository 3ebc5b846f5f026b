#pragma once

// How many processors this process may use. A container sees all those of its host, and what is
// made for each of them costs memory that the container does not have.
//
// Thread-safe.

namespace etcdd::server {

// The number of CPUs in the affinity mask, capped by the cgroup CPU quota; at least 1. Cached.
int UsableProcessors();

// From here on the allocator's arenas, and libraries that ask for the number of processors, go by
// UsableProcessors. Call it before threads start.
void FollowUsableProcessors();

}  // namespace etcdd::server
