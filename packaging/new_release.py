#!/usr/bin/env python3
"""make new-release NEW_VERSION=X.Y.Z: sets the version, tests, builds and tags a release. It never
pushes. After a failure, it starts from the beginning."""

import shlex
import shutil
import subprocess
import sys
import time
from pathlib import Path

from set_version import ROOT, numbers, set_version

WORK = ROOT / "build/new-release"
CLONE = WORK / "clone"
FILES = CLONE / "build/publish"
RELEASED_COMMITS = ROOT / "tests/e2e/testdata/released_commits.txt"


def git(*words: str | Path, cwd: Path = ROOT) -> str:
    return subprocess.check_output(["git", *words], cwd=cwd, text=True).strip()


def commit_version(version: str) -> str:
    """Returns the commit to release."""
    set_version(version)
    if git("status", "--porcelain"):
        git("commit", "--all", "--message", f"Release {version}")
    return git("rev-parse", "HEAD")


def make_clone(commit: str, tag: str) -> None:
    """Only the clone gets the tag here, so a failure leaves none."""
    if WORK.exists():
        shutil.rmtree(WORK)
    git("clone", "--quiet", "--no-checkout", ROOT, CLONE)
    git("checkout", "--quiet", "--detach", commit, cwd=CLONE)
    git("update-ref", f"refs/tags/{tag}", commit, cwd=CLONE)
    # The tests look for their optional outside data beside the clone.
    (WORK / "shared").symlink_to(ROOT.parent / "shared")


def test_and_build(tag: str) -> None:
    # As in CI, a warning or an unexpected skip is a failure.
    strict = ["CI=true", "WERROR=ON"]
    # The build containers have their compiler cache there. So the release trusts no older cache,
    # and its files reuse the objects that CI has tested.
    cache = f"CCACHE_DIR={CLONE}/build/bookworm/ccache"
    minutes = []
    try:
        for command in ([".ci/run"],
                        ["make", "sanitize", *strict],
                        ["make", "release-files", f"RELEASE_TAG={tag}", "WERROR=ON"],
                        ["make", "test-release-files", *strict],
                        ["make", "test-release-rest", *strict]):
            print(f"== {shlex.join(command)} in {CLONE}", flush=True)
            start = time.monotonic()
            subprocess.run(["env", "-u", "ETCDD_SEED", cache, *command], cwd=CLONE, check=True)
            minutes.append(f"{(time.monotonic() - start) / 60:8.1f}  {' '.join(command[:2])}")
    finally:
        print("", " minutes  step of the release", *minutes, sep="\n", flush=True)


def write_sample(commit: str, tag: str) -> Path:
    """A data directory that the released binary has written, for the tests of later releases."""
    sample = WORK / f"{commit[:8]}.tar.xz"
    subprocess.run(["tar", "-xzf", FILES / f"etcdd-{tag}-linux-amd64.tar.gz"], cwd=WORK, check=True)
    programs = WORK / f"etcdd-{tag}-linux-amd64"
    subprocess.run(["env", f"ETCDD_BINARY={programs}/etcdd", f"ETCDDUTL_BINARY={programs}/etcddutl",
                    CLONE / "tests/e2e/run.py", "sample", sample], check=True)
    return sample


def add_to_upgrade_tests(commit: str, tag: str, sample: Path) -> None:
    kept = shutil.copy(sample, RELEASED_COMMITS.parent)
    with RELEASED_COMMITS.open("a", encoding="utf-8") as commits:
        print(commit[:8], file=commits)
    git("add", kept)
    git("commit", "--message", f"Add {tag} to the upgrade tests", "--", kept, RELEASED_COMMITS)


def release(version: str) -> None:
    numbers(version)  # refuses any other text
    tag = f"v{version}"
    if git("tag", "--list", tag):
        sys.exit(f"{tag} is released already. Choose a higher version")
    if changes := git("status", "--porcelain"):
        sys.exit(f"commit or remove these changes first:\n{changes}")
    git("var", "GIT_COMMITTER_IDENT")  # fails at once if git cannot commit or tag
    commit = commit_version(version)
    make_clone(commit, tag)
    test_and_build(tag)
    sample = write_sample(commit, tag)
    git("tag", "--annotate", "--message", f"etcdd {version}", tag, commit)
    add_to_upgrade_tests(commit, tag, sample)
    print(f"{tag} is tagged, and its files are in {FILES}.\n"
          f"Nothing was pushed. To publish, run: git push --atomic origin HEAD {tag}")


def main() -> None:
    if len(sys.argv) != 2 or not sys.argv[1]:
        sys.exit(__doc__)
    try:
        release(sys.argv[1])
    except subprocess.CalledProcessError as error:
        sys.exit(f"'{shlex.join(map(str, error.cmd))}' failed. Fix the cause, commit any change, "
                 f"and run 'make new-release NEW_VERSION={sys.argv[1]}' again.")


if __name__ == "__main__":
    main()
