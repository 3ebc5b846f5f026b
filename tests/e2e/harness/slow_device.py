"""A block device like a network volume: it takes many writes at once, passes a limited number of
bytes a second, and answers each write after a delay. With jitter, each flush of its cache takes a
random time, whatever was written. Reads have no limit. It needs root and FUSE.

The device is a loop device on a file that this script serves. The server mounts that file in a
namespace of its own, so the mount ends with the server, and pending writes fail instead of hanging.
"""

import asyncio
import contextlib
import errno
import math
import os
import random
import selectors
import stat
import subprocess
import sys
import time
from pathlib import Path
from typing import Iterator, NamedTuple

import pyfuse3

try:
    import pyfuse3.asyncio as pyfuse3_asyncio
except ImportError:  # Debian 12
    import pyfuse3_asyncio

_WRITES_AT_ONCE = 128
_JITTER_PARTS = (1 / 60, 1 / 6, 1 / 3, 2 / 3, 1)


class Speed(NamedTuple):
    delay_ms: float
    mib_per_second: float = math.inf
    jitter_ms: float = 0  # the longest flush


@contextlib.contextmanager
def attached(image: Path, speed: Speed) -> Iterator[str]:
    """Yields the path of a device that stores its blocks in `image`. Unmount it before leaving."""
    folder = image.with_suffix(".fuse")
    folder.mkdir()
    command = ["setpriv", "--pdeathsig=KILL", "unshare", "--mount", sys.executable, "-B", __file__,
               image, folder, *map(str, speed)]
    # Ctrl-C must not reach the server: the unmount still needs it.
    with subprocess.Popen(command, stdout=subprocess.PIPE, start_new_session=True) as server, \
            contextlib.ExitStack() as stack:
        stack.callback(server.kill)
        if not server.stdout.readline():
            raise ChildProcessError("cannot mount FUSE")
        device = subprocess.check_output(
            ["losetup", "--find", "--show", "--direct-io=on",
             f"/proc/{server.pid}/root{folder}/disk"], text=True).strip()
        # The kernel detaches an open device at its last close, even if this process is killed.
        stack.enter_context(open(device, "rb"))
        subprocess.run(["losetup", "--detach", device], check=True)
        yield device


class _SlowFile(pyfuse3.Operations):
    """A folder in which every name is the image."""

    def __init__(self, image: str, speed: Speed) -> None:
        super().__init__()
        self._image = os.open(image, os.O_RDWR)
        self._speed = speed
        self._busy_until = 0.0

    async def getattr(self, inode: int, _context: object) -> pyfuse3.EntryAttributes:
        entry = pyfuse3.EntryAttributes()
        entry.st_ino = inode
        entry.st_mode = (stat.S_IFDIR if inode == pyfuse3.ROOT_INODE else stat.S_IFREG) | 0o700
        entry.st_size = os.fstat(self._image).st_size
        return entry

    async def lookup(self, parent: int, _name: bytes, context: object) -> pyfuse3.EntryAttributes:
        return await self.getattr(parent + 1, context)

    async def open(self, _inode: int, _flags: int, _context: object) -> pyfuse3.FileInfo:
        return pyfuse3.FileInfo(fh=self._image, direct_io=True)

    async def read(self, file: int, offset: int, size: int) -> bytes:
        return os.pread(file, size, offset)

    async def write(self, file: int, offset: int, data: bytes) -> int:
        transfer_seconds = len(data) / (self._speed.mib_per_second * 2**20)
        self._busy_until = max(self._busy_until, time.monotonic()) + transfer_seconds
        written = os.pwrite(file, data, offset)
        await asyncio.sleep(self._busy_until + self._speed.delay_ms / 1000 - time.monotonic())
        return written

    async def fsync(self, _file: int, _only_data: bool) -> None:
        if not self._speed.jitter_ms:
            raise pyfuse3.FUSEError(errno.ENOSYS)  # the kernel reports success, and asks no more
        await asyncio.sleep(random.choice(_JITTER_PARTS) * self._speed.jitter_ms / 1000)


def _allow_many_writes(folder: str) -> None:
    """By default, the kernel sends 12 at once."""
    connections = Path("/sys/fs/fuse/connections")
    if not connections.is_mount():
        subprocess.run(["mount", "-t", "fusectl", "none", connections], check=True)
    # stat would wait for this process to answer.
    device = subprocess.check_output(["findmnt", "--noheadings", "--nocanonicalize", "--output",
                                      "MAJ:MIN", "--mountpoint", folder], text=True)
    (connections / device.strip().split(":")[1] / "max_background").write_text(str(_WRITES_AT_ONCE))


def _serve(image: str, folder: str, speed: Speed) -> None:
    pyfuse3_asyncio.enable()
    pyfuse3.init(_SlowFile(image, speed), folder, set())
    _allow_many_writes(folder)
    print("mounted", flush=True)
    # epoll would round each delay up to a millisecond.
    asyncio.SelectorEventLoop(selectors.SelectSelector()).run_until_complete(
        pyfuse3.main(min_tasks=_WRITES_AT_ONCE, max_tasks=_WRITES_AT_ONCE))


if __name__ == "__main__":
    _serve(sys.argv[1], os.path.realpath(sys.argv[2]), Speed(*map(float, sys.argv[3:])))
