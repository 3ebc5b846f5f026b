"""File systems of their own for data directories, which tests fill up. They need root."""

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
    with open(ballast, "wb"):
        grow(ballast, free_kib)
    return ballast


def grow(ballast, free_kib=0):
    """Lets the file from `fill` take the space that has become free since."""
    with open(ballast, "ab") as file:
        # ext4 and XFS refuse a part of what they show as free, and somebody may be quicker.
        step = 1 << 40
        while True:
            disk = os.statvfs(ballast)
            step = min(step, disk.f_bavail * disk.f_bsize - (free_kib << 10))
            if step < disk.f_bsize:
                return
            try:
                os.posix_fallocate(file.fileno(), file.seek(0, os.SEEK_END), step)
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise
                step //= 2


def use_up_inodes(directory):
    """Makes empty files until that fails. A full XFS still has room for a few."""
    for number in range(100_000):
        try:
            os.close(os.open(os.path.join(directory, f"empty-{number}"), os.O_CREAT))
        except OSError as error:
            if error.errno != errno.ENOSPC:
                raise
            return
    raise AssertionError(f"{directory} is not full")
