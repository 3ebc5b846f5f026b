"""Prints the saved runs as Markdown, and compares each server with etcd, seed by seed."""

import collections

from rows import ROWS

REFERENCE = "etcd"
# The exit code if nothing but a comparison with etcd has failed.
ONLY_WORSE = 3
_CLIENTS = ("go-all", "go-one", "python", "gateway", "apisix", "patroni", "kube-all", "kube-one")
_CALLS = "failed", "slow", "late"
_TIMES = "gap", "delay"
_STREAMS = "ended", "silent", "missed", "lost", "unlocked", "exited"
_EFFECTS = "twice", "vanished"
_LEGEND = """
A cell adds up the runs: failed calls / failed or slow calls / failed calls begun 5 s or more after
the accident / the longest gap. The README defines these and the other counts.
WRONG: a write took effect twice or vanished. WORSE: worse than etcd with most seeds.
GOAL: a late call of go-all failed in some run.
"""
_WRONG = "Writes that took effect twice or vanished"
_WORSE = "Worse than etcd with most seeds"
_SOMETIMES = "Worse than etcd with fewer seeds"
_GOAL = "Late failures that miss the goal"
_SETUP = "Set-up failures"


def _names(runs, client):
    return [name for name in next(iter(runs.values())) if name.startswith(client)]


def _values(runs, name, figure):
    return [run[name].get(figure, 0) for run in runs.values()]


def _cell(runs, client):
    def total(figure, combine=sum):
        return combine(value for name in _names(runs, client)
                       for value in _values(runs, name, figure))

    calls = "/".join([*(str(total(figure)) for figure in _CALLS), f"{total('gap', max):.1f}s"])
    return ", ".join([calls, *(f"{total(figure)} {figure}" for figure in _STREAMS + _EFFECTS
                               if total(figure))])


def _commonest_error(runs, name):
    errors = sum((collections.Counter(run[name]["errors"]) for run in runs.values()),
                 collections.Counter())
    return "".join(f" {text[:120]!r}" for text, _ in errors.most_common(1))


def _exceeds(name, figure, ours, theirs):
    """Compares the counts of two runs with the same seed."""
    limit = theirs[figure]
    if figure == "ended" and name.endswith("leader-watch"):
        limit += theirs["silent"]  # its caller has asked for an end instead of silence
    if figure == "delay" and theirs["missed"]:
        return False  # the delay of an event that never comes is only the length of the run
    # Smaller differences come from the random election timeout.
    if figure in _CALLS:
        limit += max(1, limit // 10)
    if figure in _TIMES:
        limit += 1
    return round(ours[figure] - limit, 2) > 0


def _compare(runs, reference, name):
    """Yields a heading and a text for each figure that is worse with some seed."""
    runs = {seed: run for seed, run in runs.items() if seed in reference}
    reference = {seed: reference[seed] for seed in runs}
    for figure in _CALLS + _TIMES + _STREAMS:
        worse = sum(figure in run[name] and _exceeds(name, figure, run[name], reference[seed][name])
                    for seed, run in runs.items())
        if worse:
            yield (_WORSE if 2 * worse > len(runs) else _SOMETIMES,
                   f"{figure} {_values(runs, name, figure)} "
                   f"against {_values(reference, name, figure)}")


def _findings(row, runs, reference, client):
    """Yields a heading and a text for each finding in one cell."""
    for name in _names(runs, client):
        for figure in _EFFECTS:
            if any(values := _values(runs, name, figure)):
                yield _WRONG, f"{name}: {figure} {values}"
        texts = collections.defaultdict(list)
        for heading, text in _compare(runs, reference, name):
            texts[heading].append(text)
        for heading, found in texts.items():
            yield heading, f"{name}: {', '.join(found)}{_commonest_error(runs, name)}"
        late = _values(runs, name, "late")
        if client == "go-all" and ROWS[row].breaks_one_member and any(late):
            yield _GOAL, f"{name} {late}"


def sums(saved, seeds):
    """Each client's counts in one server's runs of a row, or None if a run is missing."""
    if not all("counts" in saved.get(seed, {}) for seed in seeds):
        return None
    runs = {seed: saved[seed]["counts"] for seed in seeds}
    return {f"{client} {figure}": sum(sum(_values(runs, name, figure)) for name in names)
            for client in _CLIENTS if (names := _names(runs, client))
            for figure in ("calls", *_CALLS, *_STREAMS, *_EFFECTS)}


def show(results, rows, seeds):
    """`results` has the runs by server, row and seed. Returns the exit code: 0 if all ran, each
    write took effect at most once, and no cell is worse."""
    def saved(server, row):
        return results.get(server, {}).get(row, {})

    def valid(server, row):
        return {seed: saved(server, row)[seed]["counts"] for seed in seeds
                if "counts" in saved(server, row).get(seed, {})}

    present = {name.split()[0] for server in results for row in rows
               for run in valid(server, row).values() for name in run}
    clients = [client for client in _CLIENTS if client in present]
    lists = {heading: [] for heading in (_WRONG, _WORSE, _SOMETIMES, _GOAL, _SETUP)}
    marks = {_WRONG: " **WRONG**", _WORSE: " **WORSE**", _GOAL: " **GOAL**"}
    print("| " + " | ".join(["accident", "server", "seconds", *clients]) + " |")
    print("|---" * (3 + len(clients)) + "|")
    for row in rows:
        for server in results:
            runs, tried, cells = valid(server, row), saved(server, row), []
            for seed in (seed for seed in seeds if seed not in runs):
                reason = tried[seed]["setup_failure"] if seed in tried else "not run"
                lists[_SETUP].append(f"{row}, {server}, seed {seed}: {reason}")
            for client in clients if runs else ():
                found = ([] if server == REFERENCE else
                         list(_findings(row, runs, valid(REFERENCE, row), client)))
                for heading, text in found:
                    lists[heading].append(f"{row}, {server}, {text}")
                cells.append(_cell(runs, client) + "".join(
                    mark for heading, mark in marks.items() if heading in dict(found)))
            seconds = ", ".join(f"{tried[seed]['seconds']:g}" for seed in runs) or "no run"
            print("| " + " | ".join([row, server, seconds, *cells]) + " |")
    print(_LEGEND)
    for heading, lines in lists.items():
        print(f"{heading}: {len(lines)}", *(f"- {line}" for line in lines), "", sep="\n")
    if lists[_WRONG] or lists[_SETUP]:
        return 1
    return ONLY_WORSE if lists[_WORSE] else 0
