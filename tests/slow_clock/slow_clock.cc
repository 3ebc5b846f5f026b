#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdlib>
#include <ctime>

namespace {

time_t SlowSeconds() {
  constexpr time_t kSlowSeconds = 90;
  if (const char* const path = std::getenv("SLOW_CLOCK_FILE")) {
    char text[32] = {};
    const int file = open(path, O_RDONLY | O_CLOEXEC);
    if (read(file, text, sizeof text - 1) <= 0) std::abort();
    close(file);
    return std::strtol(text, nullptr, 10);
  }
  const char* const given = std::getenv("SLOW_CLOCK_SECONDS");
  return given == nullptr ? kSlowSeconds : std::strtol(given, nullptr, 10);
}

}  // namespace

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): glibc's are reserved
extern "C" int clock_gettime(clockid_t clock, timespec* time) noexcept {
  const auto result = static_cast<int>(syscall(SYS_clock_gettime, clock, time));
  if (result == 0 && clock == CLOCK_REALTIME) time->tv_sec -= SlowSeconds();
  return result;
}
