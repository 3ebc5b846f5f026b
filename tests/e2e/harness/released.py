"""The programs of the previous release of etcdd, and what all releases have stored."""

import functools
import pathlib
import subprocess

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


def sample(name):
    """The archive of testdata/ with this name."""
    return _E2E / "testdata" / f"{name}.tar.xz"
