#!/usr/bin/env python3
"""pending_updates.py SBOM: warns about each library in bundle.py's SBOM of which apt offers a newer
version. It reads the lists of the last `apt update`."""

import email
import json
import re
import subprocess
import sys
from pathlib import Path


def offered_versions(sources: set[str]) -> set[tuple[str, str]]:
    """Each of these source packages, with the version that `apt upgrade` would install."""
    installed = subprocess.check_output(
        ["dpkg-query", "-W", "-f", "${source:Package} ${binary:Package}\n"], text=True)
    packages = [package for source, package in map(str.split, installed.splitlines())
                if source in sources]
    records = subprocess.check_output(["apt-cache", "show", "--no-all-versions", *packages])
    offered = set()
    for record in map(email.message_from_bytes, records.strip().split(b"\n\n")):
        # "Source: NAME (VERSION)" leaves out what equals the binary package's fields.
        name, *version = re.findall(r"[^ ()]+", record.get("Source", record["Package"]))
        if name in sources:
            offered.add((name, version[0] if version else record["Version"]))
    return offered


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    sbom = json.loads(Path(sys.argv[1]).read_text("utf-8"))
    bundled = {each["name"]: each["version"] for each in sbom["components"]}
    pending = [(name, version) for name, version in sorted(offered_versions(set(bundled)))
               if subprocess.call(["dpkg", "--compare-versions", bundled[name], "ge", version])]
    for name, version in pending:
        print(f"warning: the binaries contain {name} {bundled[name]}, but apt offers {version}",
              file=sys.stderr)
    if pending:
        # An updated library can be older than the binaries, so the build would not notice it.
        print("To get these updates, run 'make clean', on Debian 12 also 'apt upgrade', and build "
              "again.", file=sys.stderr)


if __name__ == "__main__":
    main()
