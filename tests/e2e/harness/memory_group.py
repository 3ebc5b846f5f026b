"""A memory cgroup of its own for a server under test, of version 1 or 2, whichever the machine has.

It is made as near to this process's group as the kernel allows, so that limits from outside stay in
force.
"""

import os

_ROOT = "/sys/fs/cgroup"


class GroupError(Exception):
    """The machine does not let this process make such a group."""


def _own_group(controller):
    """Path of this process's group; `controller` is "memory", or "" for version 2."""
    with open("/proc/self/cgroup", encoding="ascii") as file:
        for line in file:
            _, controllers, path = line.rstrip("\n").split(":", 2)
            if controller in controllers.split(","):
                return path.lstrip("/")
    raise GroupError("this process is in no cgroup")


def _read(path):
    with open(path, encoding="ascii") as file:
        return file.read()


def _write(path, text):
    with open(path, "w", encoding="ascii") as file:
        file.write(text)


def _fields(path):
    """The numbers of a file with lines "NAME NUMBER"."""
    fields = {}
    for line in _read(path).splitlines():
        name, number = line.split(None, 1)
        fields[name] = int(number)
    return fields


def _parent_in_version2():
    """Only the root, or a group without processes, can limit the memory of its children."""
    group = _own_group("")
    while group and "memory" not in _read(os.path.join(_ROOT, group, "cgroup.subtree_control")):
        group = os.path.dirname(group)
    return os.path.join(_ROOT, group)


class MemoryGroup:
    """Processes that may use `limit` bytes together, page cache included; None: no limit."""

    def __init__(self, name, limit):
        self._version2 = os.path.exists(os.path.join(_ROOT, "cgroup.controllers"))
        try:
            if self._version2:
                parent = _parent_in_version2()
                _write(os.path.join(parent, "cgroup.subtree_control"), "+memory")
            else:
                parent = os.path.join(_ROOT, "memory", _own_group("memory"))
            self._path = os.path.join(parent, f"{name}.{os.getpid()}")
            os.mkdir(self._path)
        except OSError as error:
            raise GroupError(
                f"cannot make a memory cgroup below {_ROOT}: {error}. Run as root. In a container"
                " with cgroup version 2, move all processes out of its root group") from error
        if limit is not None:
            self.set_limit(limit)

    def set_limit(self, limit):
        """Changes the limit. OSError: more is in use, and cannot be taken back."""
        if self._version2:
            self._write("memory.max", str(limit))
            if os.path.exists(os.path.join(self._path, "memory.swap.max")):
                self._write("memory.swap.max", "0")
            return
        self._write("memory.limit_in_bytes", str(limit))
        # Memory and swap together: no swap. Absent where the kernel does not count swap.
        if os.path.exists(os.path.join(self._path, "memory.memsw.limit_in_bytes")):
            self._write("memory.memsw.limit_in_bytes", str(limit))

    def _write(self, name, text):
        _write(os.path.join(self._path, name), text)

    def prefix(self):
        """Words that run a command in the group. A preexec_fn can hang in gRPC's fork handler."""
        return ["sh", "-c", 'echo $$ > "$0" && exec "$@"', os.path.join(self._path, "cgroup.procs")]

    def anonymous_bytes(self):
        """Memory that cannot be given back."""
        stat = _fields(os.path.join(self._path, "memory.stat"))
        return stat["anon"] if self._version2 else stat["total_rss"]

    def kills(self):
        """How many processes the kernel has killed here because of the limit."""
        name = "memory.events" if self._version2 else "memory.oom_control"
        return _fields(os.path.join(self._path, name)).get("oom_kill", 0)

    def remove(self):
        """Requires: no process is left in it."""
        os.rmdir(self._path)
