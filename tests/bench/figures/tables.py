"""The tables of the pages: their header rows, and the cells that the records give."""

import math
import statistics
from typing import Callable, Iterator, NamedTuple

from results import ORIGINAL, OURS, Record, Results

_GIB = 1 << 30
_DEFAULT_QUOTA_GIB = 2
_SERVERS = {ORIGINAL: "original", OURS: "this server"}

# The rows of the scripts, with the first cells of their lines.
DISK = {"full-25": "as many as possible | 25",
        "steady-125": "steady | 125",
        "steady-125-delay-2ms": "steady, and each write takes 2 ms more | 125"}
CARELESS = {"nothing": "nothing",
            "small-puts": "small puts",
            "lease-grants": "lease grants",
            "lists": "lists of 15 MB",
            "range-compares": "compares over a range",
            "handshakes": "TLS handshakes",
            "puts-100k": "puts of 100 KB",
            "limited-disk": "the same, on disks limited to 50 MiB/s",
            "jittering-disk": "the same, with flushes of up to 20 ms",
            "ten-users": "the same over 50 connections, beside nine quiet users",
            "careless-at-all": "the same through all three members",
            "txns-1m": "transactions of 1 MB"}
COSTS = {"get": "linearizable get of 256 bytes",
         "put-256": "put of 256 bytes, objects",
         "put-10k": "put of 10 KB, objects",
         "put-10k-random-fresh": "put of 10 KB, random, fresh store",
         "put-40k-random-fresh": "put of 40 KB, random, fresh store",
         "put-1m": "put of 1 MB, objects",
         "page": "page of 500 x 10 KB",
         "event": "event of 10 KB"}
ONE_MEMBER = {"put, 1 conn / 1 outstanding": "put, 1 / 1",
              **{row: row for row in ("put, 8 / 64", "linearizable get, 1 / 1",
                                      "linearizable get, 8 / 64")}}
BROKEN = {f"{accident}/{role}": f"{member} {text}" for accident, text in {
    "kill": "is killed",
    "pause": "is paused",
    "partition": "is cut off from its peers",
    "stalled-disk": "has a stalled disk",
    "filled-disk": "has a disk that others fill",
    "full-disk": "has a full disk, and gets 600 kB",
    "exhausted-disk": "has a full disk, and gets more than it can store",
    "quorum-paused": "loses its quorum: the others are paused",
    "quorum-killed": "loses its quorum: the others are killed",
}.items() for role, member in (("leader", "the leader"), ("follower", "a follower"))}
BROKEN_KUBERNETES = {"filled-disk/follower": "a follower has a disk that others fill",
                     "partition/follower": "a follower is cut off from its peers",
                     "quorum-paused/leader": "the leader loses its quorum"}
BROKEN_PROXY = {**{row: BROKEN[row] for row in (
    "kill/leader", "pause/follower", "partition/leader", "stalled-disk/follower",
    "exhausted-disk/follower", "quorum-killed/leader")},
    "restart-cut-off/follower": "a follower restarts, and is cut off",
    "staggered-restart/leader": "all members restart, and one is early"}
LEASES = {"alone": "the only member", "leader": "the leader of three",
          "follower": "a follower of three", "all": "all three members"}
_HEADLINE = {"kill/leader": "is killed",
             "full-disk/leader": "has a full disk",
             "stalled-disk/leader": "has a stalled disk",
             "partition/leader": "is cut off from its peers",
             "pause/leader": "is paused"}
_BACKUP = {"backup-256-objects": "`--backup-url` | 256 bytes",
           "backup-10000-objects": "`--backup-url` | 10 KB",
           "audit": "the audit log | 256 bytes"}


class Line(NamedTuple):
    cells: list[str]
    records: list[Record]  # from which the cells come. Empty: the row was not measured


def _number(value: float) -> str:
    return f"{value:,.1f}" if round(value, 1) < 10 else f"{value:,.0f}"


class _Row:
    """The medians of one row, as text."""

    def __init__(self, results: Results, name: str) -> None:
        self.records = {server: results.of(name, server) for server in _SERVERS}

    def median(self, server: str, field: str) -> float:
        return float(statistics.median(record[field] for record in self.records[server]))

    def one(self, server: str, *fields: str, form: Callable[[float], str] = _number) -> str:
        return " / ".join(form(self.median(server, field)) for field in fields)

    def each(self, *fields: str, form: Callable[[float], str] = _number) -> list[str]:
        return [self.one(server, *fields, form=form) for server in _SERVERS]

    def both(self, field: str, form: Callable[[float], str] = _number) -> str:
        return " / ".join(self.each(field, form=form))


Lines = Callable[[Results], Iterator[Line]]


def _lines(labels: dict[str, str], cells: Callable[[_Row], list[str]],
           servers: tuple[str, ...] = (ORIGINAL, OURS)) -> Lines:
    def lines(results: Results) -> Iterator[Line]:
        for name, label in labels.items():
            row = _Row(results, name)
            if all(row.records[server] for server in servers):
                yield Line([label, *cells(row)], [r for s in servers for r in row.records[s]])
            else:
                yield Line([label], [])

    return lines


def _count(value: float) -> str:
    return f"{value:,.0f}"


def _disk(row: _Row) -> list[str]:
    return [row.both("puts/s"), row.both("p99 ms"), row.both("disk bytes a byte", "{:.2f}".format)]


def _careless(row: _Row) -> list[str]:
    def rate(server: str) -> str:
        failed = sum(record["failed"] for record in row.records[server])
        calls = row.one(server, "careless_rate") if row.median(server, "careless_rate") else ""
        return f"{calls} (failed calls: {failed:,})".lstrip() if failed else calls

    return [*row.each("p50_ms", "p99_ms"), *map(rate, _SERVERS)]


def _backup(row: _Row) -> list[str]:
    loss = 1 - row.median(OURS, "rate") / row.median(OURS, "plain_rate")
    return [row.one(OURS, "plain_rate", "rate"), f"{round(100 * loss)} %",
            row.one(OURS, "plain_cpu_us", "cpu_us", form="{:.1f}".format)]


def _broken(row: _Row) -> list[str]:
    return [row.both(f"go-{client} {figure}", _count)
            for client in ("all", "one") for figure in ("failed", "slow")]


def _broken_proxy(row: _Row) -> list[str]:
    return [row.both(f"{client} failed", _count) for client in ("go-all", "python", "go-one")]


def _lost_leases(row: _Row) -> list[str]:
    return [" of ".join(_count(sum(record[field] for record in row.records[server]))
                        for field in ("lost", "sessions")) for server in _SERVERS]


def _broken_kubernetes(results: Results) -> Iterator[Line]:
    def of_client(client: str, labels: dict[str, str]) -> Iterator[Line]:
        return _lines(labels, lambda row: [
            client, *(row.both(f"kube-{client} {figure}", _count) for figure in ("failed", "slow")),
            row.both(f"kube-{client} exited", lambda exits: "yes" if exits else "no")])(results)

    for name, label in BROKEN_KUBERNETES.items():
        yield from of_client("all", {name: label})
        yield from of_client("one", {name: ""})


def _failover(results: Results) -> Iterator[Line]:
    for server, label in _SERVERS.items():
        records = results.of("failover", server)
        times = [record["ms"] for record in records]
        cells = [_count(statistics.median(times)), _count(max(times))] if times else []
        yield Line([label, *cells], records)


def _kubernetes_runs(results: Results, server: str) -> Iterator[tuple[str, list[Record]]]:
    for row in sorted(results.rows, key=int):
        if runs := results.of(row, server):
            yield f"{int(row):,}", runs


def _whole(runs: list[Record]) -> list[Record]:
    """A run that ended early lacks its slowest requests, and its peaks."""
    return [run for run in runs if "ended_early" not in run]


def _kubernetes(results: Results) -> Iterator[Line]:
    def span(runs: list[Record], field: str, scale: int = 1) -> str:
        values = sorted(scale * run[field] for run in _whole(runs))
        return " to ".join(dict.fromkeys(map(_count, values[:1] + values[-1:])))

    for server, label in _SERVERS.items():
        for nodes, runs in _kubernetes_runs(results, server):
            early = len(runs) - len(_whole(runs))
            held = f"{sum(run['held'] for run in runs)} of {len(runs)}"
            yield Line([label, nodes, held + (f"; {early} ended early" if early else ""),
                        *(span(runs, field) for field in ("writes_reached_per_s", "write_p99_ms",
                                                          "event_p99_ms", "write_max_ms")),
                        span(runs, "failover_pause_s", 1000)], runs)


def _sizing(results: Results) -> Iterator[Line]:
    """The page states the rule of the advice."""
    for nodes, all_runs in _kubernetes_runs(results, OURS):
        if not (runs := _whole(all_runs)):
            yield Line([nodes], [])
            continue
        cores = round(max(run["members_cores"] for run in runs) / 3, 2)
        memory, disk = (round(max(run[field] for run in runs) / _GIB, 1)
                        for field in ("member_resident_bytes", "member_disk_bytes"))
        advice = (max(1, math.ceil(4 * cores)), max(1, math.ceil(2 * memory)),
                  10 * max(1, math.ceil(4 * disk / 10)),
                  max(_DEFAULT_QUOTA_GIB, math.ceil(1.25 * disk)))
        yield Line([nodes, f"{cores:.2f}", f"{memory:.1f} / {disk:.1f}", *map(str, advice)], runs)


class Table(NamedTuple):
    section: str
    header: str  # by which the page's table is found
    lines: Lines


_LOST_LEASES = Table("leases", "syncs stall at | lost leases with the original etcd 3.7 | with "
                     "this server", _lines(LEASES, _lost_leases))
PERFORMANCE = [
    Table("disk", "load | disk limit, MiB/s | puts/s | p99, ms | disk bytes per byte put",
          _lines(DISK, _disk)),
    Table("kubernetes", "server | nodes | runs held | writes/s | write p99, ms | event p99, ms | "
          "longest write, ms | the kill stops writes for, ms", _kubernetes),
    Table("kubernetes", "nodes | mean use: cores | peak use: memory / disk, GiB | advice: cores | "
          "memory, GiB | disk, GiB | `--quota-backend-bytes`, GiB", _sizing),
    Table("careless", "the careless client sends | quiet p50 / p99 with the original, ms | with "
          "this server, ms | careless calls/s with the original | with this server",
          _lines(CARELESS, _careless)),
    Table("costs", "request | original /s | this server /s | CPU of the original, µs | of this "
          "server", _lines(COSTS, lambda row: row.each("rate") + row.each("cpu_us"))),
    Table("one-member", "request, connections / outstanding | original /s | this server /s | "
          "original p50 / p99, µs | this server p50 / p99, µs",
          _lines(ONE_MEMBER, lambda row: row.each("rate") + row.each("p50_us", "p99_us"))),
    Table("failover", "server | median, ms | longest, ms", _failover),
    Table("broken", "accident | all endpoints: failed | slow | one endpoint: failed | slow",
          _lines(BROKEN, _broken)),
    Table("broken-kubernetes", "accident | endpoints | failed requests | slow requests | the "
          "controller manager exits", _broken_kubernetes),
    Table("broken-proxy", "accident | all endpoints: failed calls of Go | of Python | one "
          "endpoint: of Go", _lines(BROKEN_PROXY, _broken_proxy)),
    _LOST_LEASES,
    Table("backup", "with | values | puts/s without / with | loss | CPU a put without / with, µs",
          _lines(_BACKUP, _backup, (OURS,)))]
README = [
    Table("broken", "the leader | failed calls with the original etcd 3.7 | with this server",
          _lines(_HEADLINE, lambda row: row.each("go-all failed", form=_count))),
    _LOST_LEASES]
