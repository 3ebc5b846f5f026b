#!/usr/bin/env python3
"""tarball.py OUT BUNDLE...: writes into the folder OUT two tarballs for each result of bundle.py,
and SHA256SUMS. The second has etcd's name and folder name, which installers such as kubespray
expect. It adds etcdctl, which it builds with Go, the manual and the systemd unit."""

import gzip
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path
from typing import IO, Any, cast
from urllib.parse import quote

ROOT = Path(__file__).resolve().parents[1]
# Copies, not links: an installer may unpack or copy any one file.
ETCD_NAMES = {"etcdd": "etcd", "etcddutl": "etcdutl"}
MANUAL = ("*.md", "LICENSE", "docs/**/*", "docker/README.md", "docker/monitoring/*")
# What RHEL 9 has.
SYSTEM_LIBRARY = re.compile(r"ld-linux-.*|lib(c|m)\.so\.6|libresolv\.so\.2|libgcc_s\.so\.1")
NEWEST_SYMBOLS = {"GLIBC": [2, 34], "GCC": [11, 0]}


def unportable_needs(binary: Path) -> list[str]:
    """The libraries and symbol versions that the binary needs and RHEL 9 lacks."""
    text = subprocess.check_output(["readelf", "--wide", "--dynamic", "--version-info", binary],
                                   text=True, env={**os.environ, "LC_ALL": "C"})
    needs = [name for name in re.findall(r"\(NEEDED\).*\[(.*)\]", text)
             if not SYSTEM_LIBRARY.fullmatch(name)]
    for name in re.findall(r"Name: (\S+) +Flags:", text):
        known = re.fullmatch(r"(GLIBC|GCC)_([\d.]+)", name)
        if not known or [int(part) for part in known[2].split(".")] > NEWEST_SYMBOLS[known[1]]:
            needs.append(name)
    return needs


def go(architecture: str, *arguments: str | Path) -> str:
    return subprocess.check_output(
        [ROOT / "tests/go.sh", "--newest", *arguments], cwd=ROOT / "packaging/etcdctl", text=True,
        env={**os.environ, "GOOS": "linux", "GOARCH": architecture}).strip()


def add_etcdctl(folder: Path, architecture: str) -> list[dict[str, Any]]:
    """Builds etcdctl and copies the licenses of its modules. Returns them as SBOM components."""
    package = "go.etcd.io/etcd/etcdctl/v3"
    go(architecture, "build", "-o", folder / "etcdctl", package)
    listed = go(architecture, "list", "-deps", "-f",
                "{{with .Module}}{{.Path}} {{.Version}} {{.Dir}}{{end}}", package)
    modules = {tuple(line.split(" ", 2)) for line in listed.splitlines() if line}
    version, home = go(architecture, "env", "GOVERSION", "GOROOT").splitlines()
    modules.add(("stdlib", version.removeprefix("go"), home))
    components = []
    for name, version, source in sorted(modules):
        texts = [path for path in Path(source).iterdir() if path.is_file() and
                 re.match("LICEN[CS]E|COPYING|NOTICE|PATENTS", path.name, re.IGNORECASE)]
        if not texts:
            sys.exit(f"the Go module {name} has no license file in {source}")
        target = folder / "licenses/etcdctl" / name
        target.mkdir(parents=True, exist_ok=True)
        for path in texts:
            shutil.copyfile(path, target / path.name)
        components.append({"type": "library", "name": name, "version": version,
                           "purl": f"pkg:golang/{name}@{quote(version)}"})
    return components


def add_text_files(folder: Path) -> None:
    files = {path.relative_to(ROOT): path for pattern in MANUAL for path in ROOT.glob(pattern)
             if path.is_file()}
    files[Path("systemd/etcdd.service")] = ROOT / "cmd/etcdd/etcdd.service"
    files[Path("systemd/etcdd.conf")] = ROOT / "packaging/etcdd.sysusers"
    for name, path in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(path, folder / name)


def pack(folder: Path, tarball: Path, time: int) -> None:
    """The bytes depend on no clock, owner, umask or order of files on the disk."""
    def normalize(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.uid = entry.gid = 0
        entry.uname = entry.gname = "root"
        entry.mtime = time
        entry.mode = 0o755 if entry.isdir() or entry.mode & 0o100 else 0o644
        return entry

    with (tarball.open("wb") as file,
          gzip.GzipFile("", "wb", compresslevel=6, fileobj=file, mtime=0) as compressed,
          tarfile.open(fileobj=cast(IO[bytes], compressed), mode="w",
                       format=tarfile.GNU_FORMAT) as archive):
        archive.add(folder, folder.name, filter=normalize)  # in sorted order


def etcd_version() -> str:
    header = (ROOT / "server/config/version.h").read_text("utf-8")
    return header.split('kEtcdVersion = "')[1].split('"')[0]


def write_tarballs(bundle: Path, out: Path) -> list[Path]:
    sbom = json.loads((bundle / "sbom.cdx.json").read_text("utf-8"))
    facts = {each["name"]: each["value"] for each in sbom["metadata"]["properties"]}
    architecture = facts["etcdd:architecture"]
    release = sbom["metadata"]["component"]["version"].split("+")[0]
    for each in sbom["components"]:
        if not (bundle / f"licenses/{each['name']}.txt").exists():
            sys.exit(f"{bundle} lacks the license of {each['name']}: build it on a system whose "
                     "dpkg keeps /usr/share/doc/*/copyright")
    with tempfile.TemporaryDirectory(dir=out) as scratch:
        folder = Path(scratch, "files")
        shutil.copytree(bundle, folder)
        for binary, etcd_name in ETCD_NAMES.items():
            if needs := unportable_needs(folder / binary):
                sys.exit(f"{bundle / binary} would not run on RHEL 9: it needs {', '.join(needs)}")
            shutil.copy(folder / binary, folder / etcd_name)
        sbom["components"] += add_etcdctl(folder, architecture)
        (folder / "sbom.cdx.json").write_text(json.dumps(sbom, indent=2) + "\n", "utf-8")
        add_text_files(folder)
        tarballs = []
        for product in f"etcdd-v{release}", f"etcd-v{etcd_version()}":
            folder = folder.rename(folder.with_name(f"{product}-linux-{architecture}"))
            pack(folder, Path(scratch, "new"), int(facts["etcdd:source-time"]))
            tarballs.append(Path(scratch, "new").replace(out / f"{folder.name}.tar.gz"))
        return tarballs


def main() -> None:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    out, *bundles = (Path(argument).resolve() for argument in sys.argv[1:])
    out.mkdir(parents=True, exist_ok=True)
    tarballs = [path for bundle in bundles for path in write_tarballs(bundle, out)]
    (out / "SHA256SUMS").write_text("".join(
        f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.name}\n" for path in tarballs))
    print(*tarballs, sep="\n")


if __name__ == "__main__":
    main()
