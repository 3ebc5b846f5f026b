"""Members as a cloud runs them: each on a disk of its own with a limit on writes, and with a delay
between them. Needs root, loop devices, and the blkio or io controller of cgroups."""

import asyncio
import contextlib
import os
import pathlib
import selectors
import signal
import subprocess
import sys
import tempfile
from typing import Iterator

import tls_cluster
from tls_cluster import api, member, polling

import slow_device  # tls_cluster has put the harness on the path

_CGROUPS = pathlib.Path("/sys/fs/cgroup")
_DISK_BYTES = 24 << 30
_WRITES_PER_SECOND = 3000
_ONE_WAY_SECONDS = 0.0005


def _output(*words: object) -> str:
    return subprocess.check_output(list(map(str, words)), text=True).strip()


class Disk:
    """A new ext4 at `path`, which `stack` removes. Its limit holds for commands after `prefix`.
    With cgroup v1, the journal and the kernel's own writeback are counted but not limited."""

    def __init__(self, stack: contextlib.ExitStack, path: pathlib.Path, delay_ms: float,
                 jitter_ms: float = 0) -> None:
        self.path = path
        path.mkdir()
        image = path.with_suffix(".image")
        _output("truncate", "--size", _DISK_BYTES, image)
        _output("mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", image)
        if delay_ms or jitter_ms:
            speed = slow_device.Speed(delay_ms, jitter_ms=jitter_ms)
            device = stack.enter_context(slow_device.attached(image, speed))
        else:
            device = _output("losetup", "--find", "--show", "--direct-io=on", image)
            stack.callback(_output, "losetup", "--detach", device)
        _output("mount", device, path)
        stack.callback(_output, "umount", path)
        self._block = pathlib.Path("/sys/block", os.path.basename(device))
        self._is_v2 = (_CGROUPS / "cgroup.controllers").exists()
        if self._is_v2:
            (_CGROUPS / "cgroup.subtree_control").write_text("+io")
        parent = _CGROUPS if self._is_v2 else _CGROUPS / "blkio"
        self._group = parent / f"etcdd-bench-{os.getpid()}-{path.name}"
        self._group.mkdir()
        stack.callback(self._group.rmdir)
        self.prefix = ["sh", "-c", 'echo $$ >"$0" && exec "$@"', f"{self._group}/cgroup.procs"]

    def limit(self, mib_per_second: int) -> None:
        device = (self._block / "dev").read_text().strip()
        for unit, limit in (("bps", mib_per_second << 20), ("iops", _WRITES_PER_SECOND)):
            if self._is_v2:
                (self._group / "io.max").write_text(f"{device} w{unit}={limit}")
            else:
                file = self._group / f"blkio.throttle.write_{unit}_device"
                file.write_text(f"{device} {limit}")

    def written_bytes(self) -> int:
        _output("sync", "--file-system", self.path)
        return int((self._block / "stat").read_text().split()[6]) * 512


def delay_peers(stack: contextlib.ExitStack, members: list, one_way_seconds: float) -> None:
    """Puts a relay, which `stack` ends, between members that have not started yet."""
    routes = []
    for m in members:
        advertised, m.peer_port = m.peer_port, member.free_port()
        routes.append(f"{advertised}:{m.peer_port}")
    # In this process, the relay would wait for the load generator's interpreter lock.
    relay = stack.enter_context(
        subprocess.Popen([sys.executable, __file__, str(one_way_seconds), *routes]))
    stack.callback(relay.kill)


def new_disks(stack: contextlib.ExitStack, count: int, folder: str, delay_ms: float,
              jitter_ms: float) -> list[Disk]:
    """All are in one new folder, which `stack` removes."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # or the mounts would stay
    top = pathlib.Path(stack.enter_context(
        tempfile.TemporaryDirectory(prefix="etcdd-bench-", dir=os.path.abspath(folder))))
    return [Disk(stack, top / f"disk{i}", delay_ms, jitter_ms) for i in range(count)]


@contextlib.contextmanager
def started(server: tls_cluster.Server, size: int, folder: str, delay_ms: float,
            jitter_ms: float, one_way_seconds: float = _ONE_WAY_SECONDS) -> Iterator[dict]:
    """Yields the running members, each with its Disk. The disks have no limit yet."""
    with contextlib.ExitStack() as stack:
        disks = new_disks(stack, size, folder, delay_ms, jitter_ms)
        top = disks[0].path.parent
        places = [{"program": server.program, "scratch_in": top, "prefix": disk.prefix,
                   "data_dir": f"{disk.path}/data"} for disk in disks]
        cluster = stack.enter_context(
            member.Cluster(size, "--quota-backend-bytes", str(16 << 30), places=places))
        for m in cluster.members:
            m.args += [tls_cluster.fill(flag, shared=top, own=m.scratch) for flag in server.flags]
        if size > 1 and one_way_seconds:
            delay_peers(stack, cluster.members, one_way_seconds)
        yield dict(zip(cluster.start().members, disks))


def leader(members: list) -> member.Member:
    def leads(m: member.Member) -> bool:
        with api.Client(m.endpoint) as client:
            status = client.Status(api.StatusRequest(), wait_for_ready=True,
                                   timeout=member.PATIENCE_SECONDS)
        return status.leader == status.header.member_id
    return polling.until("a leader", lambda: next(filter(leads, members), None))


async def _copy_late(delay: float, source: asyncio.StreamReader,
                     sink: asyncio.StreamWriter) -> None:
    def deliver(data: bytes) -> None:
        if not sink.is_closing():
            sink.write(data)

    loop = asyncio.get_running_loop()
    with contextlib.suppress(OSError):
        while data := await source.read(1 << 18):
            loop.call_later(delay, deliver, data)
            await sink.drain()
    loop.call_later(delay, sink.close)


async def _relay(delay: float, port: int, to: int) -> None:
    async def serve(near_in: asyncio.StreamReader, near_out: asyncio.StreamWriter) -> None:
        try:
            far_in, far_out = await asyncio.open_connection("127.0.0.1", to)
        except OSError:
            near_out.close()
            return
        await asyncio.gather(_copy_late(delay, near_in, far_out),
                             _copy_late(delay, far_in, near_out))

    await (await asyncio.start_server(serve, "127.0.0.1", port)).serve_forever()


async def _relay_all(delay: float, routes: list) -> None:
    await asyncio.gather(*(_relay(delay, *map(int, route.split(":"))) for route in routes))


if __name__ == "__main__":
    # epoll would round each delay up to a millisecond.
    with contextlib.suppress(KeyboardInterrupt):
        asyncio.SelectorEventLoop(selectors.SelectSelector()).run_until_complete(
            _relay_all(float(sys.argv[1]), sys.argv[2:]))
