#include "server/os/uncaught.h"

#include <cxxabi.h>
#include <unistd.h>

#include <cstdlib>
#include <exception>
#include <memory>
#include <string>
#include <string_view>
#include <typeinfo>

#include "server/base/log.h"

namespace etcdd::os {
namespace {

// Given back before the line is written: after std::bad_alloc there may be no other memory for it.
constexpr size_t kReserveBytes = 64 << 10;
std::unique_ptr<char[]> reserve;

std::string CurrentType() {
  const std::type_info* type = abi::__cxa_current_exception_type();
  if (type == nullptr) return "none";
  int status = 0;
  const std::unique_ptr<char, decltype(&std::free)> name(
      abi::__cxa_demangle(type->name(), nullptr, nullptr, &status), &std::free);
  return name == nullptr ? type->name() : name.get();
}

std::string CurrentText() {
  const std::exception_ptr current = std::current_exception();
  if (current == nullptr) return "std::terminate was called";
  try {
    std::rethrow_exception(current);
  } catch (const std::exception& error) {
    return error.what();
  } catch (...) {
    return "";
  }
}

[[noreturn]] void LogAndAbort() {
  reserve.reset();
  try {
    base::Log(base::LogLevel::kPanic, "", __FILE__, __LINE__, "uncaught exception",
              {{"type", CurrentType()}, {"error", CurrentText()}});
  } catch (...) {
    constexpr std::string_view kText =
        "{\"level\":\"panic\",\"msg\":\"uncaught exception\",\"error\":\"out of memory\"}\n";
    if (write(STDERR_FILENO, kText.data(), kText.size()) < 0) std::abort();
  }
  std::abort();
}

}  // namespace

void LogUncaughtExceptions() {
  reserve = std::make_unique<char[]>(kReserveBytes);
  std::set_terminate(LogAndAbort);
}

}  // namespace etcdd::os
