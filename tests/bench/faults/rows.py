"""The rows of the table, each named ACCIDENT/ROLE."""

import disk_accidents as disk
import network_accidents as network
import process_accidents as process
import request_accidents as request

ACCIDENTS = {
    "none": process.Nothing,
    "kill": process.Kill,
    "stop": process.Stop,
    "pause": process.Pause,
    "partition": network.Partition,
    "partition-in": network.PartitionIn,
    "partition-out": network.PartitionOut,
    "restart-cut-off": network.RestartCutOff,
    "compacted-cut-off": network.CompactedCutOff,
    "staggered-restart": process.StaggeredRestart,
    "quorum-killed": process.QuorumKilled,
    "quorum-paused": process.QuorumPaused,
    "filled-disk": disk.FilledDisk,
    "full-disk": disk.FullDisk,
    "exhausted-disk": disk.ExhaustedDisk,
    "full-disk-snapshot": disk.FullDiskAtSnapshot,
    "full-disk-elected": disk.FullDiskElected,
    "stalled-disk": disk.StalledDisk,
    "sync-5ms": disk.slow_syncs(5),
    "sync-50ms": disk.slow_syncs(50),
    "sync-400ms": disk.slow_syncs(400),
    "failed-sync": disk.FailedSyncs,
    "full-memory": process.FullMemory,
    "corrupt-wal": disk.CorruptWal,
    "corrupt-database": disk.CorruptDatabase,
    "lost-data": disk.LostData,
    "catch-up": network.CatchUp,
    "catch-up-snapshot": network.CatchUpBySnapshot,
    "expired-certificate": network.ExpiredCertificate,
    "invalid-certificate": network.InvalidCertificate,
    "removal": request.Removal,
    "move-leader": request.MoveLeader,
    "defragment": request.Defragment,
    "hung-snapshot": request.HungSnapshot,
    "full-quota": request.FullQuota,
    "stalled-log": process.StalledLog,
}

ROWS = {f"{name}/{role}": kind for name, kind in ACCIDENTS.items() for role in kind.roles}
# A run with Kubernetes takes several times the CPU, so by default it has only these.
KUBERNETES_ROWS = ["kill/leader", "partition/leader", "partition/follower", "quorum-paused/leader",
                   "filled-disk/follower", "stalled-disk/follower"]
# With --proxy: one row for each way in which a member is gone, refuses requests, or holds them.
PROXY_ROWS = ["kill/leader", "pause/follower", "partition/leader", "stalled-disk/follower",
              "exhausted-disk/follower", "restart-cut-off/follower", "staggered-restart/leader",
              "quorum-killed/leader"]
