#!/usr/bin/env python3
"""release_files.py FOLDER PACKAGE...: the folder has the results of tarball.py. Adds the SBOM of
each tarball, the Debian packages, the Helm chart, and the sources of the bundled libraries that are
under the LGPL. Needs Debian 12."""

import json
import shutil
import sys
import tarfile
import tempfile
from pathlib import Path
from typing import Any

from debian_archive import Archive, ArchiveError
from tarball import ROOT, pack


class SourceArchive(Archive):
    def download_sources(self, packages: list[str], folder: Path) -> None:
        """Each package is NAME=VERSION. apt checks the files against the signed lists."""
        lines = [line.replace("deb ", "deb-src ", 1).replace("target=Packages", "target=Sources")
                 for line in self._sources]
        (self._folder / "sources.list").write_text("".join(lines), "utf-8")
        self._apt("apt-get", "update")
        self._apt("apt-get", "source", "--download-only", "--only-source", *packages, cwd=folder)


def extract_sbom(tarball: Path) -> dict[str, Any]:
    """Writes the SBOM beside its tarball, and returns it."""
    name = tarball.name.removesuffix(".tar.gz")
    with tarfile.open(tarball) as archive:
        file = archive.extractfile(f"{name}/sbom.cdx.json")
        if file is None:
            sys.exit(f"sbom.cdx.json in {tarball} is not a file")
        text = file.read()
    tarball.with_name(f"{name}.cdx.json").write_bytes(text)
    sbom: dict[str, Any] = json.loads(text)
    return sbom


def pack_lgpl_sources(sboms: list[dict[str, Any]], target: Path, time: int) -> None:
    packages = {f"{each['name']}={each['version']}" for sbom in sboms for each in sbom["components"]
                if any(one["expression"].startswith("LGPL") for one in each.get("licenses", []))}
    with tempfile.TemporaryDirectory() as scratch:
        folder = Path(scratch, target.name.removesuffix(".tar.gz"))
        folder.mkdir()
        try:
            SourceArchive(Path(scratch, "apt"), "amd64").download_sources(sorted(packages), folder)
        except ArchiveError as error:
            sys.exit(f"cannot download the sources of {', '.join(packages)}:\n{error}\n"
                     "If Debian has replaced that version, run 'make clean' and build again.")
        pack(folder, target, time)


def main() -> None:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    out, *packages = map(Path, sys.argv[1:])
    sboms = [extract_sbom(tarball) for tarball in out.glob("etcdd-v*-linux-*.tar.gz")]
    if not sboms:
        sys.exit(f"{out} has no tarball")
    metadata = sboms[0]["metadata"]
    version = metadata["component"]["version"].split("+")[0]
    facts = {each["name"]: each["value"] for each in metadata["properties"]}
    time = int(facts["etcdd:source-time"])
    for package in packages:
        # GitHub renames a file with a tilde, and SHA256SUMS would then not match its name.
        shutil.copyfile(package, out / package.name.replace("~", "."))
    pack(ROOT / "packaging/helm/etcdd", out / f"etcdd-{version}.tgz", time)
    pack_lgpl_sources(sboms, out / f"etcdd-v{version}-lgpl-sources.tar.gz", time)


if __name__ == "__main__":
    main()
