"""Real file systems on loop devices, which tests fill up and cut the power of. They need root."""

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

import slow_device

_EXT4 = ["mkfs.ext4", "-q", "-m0", "-b4096"]
# The command that makes each kind, and its mount options.
KINDS = {"ext4": (_EXT4, "noinit_itable"),
         "ext4-writeback": (_EXT4, "noinit_itable,data=writeback"),
         "xfs": (["mkfs.xfs", "-q"], "defaults")}
# ioctl_xfs_goingdown(2); ext4 has the same numbers.
_SHUTDOWN = 0x8004587D
_WITHOUT_LOG_FLUSH = 2
_CLONE_NEWNS = 0x20000


@functools.cache
def _enter_own_mounts() -> bool:
    """Otherwise another test's new namespace copies a mount, and keeps it alive after a cut."""
    if ctypes.CDLL(None).unshare(_CLONE_NEWNS) != 0:
        return False
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    return True


class LoopDisk:
    """A new file system at `path`. It is removed after the cleanups that `test` adds later.
    A disk with a `speed` has no power cuts."""

    def __init__(self, test: unittest.TestCase, size: int, kind: str = "ext4",
                 speed: slow_device.Speed | None = None) -> None:
        if not os.path.exists("/dev/loop-control") or not _enter_own_mounts():
            test.skipTest("needs root and loop devices")
        if speed and not os.path.exists("/dev/fuse"):
            test.skipTest("needs FUSE")
        home = Path(tempfile.mkdtemp(prefix="etcdd-disk-"))
        test.addCleanup(shutil.rmtree, home)
        self.path = home / "mount"
        self.path.mkdir()
        self._image = home / "image"
        self._image.touch()
        os.truncate(self._image, size)
        make, self._options = KINDS[kind]
        subprocess.run([*make, self._image], check=True)
        self._source = ([test.enterContext(slow_device.attached(self._image, speed))] if speed
                        else ["-o", "loop", self._image])
        try:
            self._mount()
        except subprocess.CalledProcessError:
            test.skipTest(f"cannot mount {kind} on a loop device")
        test.addCleanup(self._unmount)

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
