"""Holds the threads of a child process at the entry of their system calls, with ptrace."""

import collections
import ctypes
import os
import re
import signal
import struct
import threading
from pathlib import Path

import seccomp

_SYSCALL, _SEIZE, _INTERRUPT, _GET_SYSCALL_INFO = 24, 0x4206, 0x4207, 0x420E
_TRACESYSGOOD, _ENTRY, _WALL = 1, 1, 0x40000000
_SYSCALL_STOP = signal.SIGTRAP | 0x80
_INFO = struct.Struct("B15xQQ2Q")  # of ptrace_syscall_info: op, stack pointer, number, arguments
_PATH_ARGUMENT = {"openat": 1, "newfstatat": 1, "unlinkat": 1, "renameat": 1, "mkdirat": 1,
                  "statfs": 0}
_ptrace = ctypes.CDLL(None, use_errno=True).ptrace
_ptrace.argtypes = [ctypes.c_long] * 4

# `file` has N for each number. `stack` is the stack pointer's offset in its page. It tells
# callers apart, and is the same in all threads of a pool.
Call = collections.namedtuple("Call", "thread name file stack")


class Tracer:
    """Runs hold(call) before each system call of the threads whose names is_traced accepts. The
    system call begins when `hold` returns. Each traced thread has a thread of its own here.
    Once `hold` has raised an error, no further call is held."""

    def __init__(self, pid, is_traced, hold):
        self._proc = Path(f"/proc/{pid}")
        self._is_traced = is_traced
        self._hold = hold
        self._threads = {}
        self.errors = []

    def attach(self):
        """Returns once the present threads are traced. Call it again for new threads."""
        for task in (self._proc / "task").iterdir():
            try:
                name = (task / "comm").read_text().strip()
            except OSError:
                continue  # it has ended
            if task not in self._threads and self._is_traced(name):
                attached = threading.Event()
                self._threads[task] = threading.Thread(
                    target=self._trace, args=(int(task.name), name, attached), daemon=True)
                self._threads[task].start()
                attached.wait()

    def join(self):
        """Requires: the process has been killed."""
        for thread in self._threads.values():
            thread.join()

    def _trace(self, tid, thread, attached):
        is_seized = _ptrace(_SEIZE, tid, 0, _TRACESYSGOOD) == 0
        _ptrace(_INTERRUPT, tid, 0, 0)
        attached.set()
        try:
            while is_seized and os.WIFSTOPPED(status := os.waitpid(tid, _WALL)[1]):
                stop = os.WSTOPSIG(status)
                if stop == _SYSCALL_STOP and (call := self._entered_call(tid, thread)):
                    self._hold(call)
                is_signal = stop != _SYSCALL_STOP and status >> 16 == 0
                _ptrace(_SYSCALL, tid, 0, stop if is_signal else 0)
        except Exception as error:  # the kernel lets the thread go on
            self.errors.append(error)

    def _entered_call(self, tid, thread):
        info = ctypes.create_string_buffer(_INFO.size)
        _ptrace(_GET_SYSCALL_INFO, tid, _INFO.size, ctypes.addressof(info))
        op, stack, number, *arguments = _INFO.unpack(info)
        if op != _ENTRY or self.errors:
            return None
        name = seccomp.resolve_syscall(seccomp.Arch.NATIVE, number).decode()
        file = re.sub(r"\b[0-9a-f]*\d[0-9a-f]*\b", "N", self._file(name, arguments))
        return Call(thread, name, file, stack % 4096)

    def _file(self, name, arguments):
        try:
            if name in _PATH_ARGUMENT:
                with open(self._proc / "mem", "rb", buffering=0) as memory:
                    text = os.pread(memory.fileno(), 512, arguments[_PATH_ARGUMENT[name]])
                if path := text.partition(b"\0")[0]:
                    return os.fsdecode(path)
            return os.readlink(f"{self._proc}/fd/{arguments[0]}")
        except OSError:
            return ""  # the call is not about a file
