"""The released versions of etcdd: their programs, and what they stored."""

import functools
import pathlib
import subprocess

_E2E = pathlib.Path(__file__).resolve().parents[1]
# The oldest comes first. `make new-release` appends to the file.
COMMITS = tuple((_E2E / "testdata/released_commits.txt").read_text("utf-8").split())


def since(commit):
    """Returns this release and all later ones."""
    return COMMITS[COMMITS.index(commit):]


@functools.cache
def program(commit, name="etcdd"):
    return subprocess.run([_E2E / "build_released.sh", commit, name], stdout=subprocess.PIPE,
                          text=True, check=True).stdout.strip()


def sample(name):
    """The archive of testdata/ with this name."""
    return _E2E / "testdata" / f"{name}.tar.xz"
