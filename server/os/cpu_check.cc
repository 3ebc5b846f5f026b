// Ends the program with a message on a CPU without SSE 4.2, where it would die of SIGILL.

#if defined(__x86_64__)

#include <unistd.h>

namespace {

[[gnu::target("no-sse3")]] void CheckCpu() {
  __builtin_cpu_init();
  if (__builtin_cpu_supports("sse4.2")) return;
  static constexpr char kMessage[] =
      "This CPU lacks SSE 4.2, which etcdd needs. In a virtual machine, choose the CPU type host "
      "or x86-64-v2.\n";
  [[maybe_unused]] const ssize_t written = write(STDERR_FILENO, kMessage, sizeof kMessage - 1);
  _exit(1);
}

// Runs before all constructors, which may already use these instructions.
[[gnu::used, gnu::section(".preinit_array")]] void (*const kCheckCpu)() = CheckCpu;

}  // namespace

#endif
