"""The tarball of the binaries under test, or the one that ETCDD_TARBALL names."""

import fcntl
import os
import pathlib
import subprocess
import unittest

import member

ROOT = pathlib.Path(__file__).resolve().parents[3]


def bundle():
    """What the build has collected for the tarball."""
    build = pathlib.Path(member.etcdd_binary()).resolve().parents[2]
    if not (build / "bundle").exists():
        raise unittest.SkipTest("no tarball: it needs a static build on Debian 12")
    return build / "bundle"


def write(folder):
    """Makes both tarballs and SHA256SUMS in the folder. Returns the one with etcdd's name."""
    return pathlib.Path(subprocess.check_output([ROOT / "packaging/tarball.py", folder, bundle()],
                                                text=True).splitlines()[0])


def path():
    """Tests share one tarball: the first makes it, and the others wait."""
    if "ETCDD_TARBALL" in os.environ:
        return pathlib.Path(os.environ["ETCDD_TARBALL"]).resolve()
    folder = bundle() / "../tarball-under-test"
    folder.mkdir(exist_ok=True)
    inputs = bundle() / "sbom.cdx.json", ROOT / "packaging/tarball.py"
    sums = folder / "SHA256SUMS"
    with open(folder / "lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not sums.exists() or any(each.stat().st_mtime > sums.stat().st_mtime for each in inputs):
            write(folder)
        return (folder / sums.read_text("ascii").split()[1]).resolve()


def unpack(folder):
    """Unpacks it into the folder. Returns the folder in there that is named as the tarball."""
    subprocess.run(["tar", "-xzf", path(), "-C", folder], check=True)
    return pathlib.Path(folder, path().name.removesuffix(".tar.gz"))
