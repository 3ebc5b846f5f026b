"""A member on a disk that fails at a chosen call (tests/faulty_disk)."""

import collections
import contextlib
import os
import pathlib
import shutil

KILL = "kill"              # the process dies before the call
POWER = "power"            # and all that was not synced is lost
POWER_TORN = "power-torn"  # but names stay, and half of a write
FULL = "full"              # this call and all later writes fail with ENOSPC
ERROR = "error"            # this one call fails with EIO
QUOTA = "quota"            # this one call fails with EDQUOT
CRASHES = (KILL, POWER, POWER_TORN)

# `site` is an act and a file, such as "sync ./data/member/snap/etcdd.db/N.sst". The fault strikes
# at the `call`-th time, from 1.
Fault = collections.namedtuple("Fault", "kind site call")


def kinds_at(site):
    """The faults that make a difference there."""
    act = site.split()[0]
    if act in ("open", "read"):
        return (ERROR,)
    return (*CRASHES, ERROR) if act in ("remove", "truncate") else (*CRASHES, ERROR, FULL)


class FaultyDisk:
    """Gives a member that has not run yet its data directory."""

    def __init__(self, of):
        self.member = of
        self.root = os.path.join(os.path.realpath(of.scratch), "disk")
        os.mkdir(self.root)
        of.data_dir = os.path.join(self.root, "data")
        self._trace = pathlib.Path(self.root + ".trace")

    def launch(self, fault):
        """Starts the member. Without a fault, the disk counts its calls for `sites`."""
        self._trace.write_text("")
        kind, site, call = fault or ("", "", 0)
        self.member.launch(env={
            **os.environ, "LD_PRELOAD": os.environ["FAULTY_DISK_LIBRARY"],
            "FAULTY_DISK_ROOT": self.root, "FAULTY_DISK_FAULT": kind, "FAULTY_DISK_SITE": site,
            "FAULTY_DISK_CALL": str(call)})

    def sites(self):
        """How many calls each site had."""
        return collections.Counter(self._trace.read_text().splitlines())

    def struck(self):
        """Whether the member came to the call of the fault."""
        return self._trace.read_text() != ""

    @contextlib.contextmanager
    def stall(self, pattern):
        """Calls hang whose site matches the shell pattern. Yields a function that lists them."""
        hung = pathlib.Path(self.root + ".stalled")
        hung.write_text("")
        os.symlink(pattern, self.root + ".stall")
        try:
            yield lambda: hung.read_text().splitlines()
        finally:
            os.remove(self.root + ".stall")

    def restore_power(self):
        """After the member has ended: its directory is what a power loss left, if there was one."""
        shutil.rmtree(self.root + ".kept", ignore_errors=True)
        if os.path.exists(self.root + ".after"):
            shutil.rmtree(self.root)
            os.rename(self.root + ".after", self.root)
