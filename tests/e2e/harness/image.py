"""The container image of the programs under test."""

import os
import pathlib
import platform
import shutil
import subprocess
import sys
import tempfile
import unittest

import tarball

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


def base(release=RELEASE):
    """The image of that Debian. Raises AssertionError where none can be had."""
    return run(str(ROOT / "docker" / "base-image.sh"), release)


def build(tag):
    """Makes the image that users get, from the tarball under test. Raises AssertionError without a
    base image. The second tag keeps all layers in Docker's cache for the next test.
    ETCDD_IMAGE_UNDER_TEST names a finished image to use instead."""
    if finished := os.environ.get("ETCDD_IMAGE_UNDER_TEST"):
        run("docker", "tag", finished, tag)
        return
    with tempfile.TemporaryDirectory(prefix="etcdd-image-") as context:
        shutil.copytree(ROOT / "docker", f"{context}/docker")
        shutil.copy(tarball.path(), f"{context}/etcdd.tar.gz")
        run("docker", "build", "--build-arg", f"BASE_IMAGE={base('bookworm')}", "--build-arg",
            "TARBALL=etcdd.tar.gz", "--file", "docker/Dockerfile", "--tag", tag, "--tag",
            "etcdd-under-test", ".", cwd=context)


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
