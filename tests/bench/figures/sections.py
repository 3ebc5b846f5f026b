"""The commands that measure each section of docs/performance.md."""

import shlex
from typing import Callable, Iterator, NamedTuple

import tables
from results import EARLIER, ORIGINAL, OURS

# From so many nodes on, the value cache needs more than its default.
_LIMITED_NODES = 100_000
_MEMORY_LIMIT_BYTES = 6 << 30
# The page's list of where the original is better needs this row too.
_BROKEN_ROWS = [*tables.BROKEN, "staggered-restart/leader"]
_ONLY_WORSE = 3  # of faults/compare.py. That is a result


class Runs(NamedTuple):
    """Of the Kubernetes load."""
    server: str
    nodes: int
    times: int


class Settings(NamedTuple):
    programs: dict[str, str]  # by the server's name
    quick: bool
    kubernetes_runs: list[Runs]
    folder: str  # of the results

    def servers(self, *names: str, flags: str = "") -> list[str]:
        """Without names, all."""
        return [f"{name}={shlex.quote(program)} {flags}".rstrip()
                for name, program in self.programs.items() if name in names or not names]

    def words(self, usual: str, quick: str) -> list[str]:
        return (quick if self.quick else usual).split()


class Step(NamedTuple):
    name: str
    command: list[str]  # a script of tests/bench. "{records}" becomes a file's path
    environment: dict[str, str] = {}
    good_codes: tuple[int, ...] = (0,)
    tries: int = 1


def _step(name: str, *command: str) -> Step:
    return Step(name, [*command, "--records", "{records}"])


def _disk(settings: Settings) -> Iterator[Step]:
    for name in tables.DISK:
        row, _, delay = name.removesuffix("ms").partition("-delay-")
        yield _step(name, "limited_disk.py", *settings.servers(), "--dir", "/dev/shm", "--rows",
                    row, "--delay-ms", delay or "0",
                    *settings.words("", "--rounds 1 --seconds 0.3"))


def _kubernetes(settings: Settings) -> Iterator[Step]:
    for turn in range(max(runs.times for runs in settings.kubernetes_runs)):
        for server, nodes, times in settings.kubernetes_runs:
            if server == ORIGINAL:
                servers = [*settings.servers(ORIGINAL, flags="--memory-mlock"), "--end-when-lost"]
            else:  # the sizing needs whole runs
                limit = f"--memory-limit-bytes {_MEMORY_LIMIT_BYTES}"
                servers = settings.servers(OURS, EARLIER,
                                           flags=limit if nodes >= _LIMITED_NODES else "")
            if turn < times:
                yield _step(f"{server}-{nodes}", "kubernetes.py", *servers, "--nodes", str(nodes),
                            *settings.words("", "--seconds 4"))


def _careless(settings: Settings) -> Iterator[Step]:
    for row in tables.CARELESS:
        yield _step(row, "fair_shares.py", *settings.servers(), "--rows", row,
                    *settings.words("--seconds 5", "--rounds 1 --seconds 0.1"))


def _costs(settings: Settings) -> Iterator[Step]:
    for row in tables.COSTS:
        yield _step(row, "large_values.py", *settings.servers(), "--rows", row,
                    *settings.words("--seconds 5", "--rounds 1 --seconds 1 --warmup 0.1"))


def _one_member(settings: Settings) -> Iterator[Step]:
    yield Step("all", ["compare.sh", *settings.words("", "--quick")], {
        "ETCD": settings.programs[ORIGINAL], "ETCDD": settings.programs[OURS],
        "EARLIER": settings.programs.get(EARLIER, ""), "RECORDS": "{records}",
        "SECTIONS": "put read", "ROWS": f"^({'|'.join(tables.ONE_MEMBER)})$", "TRIES": "1",
        **({} if settings.quick else {"SECONDS_PER_ROW": "5"})})


def _failover(settings: Settings) -> Iterator[Step]:
    yield _step("all", "failover.py", *settings.servers(), "--tls",
                *settings.words("--rounds 7", "--rounds 1"))


def _faults(settings: Settings, rows: list[str], *words: str) -> Iterator[Step]:
    """The script saves each run. A further try makes only the runs whose set-up has failed."""
    yield _step("all", "faults/compare.py",
                *(f"{name}={program}" for name, program in settings.programs.items()),
                "--accidents", ",".join(rows[:1] if settings.quick else rows),
                *words)._replace(good_codes=(0, _ONLY_WORSE), tries=3)


def _broken(settings: Settings) -> Iterator[Step]:
    return _faults(settings, _BROKEN_ROWS, "--results", f"{settings.folder}/broken/runs",
                   *settings.words("", "--seeds 1"))


def _broken_proxy(settings: Settings) -> Iterator[Step]:
    return _faults(settings, list(tables.BROKEN_PROXY), "--proxy", "--results",
                   f"{settings.folder}/broken-proxy/runs", *settings.words("", "--seeds 1"))


def _leases(settings: Settings) -> Iterator[Step]:
    yield _step("all", "faults/lost_leases.py",
                *(f"{name}={program}" for name, program in settings.programs.items()),
                *settings.words("", "--rounds 1"))


def _broken_kubernetes(settings: Settings) -> Iterator[Step]:
    return _faults(settings, list(tables.BROKEN_KUBERNETES), "--kubernetes", "--results",
                   f"{settings.folder}/broken-kubernetes/runs",
                   *settings.words("--seeds 3", "--seeds 1"))


def _backup(settings: Settings) -> Iterator[Step]:
    servers = settings.servers(OURS, EARLIER)
    for size in "256", "10000":
        yield _step(size, "backup_cost.py", *servers, "--texts", "objects", "--sizes", size,
                    *settings.words("--turns 3 --seconds 5", "--turns 1 --seconds 0.2"))
    yield _step("audit", "audit_cost.py", *servers,
                *settings.words("--rounds 3 --seconds 5", "--rounds 1 --seconds 0.2"))


class Section(NamedTuple):
    steps: Callable[[Settings], Iterator[Step]]
    # The fields that are compared with the earlier build.
    rates: tuple[str, ...]  # more is better
    costs: tuple[str, ...]  # less is better


SECTIONS = {
    "costs": Section(_costs, ("rate",), ("cpu_us", "p99_us")),
    "one-member": Section(_one_member, ("rate",), ("server_cpu_us_per_op", "p99_us")),
    "failover": Section(_failover, (), ("ms",)),
    "backup": Section(_backup, ("rate",), ("cpu_us", "p99_us")),
    "disk": Section(_disk, ("puts/s",), ("% of a core", "p99 ms", "disk bytes a byte")),
    "careless": Section(_careless, ("careless_rate",), ("p50_ms", "p99_ms")),
    "broken": Section(_broken, (), ("go-all failed", "go-all slow", "go-one failed")),
    "broken-kubernetes": Section(_broken_kubernetes, (), ("kube-all failed", "kube-one failed")),
    "broken-proxy": Section(_broken_proxy, (), ("go-all failed", "python failed")),
    "leases": Section(_leases, (), ("lost",)),
    "kubernetes": Section(_kubernetes, ("writes_reached_per_s",),
                          ("members_cores", "write_p99_ms")),
}
