"""Debian 13's Patroni 4, which runs on Debian 12 as well."""

import functools
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DOWNLOAD = """import debian_archive, pathlib, sys
print(debian_archive.Archive(pathlib.Path(sys.argv[1]), "amd64").download(["patroni"])["patroni"])
"""


@functools.cache
def root():
    """The folder into which its package is unpacked."""
    folder = ROOT / "build/ecosystem/patroni-trixie"
    if not folder.exists():
        folder.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=folder.parent) as scratch:
            package = subprocess.check_output([sys.executable, "-Bc", DOWNLOAD, f"{scratch}/apt"],
                                              cwd=ROOT / "packaging", text=True).strip()
            subprocess.run(["dpkg-deb", "-x", package, f"{scratch}/new"], check=True)
            Path(scratch, "new").rename(folder)
    return folder


def modules():
    return str(root() / "usr/lib/python3/dist-packages")
