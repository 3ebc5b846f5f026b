#!/usr/bin/env python3
"""make new-release NEW_VERSION=X.Y.Z: sets the version, tests, builds and tags a release. It never
pushes. After a failure or an interruption, run it again: it skips the tests that have passed."""

import filecmp
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from set_version import ROOT, numbers, set_version

WORK = ROOT / "build/new-release"
# A file for each part that has passed, `tests` with ctest's passed tests, and the tested `commit`.
PASSED = WORK / "passed"
# A change of these files leaves the programs as they were tested.
TESTS_AND_DOCUMENTS = re.compile(r"tests/.*|docs/.*|.*\.md")
RELEASED_COMMITS = ROOT / "tests/e2e/testdata/released_commits.txt"


def git(*words: str | Path, cwd: Path = ROOT) -> str:
    return subprocess.check_output(["git", *words], cwd=cwd, text=True).strip()


def commit_version(version: str) -> str:
    """Returns the commit to release."""
    if git("tag", "--list", f"v{version}"):
        return git("rev-parse", f"v{version}^{{commit}}")
    set_version(version)
    if git("status", "--porcelain"):
        git("commit", "--all", "--message", f"Release {version}")
    return git("rev-parse", "HEAD")


def clone_of(commit: str, name: str) -> Path:
    """Keeps a clone of this commit, so that its build continues. Replaces any other."""
    clone = WORK / name
    complete = clone / ".git" / f"clone-of-{commit}"
    if not complete.exists():
        if clone.exists():
            shutil.rmtree(clone)
        git("clone", "--quiet", "--no-checkout", ROOT, clone)
        git("checkout", "--quiet", "--detach", commit, cwd=clone)
        complete.touch()
    return clone


def run_once(clone: Path, passed: Path, *command: str) -> None:
    state = "has passed already" if passed.exists() else "starts"
    print(f"== {shlex.join(command)} in {clone} {state}", flush=True)
    if not passed.exists():
        subprocess.run(command, cwd=clone, check=True)
        passed.touch()


def clone_to_test(commit: str) -> Path:
    """Keeps the results and the build of an earlier commit that has the same product."""
    clone, tested = WORK / "test", PASSED / "commit"
    changes = subprocess.run(
        ["git", "diff", "--name-only", "--no-renames", tested.read_text("utf-8").strip(), commit],
        cwd=ROOT, capture_output=True, text=True, check=False) if tested.exists() else None
    if not changes or changes.returncode or not all(
            map(TESTS_AND_DOCUMENTS.fullmatch, changes.stdout.splitlines())):
        for folder in filter(Path.exists, (PASSED, clone)):
            shutil.rmtree(folder)
    git("init", "--quiet", clone)
    git("fetch", "--quiet", "--tags", ROOT, commit, cwd=clone)
    git("checkout", "--quiet", "--force", "--detach", commit, cwd=clone)
    PASSED.mkdir(exist_ok=True)
    tested.write_text(commit, "utf-8")
    return clone


def test(commit: str, parts: list[str]) -> None:
    clone = clone_to_test(commit)
    os.environ["ETCDD_PASSED_TESTS"] = str(PASSED / "tests")
    # The tests look for their optional outside data beside the clone.
    (WORK / "shared").unlink(missing_ok=True)
    (WORK / "shared").symlink_to(ROOT.parent / "shared")
    run_once(clone, PASSED / "ci", ".ci/run")
    failed = []
    for part in parts:
        try:
            run_once(clone, PASSED / part, "make", part)
        except subprocess.CalledProcessError:
            failed.append(part)  # the parts take hours, so one run finds all that fail
    if failed:
        raise subprocess.CalledProcessError(1, ["make", *failed])


def build(commit: str, tag: str, name: str) -> Path:
    """Returns the folder with the files. Only the clone gets the tag, so a failure leaves none."""
    clone = clone_of(commit, name)
    git("update-ref", f"refs/tags/{tag}", commit, cwd=clone)
    run_once(clone, clone / ".git/passed-files", "make", "release-files", f"RELEASE_TAG={tag}")
    return clone / "build/publish"


def compare_tarballs(tag: str, first: Path, second: Path) -> None:
    for architecture in "amd64", "arm64":
        name = f"etcdd-{tag}-linux-{architecture}.tar.gz"
        if not filecmp.cmp(first / name, second / name, shallow=False):
            sys.exit(f"the build is not reproducible: {name} differs in {first} and {second}.\n"
                     "If Debian has updated a package between the builds, delete both clones and "
                     "run this command again.")


def add_to_upgrade_tests(commit: str, tag: str, files: Path) -> None:
    short, listed = commit[:8], RELEASED_COMMITS.read_text("utf-8")
    if short in listed.split():
        return
    sample = RELEASED_COMMITS.with_name(f"{short}.tar.xz")
    with tempfile.TemporaryDirectory(dir=WORK) as scratch:
        subprocess.run(["tar", "-xzf", files / f"etcdd-{tag}-linux-amd64.tar.gz",
                        "--strip-components=1"], cwd=scratch, check=True)
        subprocess.run(["env", f"ETCDD_BINARY={scratch}/etcdd",
                        f"ETCDDUTL_BINARY={scratch}/etcddutl", ROOT / "tests/e2e/run.py", "sample",
                        sample.name], cwd=scratch, check=True)
        shutil.move(Path(scratch, sample.name), sample)
    RELEASED_COMMITS.write_text(f"{listed}{short}\n", "utf-8")
    git("add", sample)
    git("commit", "--message", f"Add {tag} to the upgrade tests", "--", sample, RELEASED_COMMITS)


def release(version: str, parts: list[str]) -> None:
    numbers(version)  # refuses any other text
    if changes := git("status", "--porcelain"):
        sys.exit(f"commit or remove these changes first:\n{changes}")
    git("var", "GIT_COMMITTER_IDENT")  # fails at once if git cannot commit or tag
    tag = f"v{version}"
    commit = commit_version(version)
    test(commit, parts)
    files = build(commit, tag, "first")
    compare_tarballs(tag, files, build(commit, tag, "second"))
    if not git("tag", "--list", tag):
        git("tag", "--annotate", "--message", f"etcdd {version}", tag, commit)
    add_to_upgrade_tests(commit, tag, files)
    print(f"{tag} is tagged, and its files are in {files}.\n"
          f"Nothing was pushed. To publish, run: git push --atomic origin HEAD {tag}")


def main() -> None:
    if len(sys.argv) < 3 or not sys.argv[1]:
        sys.exit(__doc__)
    try:
        release(sys.argv[1], sys.argv[2:])
    except subprocess.CalledProcessError as error:
        sys.exit(f"'{shlex.join(map(str, error.cmd))}' failed. Fix the cause, commit any change, "
                 f"and run 'make new-release NEW_VERSION={sys.argv[1]}' again.")


if __name__ == "__main__":
    main()
