"""The programs of the previous release of etcdd, and what all releases have stored."""

import functools
import json
import pathlib
import re
import subprocess
import tarfile

_E2E = pathlib.Path(__file__).resolve().parents[1]
# The oldest comes first. `make new-release` appends to the file.
COMMITS = tuple((_E2E / "testdata/released_commits.txt").read_text("utf-8").split())
# It may have the same version number as the sources.
PREVIOUS = COMMITS[-1]


@functools.cache
def program(name="etcdd"):
    """The path of the previous release's etcdd or etcddutl."""
    return subprocess.run([_E2E / "build_released.sh", name], stdout=subprocess.PIPE,
                          text=True, check=True).stdout.strip()


def version():
    """The previous release's X.Y.Z."""
    said = subprocess.check_output([program(), "--version"], text=True)
    return re.search(r"etcdd Version: ([0-9.]+)", said)[1]


def sample(name):
    """The archive of testdata/ with this name."""
    return _E2E / "testdata" / f"{name}.tar.xz"


def unpack(name, folder):
    """Unpacks a sample, and returns the facts that were recorded when it was made."""
    with tarfile.open(sample(name)) as archive:
        archive.extractall(folder)
    return json.loads(pathlib.Path(folder, "expected.json").read_text("utf-8"))
