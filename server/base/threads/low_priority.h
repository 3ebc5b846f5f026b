#pragma once

// How a thread with long work gives way to those that serve requests. On Linux each thread has a
// priority of its own. If the kernel refuses a change, the thread stays as it is.

namespace etcdd::base {

// Gives the calling thread `nice` more than the process has, and so a smaller share of a busy
// processor. Since Linux 6.12 a thread that wakes also takes the processor from it at once, and
// not at the end of its time slice.
void LowerThreadPriority(int nice);

}  // namespace etcdd::base
