"""Turns the journal of one run into counts for each client and kind. The README defines them."""

import collections
import itertools
import re

SLOW_SECONDS = 1
LATE_SECONDS = 5
SILENT_SECONDS = 5


def _texts(records):
    return collections.Counter(re.sub(r"(\d+\.){3}\d+:\d+", "ADDRESS", record["error"])[:300]
                               for record in records)


def is_slow(call):
    return "error" in call or call["at"] - call["began"] > SLOW_SECONDS


def _calls(calls, began, stopped):
    failed = [call for call in calls if "error" in call]
    successes = [min(call["at"], stopped) for call in calls if "error" not in call]
    times = sorted([began, *successes, stopped])
    return {"calls": len(calls), "failed": len(failed),
            "slow": sum(map(is_slow, calls)),
            "late": sum(call["began"] >= began + LATE_SECONDS for call in failed),
            "gap": round(max(b - a for a, b in itertools.pairwise(times)), 1),
            "failed_at": sorted(round(call["began"] - began, 1) for call in failed),
            "errors": _texts(failed)}


def effects(calls, stored):
    """Requires: `stored` was read after these calls had ended."""
    writes = [call for call in calls if "key" in call]
    return {"twice": sum(stored.effects(write) > 1 for write in writes),
            "vanished": sum("error" not in write and not stored.effects(write) for write in writes)}


def _watch(journal, watch, watched, over):
    ends = journal.of_stream(watch, "end")
    arrivals = {event["revision"]: event["at"] for event in journal.of_stream(watch, "event")}
    closed = ends[0]["at"] if ends else over
    wanted = watched.events(watch)
    answered = {call.get("revision"): call["at"] for call in journal.find("call")}
    delay = max([0, *(arrivals.get(revision, closed) - answered[revision]
                      for revision in wanted if revision in answered)])
    got = [revision for revision in journal.revisions(watch) if revision <= watched.revision]
    return {"ended": len(ends), "silent": int(delay > SILENT_SECONDS), "delay": round(delay, 1),
            "missed": int(got != (wanted[:len(got)] if ends else wanted))}


def count(journal, began, stopped, over, *, watched, stored, leases):
    """The times are those of the accident, the last call and the end of the run. The watches have
    had time to reach `watched`. `stored` and `leases` are what the cluster has at the end."""
    counts = {}
    for name in sorted({call["name"] for call in journal.find("call")}):
        calls = journal.find("call", name)
        counts[name] = {**_calls([call for call in calls if call["at"] >= began], began, stopped),
                        **effects(calls, stored)}

    def add(opened, **figures):
        name = opened["name"]
        total = counts.setdefault(name, {"errors": _texts(journal.find("end", name))})
        for figure, value in figures.items():
            total[figure] = (max if figure == "delay" else sum)([total.get(figure, 0), value])

    for watch in journal.find("watch"):
        add(watch, **_watch(journal, watch, watched, over))
    for session in journal.find("session"):
        add(session, lost=bool(journal.of_stream(session, "end")) or session["lease"] not in leases)
    for waiter in journal.find("waiter"):
        add(waiter, unlocked=not journal.of_stream(waiter, "locked"))
    for manager in journal.find("manager"):
        add(manager, exited=len(journal.of_stream(manager, "end")))
    return counts
