#!/usr/bin/env python3
"""Collects what a static build ships: stripped binaries, the licenses of the libraries in them, and
an SBOM in CycloneDX format. cmake/install.cmake runs it on the machine that linked the binaries."""

import argparse
import json
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any
from urllib.parse import quote

# By Debian's source package. A library that is missing here stops the build: read its license.
LICENSES = {
    "abseil": "Apache-2.0", "boost1.81": "BSL-1.0", "bzip2": "bzip2-1.0.6", "c-ares": "MIT",
    "cli11": "BSD-3-Clause", "fmtlib": "MIT", "gcc-12": "GPL-3.0-or-later WITH GCC-exception-3.1",
    "grpc": "Apache-2.0", "jemalloc": "BSD-2-Clause", "libxcrypt": "LGPL-2.1-or-later",
    "libzstd": "BSD-3-Clause", "lz4": "BSD-2-Clause", "nghttp2": "MIT", "nlohmann-json3": "MIT",
    "node-chart.js": "MIT", "openssl": "Apache-2.0", "protobuf": "BSD-3-Clause", "pugixml": "MIT",
    "re2": "BSD-3-Clause", "rocksdb": "Apache-2.0", "snappy": "BSD-3-Clause", "spdlog": "MIT",
    "yaml-cpp": "MIT", "zlib": "Zlib",
}
LICENSES["gcc-12-cross"] = LICENSES["gcc-12"]
# Headers and the console's script leave no trace in the linker's map.
COMPILED_IN = ("/usr/include/CLI/CLI.hpp", "/usr/include/boost/asio.hpp", "/usr/include/fmt/core.h",
               "/usr/include/nlohmann/json.hpp", "/usr/include/spdlog/spdlog.h",
               "/usr/share/javascript/chart.js")
COMMON_LICENSES = ("Apache-2.0", "GPL-3", "LGPL-2.1")


def output(*command: str | Path) -> str:
    return subprocess.check_output(command, text=True).strip()


def linked_archives(binary: Path, compiler: str) -> set[str]:
    """The system's archives of which the linker took at least one object."""
    text = Path(f"{binary}.map").read_text("utf-8", "replace")
    # libc_nonshared.a is part of every dynamic link with glibc.
    names = set(re.findall(r"^/\S*/(lib[^/\s]+\.a)\(", text, re.MULTILINE)) - {"libc_nonshared.a"}
    if not names:
        sys.exit(f"{binary}.map names no archive")
    return {str(Path(output(compiler, f"-print-file-name={name}")).resolve()) for name in names}


def source_packages(files: set[str]) -> dict[str, tuple[str, str]]:
    """For each source package of these files: its version, and a binary package of it."""
    owners = {line.split(": ")[0] for line in output("dpkg-query", "-S", *files).splitlines()}
    rows = output("dpkg-query", "-W", "-f", "${source:Package} ${source:Version} ${Package}\n",
                  *owners)
    return {source: (version, package)
            for source, version, package in sorted(map(str.split, rows.splitlines()))}


def component(source: str, version: str) -> dict[str, Any]:
    if source not in LICENSES:
        sys.exit(f"the binaries contain {source}; add its license to {__file__}")
    return {"type": "library", "name": source, "version": version,
            "purl": f"pkg:deb/debian/{source}@{quote(version)}?arch=source&distro=debian-12",
            "licenses": [{"expression": LICENSES[source]}]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    for flag in "version", "time", "compiler", "strip":
        parser.add_argument(f"--{flag}", required=True)
    parser.add_argument("folder", type=Path)
    parser.add_argument("binaries", type=Path, nargs="+")
    flags = parser.parse_args()

    shutil.rmtree(flags.folder, ignore_errors=True)
    licenses = flags.folder / "licenses"
    (licenses / "common-licenses").mkdir(parents=True)
    for name in COMMON_LICENSES:
        shutil.copy(f"/usr/share/common-licenses/{name}", licenses / "common-licenses")
    shutil.copy(Path(__file__).with_name("NOTICE"), flags.folder)

    files = set(COMPILED_IN)
    for binary in flags.binaries:
        # The build id covers the debug information, which names the build's directory.
        output(flags.strip, "--remove-section=.note.gnu.build-id", "-o",
               flags.folder / binary.name, binary)
        files |= linked_archives(binary, flags.compiler)
    components = []
    for source, (version, package) in source_packages(files).items():
        components.append(component(source, version))
        text = Path(f"/usr/share/doc/{package}/copyright")
        if text.exists():
            shutil.copy(text, licenses / f"{source}.txt")
        else:  # Some containers have no such files. They can still build and test.
            print(f"warning: {text} is missing; do not distribute this build", file=sys.stderr)

    machine = output(flags.compiler, "-dumpmachine").split("-")[0]
    facts = {"architecture": {"x86_64": "amd64", "aarch64": "arm64"}.get(machine, machine),
             "source-time": flags.time}
    sbom = {"bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
            "metadata": {
                "component": {"type": "application", "name": "etcdd", "version": flags.version,
                              "licenses": [{"expression": "Apache-2.0"}]},
                "properties": [{"name": f"etcdd:{name}", "value": value}
                               for name, value in facts.items()]},
            "components": components}
    # Last: the build system takes this file as the sign of success.
    (flags.folder / "sbom.cdx.json").write_text(json.dumps(sbom, indent=2) + "\n", "utf-8")


if __name__ == "__main__":
    main()
