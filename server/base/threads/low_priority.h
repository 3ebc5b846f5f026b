#pragma once

// Lowers the scheduling priority of background threads, so that threads which serve requests run
// first. On Linux each thread has its own priority. If the kernel rejects a change, the thread
// keeps its settings.

namespace etcdd::base {

// Sets the calling thread's nice value to that of the process plus `nice`, which gives it a smaller
// share of a busy CPU.
void LowerThreadPriority(int nice);

}  // namespace etcdd::base
