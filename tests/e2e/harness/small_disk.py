"""File systems of their own for data directories, which tests fill up. They need root."""

import contextlib
import errno
import os
import shutil
import subprocess


def mount(directory, megabytes):
    """Whether there is one of this size now at `directory`, which is made if need be."""
    os.makedirs(directory, exist_ok=True)
    return subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={megabytes}m", "tmpfs", directory],
                          stderr=subprocess.DEVNULL, check=False).returncode == 0


def unmount(directory):
    """Requires: nobody uses it any more. What a member could not remove for it goes as well."""
    subprocess.run(["umount", directory], check=True)
    shutil.rmtree(directory, ignore_errors=True)


def fill(directory, free_kib):
    """Takes all room but so much. Removing the file that is returned gives it back."""
    ballast = os.path.join(directory, "ballast")
    with open(ballast, "wb") as file:
        while True:
            disk = os.statvfs(directory)
            try:
                os.posix_fallocate(file.fileno(), 0,
                                   max(disk.f_bavail * disk.f_bsize - (free_kib << 10), 1))
                return ballast
            except OSError as error:  # somebody was quicker
                if error.errno != errno.ENOSPC:
                    raise


def grow(ballast):
    """Lets the file from `fill` take the space that has become free since."""
    with open(ballast, "ab") as file, contextlib.suppress(OSError):
        disk = os.statvfs(ballast)
        os.posix_fallocate(file.fileno(), file.tell(), disk.f_bavail * disk.f_bsize)
