"""Prints the saved runs as Markdown, and compares each server with etcd."""

import collections
import statistics

from rows import ROWS

REFERENCE = "etcd"
_CLIENTS = ("go-all", "go-one", "python", "gateway", "patroni")
# Smaller differences come from the phase of the schedule and from the random election timeout.
_RESOLUTION = {"failed": 1, "late": 1, "gap": 1.0, "delay": 1.0,
               "ended": 0, "silent": 0, "missed": 0, "lost": 0, "unlocked": 0}
_LEGEND = """
A cell has the medians of: failed calls / those begun 5 s or more after the accident / longest gap.
Then come watches that ended, were silent or missed events, lost leases, and waiters that stayed
unlocked. WORSE: worse than every run of etcd. GOAL: a late call of go-all failed in some run.
"""


def _valid(runs):
    return [run["counts"] for run in runs if "counts" in run]


def _cell(runs, client):
    def median(figure, combine=sum):
        return statistics.median(
            combine(counts.get(figure, 0) for name, counts in run.items()
                    if name.startswith(client)) for run in runs)

    streams = [f"{median(figure):g} {figure}" for figure, resolution in _RESOLUTION.items()
               if resolution == 0 and median(figure)]
    calls = f"{median('failed'):g}/{median('late'):g}/{median('gap', max):.1f}s"
    return ", ".join([calls, *streams])


def _commonest_error(runs, name):
    errors = sum((collections.Counter(run[name]["errors"]) for run in runs), collections.Counter())
    return "".join(f" {text[:120]!r}" for text, _ in errors.most_common(1))


def _worse(runs, reference, client):
    for name in (name for name in runs[0] if name.startswith(client)):
        found = []
        for figure in (figure for figure in _RESOLUTION if figure in runs[0][name]):
            ours, theirs = ([run[name][figure] for run in each] for each in (runs, reference))
            limit = max(theirs)
            if figure == "ended" and name.endswith("leader-watch"):
                # Its caller has asked for an end instead of silence.
                limit = max(run[name]["ended"] + run[name]["silent"] for run in reference)
            if figure == "delay" and all(run[name]["missed"] for run in reference):
                continue  # the delay of an event that never comes is only the length of the run
            if round(statistics.median(ours) - limit, 2) > _RESOLUTION[figure]:
                found.append(f"{figure} {ours} against {theirs}")
        if found:
            yield f"{name}: {', '.join(found)}{_commonest_error(runs, name)}"


def _missed_goal(runs):
    for name in runs[0]:
        late = [run[name].get("late", 0) for run in runs]
        if name.startswith("go-all") and any(late):
            yield f"{name.split()[1]} {late}"


def show(results, rows):
    """`results` has the runs by server and row. Returns whether all ran, and no cell is worse."""
    worse, goal, failures = [], [], []
    print("| accident | server | runs | " + " | ".join(_CLIENTS) + " |")
    print("|---" * (3 + len(_CLIENTS)) + "|")
    for row in rows:
        reference = _valid(results.get(REFERENCE, {}).get(row, []))
        for server, saved in results.items():
            label = f"{row}, {server}"
            tried = saved.get(row) or [{"setup_failure": "not run"}]
            failures += [f"{label}: {run['setup_failure']}" for run in tried if "counts" not in run]
            runs = _valid(tried)
            empty = "SET-UP FAILED" if saved.get(row) else "not run"
            cells = {client: _cell(runs, client) if runs else empty for client in _CLIENTS}
            if runs and server != REFERENCE:
                for client in _CLIENTS if reference else ():
                    if found := list(_worse(runs, reference, client)):
                        cells[client] += " **WORSE**"
                        worse += [f"{label}, {text}" for text in found]
                if ROWS[row].breaks_one_member and (found := list(_missed_goal(runs))):
                    cells["go-all"] += " **GOAL**"
                    goal.append(f"{label}: {', '.join(found)}")
            print(f"| {row} | {server} | {len(runs)} | " + " | ".join(cells.values()) + " |")
    print(_LEGEND)
    for title, lines in (("Worse than etcd", worse), ("Late failures that miss the goal", goal),
                         ("Set-up failures", failures)):
        print(f"{title}: {len(lines)}", *(f"- {line}" for line in lines), "", sep="\n")
    return not worse and not failures
