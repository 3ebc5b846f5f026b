#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <ctime>

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): glibc's are reserved
extern "C" int clock_gettime(clockid_t clock, timespec* time) noexcept {
  constexpr time_t kSlowSeconds = 90;
  const char* const given = std::getenv("SLOW_CLOCK_SECONDS");
  const time_t seconds = given == nullptr ? kSlowSeconds : std::strtol(given, nullptr, 10);
  const auto result = static_cast<int>(syscall(SYS_clock_gettime, clock, time));
  if (result != 0 || clock != CLOCK_REALTIME) return result;
  const char* const file = std::getenv("SLOW_CLOCK_WHILE_FILE");
  const int error = errno;
  if (file == nullptr || access(file, F_OK) == 0) time->tv_sec -= seconds;
  errno = error;
  return result;
}
