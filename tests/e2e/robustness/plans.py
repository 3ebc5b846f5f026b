"""What a seed decides: the traffic, the way to the members, and the faults."""

import dataclasses
import random

TRAFFICS = ("etcd-put", "etcd-delete", "etcd-put-delete-lease", "kubernetes",
            "kubernetes-create-delete")


@dataclasses.dataclass(frozen=True)
class Kind:
    """A kind of fault. `name` is a method of faults.Faults, which gets one of the `variants`.
    `needs` is what the members must be started with. With `logs_errors`, members may log errors.
    With `corrupts`, they may report corrupt files."""

    name: str
    variants: tuple[str, ...]
    needs: str = ""
    works_on_etcd: bool = True
    logs_errors: bool = False
    corrupts: bool = False


_ROLES = ("leader", "follower")
# Each member passes these under traffic with compactions.
_POINTS = (
    "raftBeforeSave", "walBeforeSync", "walAfterSync", "raftAfterSave", "raftBeforeAdvance",
    "backendBeforeFlush", "backendAfterFlush", "raftBeforeSaveSnap", "raftAfterSaveSnap",
    "raftBeforeWALSaveSnaphot", "raftAfterWALRelease", "beforeStartDBTxn", "afterStartDBTxn",
    "beforeApplyOneEntryNormal", "commitBeforePreCommitHook", "commitAfterPreCommitHook",
    "beforeCommit", "afterCommit", "beforeWritebackBuf", "afterWritebackBuf",
    "compactBeforeCommitScheduledCompact", "compactAfterCommitScheduledCompact",
    "compactAfterAcquiredBatchTxLock", "compactBeforeCommitBatch", "compactAfterCommitBatch",
    "compactBeforeSetFinishedCompact", "compactAfterSetFinishedCompact")
_INSTALL_POINTS = ("raftBeforeApplySnap", "raftAfterApplySnap", "applyBeforeOpenSnapshot",
                   "applyAfterOpenSnapshot")

KINDS = (
    Kind("kill", _ROLES),
    Kind("kill_all", ("",)),
    Kind("pause", _ROLES),
    Kind("isolate", _ROLES, "network"),
    Kind("cut_incoming", _ROLES, "network"),
    Kind("cut_outgoing", _ROLES, "network"),
    Kind("cut_until_snapshot", _ROLES, "network"),
    Kind("flap", _ROLES, "network"),
    Kind("crash_at", _POINTS, "failpoints", works_on_etcd=False),
    Kind("sleep_at", _POINTS, "failpoints", works_on_etcd=False),
    Kind("crash_in_snapshot_at", _INSTALL_POINTS, "failpoints", works_on_etcd=False),
    Kind("stall_syncs", _ROLES, "faulty disks", works_on_etcd=False, logs_errors=True),
    Kind("stall_disk", _ROLES, "faulty disks", works_on_etcd=False, logs_errors=True),
    Kind("fill_disk", _ROLES, "loop disks", works_on_etcd=False, logs_errors=True),
    Kind("cut_power", _ROLES, "loop disks"),
    Kind("cut_power_of_all", ("",), "loop disks"),
    Kind("replace", _ROLES),
    Kind("repair_wal", _ROLES, works_on_etcd=False, logs_errors=True, corrupts=True),
    Kind("repair_database", _ROLES, works_on_etcd=False, logs_errors=True, corrupts=True),
    Kind("upgrade", ("leader first", "leader last"), "release", works_on_etcd=False),
)
# These fit any cluster, so one of them accompanies each other fault.
_COMPANIONS = KINDS[:3]


@dataclasses.dataclass(frozen=True)
class Plan:
    seed: int
    traffic: str
    compacts: bool
    through_proxy: bool
    io_threads: bool
    faults: tuple[tuple[Kind, str], ...] = ()  # each with its variant

    def needs(self, what):
        return any(kind.needs == what for kind, _ in self.faults)

    def __str__(self):
        return ", ".join([self.traffic, *["compactions"] * self.compacts,
                          "proxy" if self.through_proxy else "direct",
                          *["I/O threads"] * self.io_threads,
                          *(f"{kind.name} {variant}".strip() for kind, variant in self.faults)])


def draw(seed):
    """Consecutive seeds take the kinds in turn, so that a short range has them all. In twenty
    rounds, each kind meets each traffic, with and without the proxy and I/O threads."""
    rng = random.Random(seed)
    rounds, position = divmod(seed - 1, len(KINDS))
    kind, turn = KINDS[position], rounds + position
    kinds = rng.sample([kind, rng.choice(_COMPANIONS)], 2)
    return Plan(seed, traffic=TRAFFICS[turn % len(TRAFFICS)],
                compacts=rng.random() < 0.7 or kind.needs == "failpoints",
                through_proxy=turn % 2 == 1, io_threads=turn % 4 >= 2,
                faults=tuple((each, rng.choice(each.variants)) for each in kinds))
