"""The container image of the programs under test."""

import os
import pathlib
import platform
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

import backup_case
import member

ROOT = pathlib.Path(__file__).resolve().parents[3]
OWN_RELEASE = platform.freedesktop_os_release()["VERSION_CODENAME"]
# The release of Debian that the programs are for.
RELEASE = os.environ.get("ETCDD_DEBIAN", OWN_RELEASE)
_SKIPPED = 77  # SKIP_RETURN_CODE in CMakeLists.txt


def run(*command, **options):
    """Runs a command to its end and returns what it prints; fails with all its words."""
    done = subprocess.run(command, capture_output=True, text=True, check=False, **options)
    if done.returncode != 0:
        raise AssertionError(f"{command}: exit {done.returncode}\n{done.stdout}{done.stderr}")
    return done.stdout.strip()


def works(*command):
    return shutil.which(command[0]) is not None and subprocess.run(
        command, capture_output=True, check=False).returncode == 0


def compose_command():
    """Docker Compose as this machine has it, or None."""
    for command in (["docker", "compose"], ["docker-compose"]):
        if works(*command, "version"):
            return command
    return None


def base():
    """The image of that Debian. Raises AssertionError where none can be had."""
    return run(str(ROOT / "docker" / "base-image.sh"), RELEASE)


def _dockerfile(programs):
    """docker/Dockerfile, with the image `programs` in the place of the stage that compiles."""
    text, count = re.subn(r"^FROM \S+ AS builder\n.*?(?=^FROM )", f"FROM {programs} AS builder\n",
                          (ROOT / "docker" / "Dockerfile").read_text(), flags=re.M | re.S)
    assert count == 1, "docker/Dockerfile has no stage `builder`"
    return text


def build(tag):
    """Makes the image that users get, with the binaries under test. Raises AssertionError without a
    base image."""
    programs = f"{tag}-programs"
    with tempfile.TemporaryDirectory(prefix="etcdd-image-") as scratch:
        run("strip", "-o", "etcdd", os.path.abspath(member.etcdd_binary()), cwd=scratch)
        run("strip", "-o", "etcddutl", os.path.abspath(backup_case.utl_binary()), cwd=scratch)
        run("tar", "--owner=0", "--group=0", "-cf", "all.tar", "etcdd", "etcddutl", cwd=scratch)
        run("docker", "import", "all.tar", programs, cwd=scratch)
    try:
        run("docker", "build", "--build-arg", f"BASE_IMAGE={base()}", "--file", "-", "--tag", tag,
            ".", cwd=ROOT, input=_dockerfile(programs))
    finally:
        remove(programs)


def remove(tag):
    subprocess.run(["docker", "rmi", "--force", tag], capture_output=True, check=False)


def main():
    """Runs the tests of the calling program, or skips all where containers cannot run."""
    reason = None
    if not works("docker", "info"):
        reason = "no Docker engine answers `docker info`"
    elif compose_command() is None:
        reason = "neither `docker compose` nor docker-compose is installed"
    if reason is not None:
        print(reason, file=sys.stderr)
        sys.exit(_SKIPPED)
    base()
    unittest.main(module="__main__")
