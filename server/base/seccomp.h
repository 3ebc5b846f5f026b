#pragma once

// A seccomp filter may kill a process for a system call that it could do without; systemd's
// SystemCallFilter does so by default. A process cannot read its filter, so a child process tries
// the optional calls. Without a filter no child is started.
//
//   if (MayCall(SYS_readahead)) readahead(fd, offset, size);
//
// Thread-safe. The first use runs the probe and blocks. Make it early, while fork is cheap.

#include <sys/syscall.h>

#include <cstdint>
#include <string>
#include <vector>

namespace etcdd::base {

// False if the call would kill the process. A permitted call can
// still fail. Requires: seccomp.cc lists `number`.
bool MayCall(int64_t number);

// The names of the calls for which MayCall is false.
std::vector<std::string> ForbiddenCalls();

}  // namespace etcdd::base
