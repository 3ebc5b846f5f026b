#!/usr/bin/env python3
"""libraries.py FOLDER: unpacks Debian 13's packages of packages-libraries.txt into the folder,
whose name is the architecture, such as build/libraries/amd64. It downloads nothing if the folder
has these packages already."""

import fcntl
import json
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from debian_archive import (MIRROR_VARIABLE, SECURITY_MIRROR_VARIABLE, Archive, ArchiveError,
                            Package)

LIST = Path(__file__).resolve().parents[1] / "packages-libraries.txt"
# In the folder: the list, and for each package its source package, version and files.
MANIFEST = "packages.json"
# The compiler and its runtime libraries are the host's. Only libstdc++.a comes from Debian 13.
COMPILER_PARTS = ("libgcc-", "libstdc++6")
REMEDY = f"""etcdd needs Debian 13's libraries, and could not download them. Nothing has changed.
- If the network or the mirror is down, run make again later.
- If your mirror lacks Debian 13 (trixie), set {MIRROR_VARIABLE} and
  {SECURITY_MIRROR_VARIABLE} to the URLs of mirrors that have it.
- If a signature is not valid, check the clock, and upgrade the package debian-archive-keyring.
- Without a network, copy the folder build/libraries from a clone on another machine."""


def listed_names() -> list[str]:
    return [line.split("|")[-1] for line in LIST.read_text("utf-8").splitlines()
            if line and not line.startswith("#")]


def read_manifest(folder: Path) -> dict[str, Any]:
    manifest: dict[str, Any] = json.loads((folder / MANIFEST).read_text("utf-8"))
    return manifest


def with_their_parts(archive: Archive, names: list[str]) -> list[Package]:
    """Adds what each package needs from its own source package. That is the shared library, which
    CMake's configuration files look for, and often the license."""
    packages = archive.packages(names)
    if missing := set(names) - {package.name for package in packages}:
        raise ArchiveError(f"the mirror has no package {', '.join(sorted(missing))}")
    sources = {package.source for package in packages}
    needed = {name for package in packages for name in package.dependencies} - set(names)
    parts = archive.packages(sorted(needed)) if needed else []
    return packages + [part for part in parts
                       if part.source in sources and not part.name.startswith(COMPILER_PARTS)]


def unpack(file: Path, folder: Path) -> list[str]:
    """Returns the names of the files. They get today's time, so that a build sees them as new."""
    with subprocess.Popen(["dpkg-deb", "--fsys-tarfile", file], stdout=subprocess.PIPE) as reader:
        names = subprocess.check_output(
            ["tar", "--extract", "--verbose", "--touch", "--no-same-owner", "--directory", folder],
            stdin=reader.stdout, text=True)
    if reader.returncode != 0:
        sys.exit(f"cannot unpack {file.name}")
    return [name.removeprefix("./") for name in names.splitlines() if not name.endswith("/")]


def relocate(folder: Path) -> None:
    """Some of Debian's CMake files, such as Snappy's, expect the libraries in /usr."""
    for file in folder.glob("usr/lib/*/cmake/*/*.cmake"):
        text = file.read_text("utf-8")
        file.write_text(text.replace('"/usr', '"${CMAKE_FIND_ROOT_PATH}/usr'), "utf-8")


def fetch(names: list[str], folder: Path) -> None:
    """Replaces the folder by renames, so an interrupted run leaves no incomplete one."""
    scratch = folder.with_name("scratch")
    shutil.rmtree(scratch, ignore_errors=True)  # from a run that was killed
    try:
        archive = Archive(scratch / "apt", folder.name)
        packages = with_their_parts(archive, names)
        files = archive.download([package.name for package in packages])
        new = scratch / "new"
        new.mkdir()
        with ThreadPoolExecutor() as threads:
            unpacked = {name: threads.submit(unpack, file, new) for name, file in files.items()}
        rows = {package.name: {"source": package.source, "version": package.source_version,
                               "files": unpacked[package.name].result()}
                for package in packages}
        relocate(new)
        (new / MANIFEST).write_text(json.dumps({"listed": names, "packages": rows}), "utf-8")
        if folder.exists():
            folder.rename(scratch / "old")
        new.rename(folder)
    finally:
        shutil.rmtree(scratch, ignore_errors=True)


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    folder = Path(sys.argv[1]).absolute()
    folder.parent.mkdir(parents=True, exist_ok=True)
    names = listed_names()
    with open(folder.parent / "lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if (folder / MANIFEST).exists() and read_manifest(folder)["listed"] == names:
            return
        print(f"downloading Debian 13's libraries into {sys.argv[1]}", flush=True)
        try:
            fetch(names, folder)
        except ArchiveError as error:
            sys.exit(f"{error}\n\n{REMEDY}")


if __name__ == "__main__":
    main()
