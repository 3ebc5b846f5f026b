"""Real file systems on loop devices, which tests fill up and cut the power of. They need root."""

import contextlib
import ctypes
import fcntl
import functools
import os
import shutil
import struct
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Iterator

import slow_device

_EXT4 = ["mkfs.ext4", "-q", "-m0", "-b4096"]
# The command that makes each kind, and its mount options.
KINDS = {"ext4": (_EXT4, "noinit_itable"),
         "ext4-writeback": (_EXT4, "noinit_itable,data=writeback"),
         "ext4-reserved": ([*_EXT4, "-m40"], "noinit_itable"),
         "xfs": (["mkfs.xfs", "-q"], "defaults")}
_WITHOUT_POWER_CUTS = {"btrfs": (["mkfs.btrfs", "-q"], "defaults")}
# ioctl_xfs_goingdown(2); ext4 has the same numbers.
_SHUTDOWN = 0x8004587D
_WITHOUT_LOG_FLUSH = 2
_CLONE_NEWNS = 0x20000


@functools.cache
def enter_own_mounts() -> bool:
    """Otherwise another test's new namespace copies a mount, and keeps it alive after a cut.
    It holds for this thread, and for those that it starts later."""
    if ctypes.CDLL(None).unshare(_CLONE_NEWNS) != 0:
        return False
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    return True


class LoopDisk:
    """A new file system at `path`. It is removed after the cleanups that `test` adds later.
    A disk with a `speed` has no power cuts."""

    def __init__(self, test: unittest.TestCase, size: int, kind: str = "ext4",
                 speed: slow_device.Speed | None = None) -> None:
        if not os.path.exists("/dev/loop-control") or not enter_own_mounts():
            test.skipTest("needs root and loop devices")
        if speed and not os.path.exists("/dev/fuse"):
            test.skipTest("needs FUSE")
        home = self._make_home(test)
        self.path = home / "mount"
        self.path.mkdir()
        self._image = home / "image"
        self._image.touch()
        os.truncate(self._image, size)
        make, self._options = (KINDS | _WITHOUT_POWER_CUTS)[kind]
        subprocess.run([*make, self._image], check=True)
        self._source = ([test.enterContext(slow_device.attached(self._image, speed))] if speed
                        else ["-o", "loop", self._image])
        try:
            self._mount()
        except subprocess.CalledProcessError:
            test.skipTest(f"cannot mount {kind} on a loop device")
        test.addCleanup(self._unmount)

    def _make_home(self, test: unittest.TestCase) -> Path:
        home = Path(tempfile.mkdtemp(prefix="etcdd-disk-"))
        test.addCleanup(shutil.rmtree, home)
        return home

    def _mount(self) -> None:
        subprocess.run(["mount", "-o", self._options, *self._source, self.path], check=True)

    def _unmount(self) -> None:
        subprocess.run(["umount", self.path], check=True)

    def cut_power(self) -> None:
        """Nothing reaches the device any more. What the kernel has not written is lost."""
        directory = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            device = os.fstat(directory).st_dev
            loop = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/loop/backing_file")
            # On any other file system the call would take the machine's own disk away.
            if not loop.exists() or not self._image.samefile(loop.read_text().strip()):
                raise RuntimeError(f"{self.path} is not this test's loop mount")
            fcntl.ioctl(directory, _SHUTDOWN, struct.pack("I", _WITHOUT_LOG_FLUSH))
        finally:
            os.close(directory)

    def restore_power(self) -> None:
        """Requires: no process uses the file system."""
        self._unmount()
        self._mount()


class ThinDisk(LoopDisk):
    """Like a thin volume, it takes a block from a pool when a file first writes to it."""

    def __init__(self, test: unittest.TestCase, size: int, kind: str) -> None:
        self._pool_bytes = size + (1 << 20)
        super().__init__(test, size, kind)
        # The journal and the other metadata keep their blocks, so only the data of files can fail.
        subprocess.run(["fallocate", "--length", str(size), self._image], check=True)
        subprocess.run(["fstrim", self.path], check=True)

    def _make_home(self, test: unittest.TestCase) -> Path:
        pool = super()._make_home(test)
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={self._pool_bytes}", "pool", pool],
                       check=True)
        test.addCleanup(subprocess.run, ["umount", "--lazy", pool], check=True)
        return pool

    @contextlib.contextmanager
    def _single_blocks(self) -> Iterator[None]:
        """A loop device reports success for a request of which only the first blocks fit."""
        device = self.path.stat().st_dev
        limit = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/queue/max_sectors_kb")
        before = limit.read_text()
        limit.write_text("4")
        try:
            yield
        finally:
            limit.write_text(before)

    @contextlib.contextmanager
    def full_pool(self) -> Iterator[None]:
        """Meanwhile, a write to a new block fails, although the file system has free space."""
        subprocess.run(["sync", "--file-system", self.path], check=True)
        with self._single_blocks(), tempfile.TemporaryFile(dir=self._image.parent) as filler:
            while free := shutil.disk_usage(self._image).free:
                with contextlib.suppress(OSError):  # the disk may take a block meanwhile
                    os.posix_fallocate(filler.fileno(), filler.seek(0, os.SEEK_END), free)
            yield
