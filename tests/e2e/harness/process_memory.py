"""The memory of a process, as /proc tells it."""

import re
import resource

MIB = 1 << 20


def status_bytes(pid, field):
    with open(f"/proc/{pid}/status", encoding="ascii") as status:
        return int(re.search(field + r":\s+(\d+) kB", status.read()).group(1)) * 1024


def anonymous_bytes(pid):
    """Memory of the process that the kernel cannot take away."""
    return status_bytes(pid, "RssAnon")


def may_lock():
    """Whether a child of this process may lock all of its memory."""
    ipc_lock = 1 << 14
    with open("/proc/self/status", encoding="ascii") as status:
        capabilities = int(re.search(r"CapEff:\s+(\w+)", status.read())[1], 16)
    return (capabilities & ipc_lock != 0
            or resource.getrlimit(resource.RLIMIT_MEMLOCK)[1] == resource.RLIM_INFINITY)
