#pragma once

namespace etcdd::os {

// An exception that no code catches still ends the process, but a log line names it first. Called
// once, as the first thing in main().
void LogUncaughtExceptions();

}  // namespace etcdd::os
