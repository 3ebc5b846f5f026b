#!/usr/bin/python3
"""Probes that run beside a benchmark, to tell the stalls of a server from those of the machine.

  disk:    overwrites 4 KiB and calls fdatasync, five times a second
  timer:   one for each processor; wakes ten times a second, and notes how late
  threads: reads from /proc what the members' threads do, ten times a second
  others:  reads from /proc the CPU time of every process and kernel thread, twice a second

Each is a process of its own, so that none waits for another. It keeps its notes in memory, and
prints them as JSON when its standard input ends. Times are those of time.monotonic().
"""

import collections
import contextlib
import json
import os
import select
import subprocess
import sys
import tempfile
import time
from typing import Iterator, NamedTuple

_STACK_FRAMES = 10
# A thread that sleeps through a stall is left out of its report, unless it has one of these names.
_WRITE_PATH = ("main", "etcdd-wal")


class Sample(NamedTuple):
    """A thread at one moment. The counts are from its start."""
    at: float
    cpu_ms: float
    queued_ms: float  # it could run, but had no processor
    minor_faults: int
    major_faults: int
    state: str  # the letter of ps(1), and where in the kernel the thread waits


def _ticks(interval: float, lines: list) -> Iterator[float]:
    """Yields the planned time of each wake-up. Adds the words of the input's lines to `lines`."""
    planned = time.monotonic()
    while True:
        if select.select([0], [], [], max(0, planned - time.monotonic()))[0]:
            if not (text := os.read(0, 4096)):
                return
            lines += map(str.split, text.decode().splitlines())
        else:
            yield planned
            planned = time.monotonic() + interval


def _probe_disk(folder: str) -> list:
    waits = []
    with tempfile.TemporaryFile(dir=folder) as file:
        for _ in _ticks(0.2, []):
            began = time.monotonic()
            os.pwrite(file.fileno(), os.urandom(4096), 0)
            os.fdatasync(file.fileno())
            waits.append((began, time.monotonic()))
    return waits


def _probe_timer(processor: str) -> list:
    os.sched_setaffinity(0, {int(processor)})
    return [(planned, time.monotonic()) for planned in _ticks(0.1, [])]


class _Thread:
    """Its files stay open: to open one costs more than to read it."""

    def __init__(self, member: str, pid: str, tid: str) -> None:
        self._folder = f"/proc/{pid}/task/{tid}/"
        self._files = {}
        self._is_main = pid == tid
        self._asleep_with = None
        self.notes = {"member": member, "thread": "", "id": int(tid), "samples": []}

    def _read(self, name: str) -> str:
        if name not in self._files:
            self._files[name] = os.open(self._folder + name, os.O_RDONLY)
        return os.pread(self._files[name], 4096, 0).decode()

    def _place(self, state: str) -> str:
        if state == "D":
            with contextlib.suppress(PermissionError, FileNotFoundError):  # only root has stacks
                frames = self._read("stack").splitlines()[:_STACK_FRAMES]
                calls = " < ".join(frame.split()[1].partition("+")[0] for frame in frames)
                return calls.partition(" < do_syscall")[0]
        return "" if state == "R" else self._read("wchan")

    def sample(self, now: float) -> bool:
        """False: the thread has ended. One that has not run since it slept gets no new sample."""
        try:
            times = self._read("schedstat")
            if times == self._asleep_with:
                return True
            name, _, rest = self._read("stat").partition("(")[2].rpartition(")")
            stat = rest.split()
            state = sys.intern(f"{stat[0]} {self._place(stat[0])}".strip())
        except (ProcessLookupError, FileNotFoundError):
            for file in self._files.values():
                os.close(file)
            self.notes["ended"] = now
            return False
        self._asleep_with = times if stat[0] == "S" and not self._is_main else None
        cpu_ns, queued_ns, _ = map(int, times.split())
        self.notes["thread"] = "main" if self._is_main else name
        self.notes["samples"].append(
            Sample(now, cpu_ns / 1e6, queued_ns / 1e6, int(stat[7]), int(stat[9]), state))
        return True


def _probe_threads() -> dict:
    """Each line of the input has the name and the process id of a member."""
    members, living, notes, ticks = [], {}, [], []
    for _ in _ticks(0.1, members):
        for member, pid in members if len(ticks) % 5 == 0 or not living else ():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                for tid in os.listdir(f"/proc/{pid}/task") - living.keys():
                    living[tid] = _Thread(member, pid, tid)
                    notes.append(living[tid].notes)
        ticks.append(time.monotonic())
        living = {tid: thread for tid, thread in living.items() if thread.sample(ticks[-1])}
    return {"ticks": ticks, "threads": [thread for thread in notes if thread["samples"]]}


def _probe_others() -> list:
    """[time, {process id: [name, CPU ticks since the last look]}]"""
    looks, totals = [], {}
    for _ in _ticks(0.5, []):
        used = {}
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(OSError), open(f"/proc/{pid}/stat", "rb") as file:
                name, _, rest = file.read().partition(b"(")[2].rpartition(b")")
                total = sum(map(int, rest.split()[11:13]))
                if (ticks := total - totals.get(pid, 0 if looks else total)) > 0:
                    # The kernel's workers have their task in their name, behind a slash.
                    used[pid] = [name.partition(b"/")[0].decode(errors="replace"), ticks]
                totals[pid] = total
        looks.append([time.monotonic(), used])
    return looks


def _main(kind: str, *words: str) -> None:
    # With this priority, a late timer is the machine's fault and not that of busy members.
    # To read all processes takes milliseconds, for which no member shall wait.
    if kind != "others":
        with contextlib.suppress(PermissionError):
            os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    real_time = os.sched_getscheduler(0) == os.SCHED_FIFO
    print(flush=True)
    cpu_s = time.process_time()
    notes = {"disk": _probe_disk, "timer": _probe_timer, "threads": _probe_threads,
             "others": _probe_others}[kind](*words)
    cpu_s = time.process_time() - cpu_s
    os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
    print(json.dumps({"notes": notes, "cpu_s": cpu_s, "real_time": real_time}))


def _longest_ms(waits: list, begin: float, end: float) -> float:
    """Of the waits that overlap this time."""
    return round(1000 * max((b - a for a, b in waits if a <= end and b >= begin), default=0), 1)


def _growth(samples: list, begin: float, end: float) -> Sample:
    """Of the counts, from the last sample before `begin` to the last one before `end`. The first
    sample stands in where there is none."""
    def last(before: float) -> Sample:
        return next((s for s in reversed(samples) if s.at <= before), samples[0])

    return Sample(*(b - a for a, b in zip(last(begin)[:-1], last(end))), "")


class Findings:
    """What the probes saw. Its methods take and give seconds since `began`."""

    def __init__(self, began: float, threads: dict, others: dict, disk: dict,
                 *timers: dict) -> None:
        def waits(probe: dict) -> list:
            return [(a - began, b - began) for a, b in probe["notes"]]

        self._looks = [(at - began, used) for at, used in others["notes"]]
        self._syncs = waits(disk)
        self._wakeups = list(map(waits, timers))
        self._ticks = [at - began for at in threads["notes"]["ticks"]]
        self._threads = [
            {**thread, "ended": thread.get("ended", float("inf")) - began,
             "samples": [Sample(at - began, *rest) for at, *rest in thread["samples"]]}
            for thread in threads["notes"]["threads"]]
        self.cpu_s = sum(probe["cpu_s"] for probe in (threads, others, disk, *timers))
        self.real_time = all(timer["real_time"] for timer in timers)

    def machine(self, begin: float, end: float) -> dict:
        return {"probe_sync_max_ms": _longest_ms(self._syncs, begin, end),
                "probe_late_max_ms": [_longest_ms(waits, begin, end) for waits in self._wakeups]}

    def others_cpu_ms(self, begin: float, end: float) -> dict:
        """Of the five busiest programs that are no members, from the look before `begin` to the
        one after `end`."""
        members = {str(thread["id"]) for thread in self._threads}
        sums = collections.Counter()
        for (before, _), (at, used) in zip(self._looks, self._looks[1:]):
            for pid in used.keys() - members if before < end and at > begin else ():
                name, ticks = used[pid]
                sums[name] += ticks * 1000 // os.sysconf("SC_CLK_TCK")
        return dict(sums.most_common(5))

    def cpu_s_by_thread(self, end: float) -> dict:
        """Of all members. Up to half a second of a new thread is missed."""
        sums = collections.Counter()
        for thread in self._threads:
            sums[thread["thread"]] += _growth(thread["samples"], 0, end).cpu_ms / 1000
        return {name: round(cpu_s, 2) for name, cpu_s in sums.most_common()}

    def _states(self, thread: dict, begin: float, end: float) -> list:
        """[second, state] of each tick. A sample holds until the next one."""
        states = {sample.at: sample.state for sample in thread["samples"]}
        found, state = [], None
        for at in self._ticks:
            state = states.get(at, state)
            if state and begin <= at <= end and at < thread["ended"]:
                found.append([round(at, 2), state])
        return found

    def threads(self, begin: float, end: float) -> list:
        """What the threads of the write path did in this time, and those that did not sleep."""
        found = []
        for thread in self._threads:
            states = self._states(thread, begin, end)
            # The kernel counts a wait for a processor when it ends, so take one more sample.
            growth = _growth(thread["samples"], begin, end + 0.1)
            worked = growth.cpu_ms + growth.queued_ms > 100 * (end - begin)
            if states and (thread["thread"] in _WRITE_PATH or worked or
                           any(state[0] != "S" for _, state in states)):
                found.append({"member": thread["member"], "thread": thread["thread"],
                              "cpu_ms": round(growth.cpu_ms), "queued_ms": round(growth.queued_ms),
                              "minor_faults": growth.minor_faults,
                              "major_faults": growth.major_faults, "states": states})
        return sorted(found, key=lambda thread: thread["member"])


class Probes:
    """They run inside a `with`. `folder` is on the members' file system."""

    def __init__(self, folder: str) -> None:
        self._commands = [["threads"], ["others"], ["disk", folder],
                          *(["timer", str(cpu)] for cpu in sorted(os.sched_getaffinity(0)))]

    def __enter__(self) -> "Probes":
        with contextlib.ExitStack() as stack:
            self._processes = [
                stack.enter_context(subprocess.Popen([sys.executable, __file__, *words], text=True,
                                                     stdin=subprocess.PIPE, stdout=subprocess.PIPE))
                for words in self._commands]
            for process in self._processes:
                stack.callback(process.kill)
                process.stdout.readline()  # it has started
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def follow(self, member: str, pid: int) -> None:
        """Begins to sample a member's threads, within half a second."""
        print(member, pid, file=self._processes[0].stdin, flush=True)

    def finish(self, began: float) -> Findings:
        outputs = [process.communicate()[0] for process in self._processes]
        if any(process.returncode for process in self._processes):
            raise ChildProcessError("a probe has failed")
        return Findings(began, *map(json.loads, outputs))


if __name__ == "__main__":
    _main(*sys.argv[1:])
