#include "server/os/uncaught.h"

#include <gtest/gtest.h>

#include <exception>
#include <memory_resource>
#include <string>
#include <thread>

namespace etcdd::base {
namespace {

// Runs `action` as a thread does, where no caller can catch what comes out of it.
template <typename Action>
void RunInThread(Action action) {
  os::LogUncaughtExceptions();
  std::thread(action).join();
}

TEST(UncaughtDeathTest, ALineNamesTheException) {
  EXPECT_DEATH(RunInThread([] { std::string().reserve(std::string::npos); }),
               "\"level\":\"panic\".*uncaught exception.*std::length_error.*basic_string");
  EXPECT_DEATH(RunInThread([] { (void)std::pmr::null_memory_resource()->allocate(1); }),
               "\"level\":\"panic\".*uncaught exception.*std::bad_alloc");
}

TEST(UncaughtDeathTest, AnEndWithoutAnExceptionIsToldToo) {
  EXPECT_DEATH(RunInThread([] { std::get_terminate()(); }),
               "uncaught exception.*std::terminate was called");
}

}  // namespace
}  // namespace etcdd::base
