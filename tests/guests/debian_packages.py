"""The Debian packages under test, and those of releases."""

import os
import pathlib
import re
import shutil
import subprocess

import guest_image
import released

# The commit of each, and the programs that the tests take from it.
_RELEASES = {"1.1.0": ("af3e69cc", ["etcdd"]), "1.3.0": ("1bfefc37", ["etcdd", "etcddutl"])}
_SCRIPTS = {"etcdd": "packaging/debian", "etcd-is-etcdd": "packaging/debian/names"}


def built():
    """The newest file of each package that `make package` has written."""
    folder = pathlib.Path(os.environ.get("ETCDD_PACKAGES", guest_image.ROOT / "build/packages"))
    found = [sorted(folder.glob(f"{name}_*.deb"), key=os.path.getmtime) for name in _SCRIPTS]
    assert all(found), f"{folder} lacks a package. Run: make package"
    return [files[-1] for files in found]


def released_text(path, version="1.1.0"):
    """None if that release did not have the file."""
    commit, _ = _RELEASES[version]
    return subprocess.run(["git", "-C", guest_image.ROOT, "show", f"{commit}:{path}"],
                          capture_output=True, text=True, check=False).stdout or None


def _repack(folder, version):
    commit, programs = _RELEASES[version]
    for (name, scripts), package in zip(_SCRIPTS.items(), built()):
        tree = folder / name
        subprocess.run(["dpkg-deb", "--raw-extract", package, tree], check=True)
        files = {f"DEBIAN/{script.name}": f"{scripts}/{script.name}"
                 for script in tree.glob("DEBIAN/p*")}
        if name == "etcdd":
            for program in programs:
                shutil.copy(released.program(commit, program), tree / "usr/bin" / program)
            files |= {"usr/lib/systemd/system/etcdd.service": "cmd/etcdd/etcdd.service",
                      "usr/lib/sysusers.d/etcdd.conf": "packaging/etcdd.sysusers",
                      "etc/default/etcdd": "packaging/debian/etcdd.default"}
        for place, source in files.items():
            if text := released_text(source, version):
                (tree / place).write_text(text.replace("/usr/local/bin/", "/usr/bin/"))
            else:
                (tree / place).unlink()
        control = tree / "DEBIAN/control"
        control.write_text(re.sub(r"(?m)(^Version: |etcdd \(>= )[^)\n]*", rf"\g<1>{version}",
                                  control.read_text()))
        subprocess.run(["dpkg-deb", "-Zzstd", "--build", tree, folder], check=True)
        shutil.rmtree(tree)


def of_release(version="1.1.0"):
    """The built packages with the programs, unit, settings and scripts of that release."""
    folder = guest_image.cached(_RELEASES[version][0], lambda folder: _repack(folder, version))
    return [next(folder.glob(f"{name}_*.deb")) for name in _SCRIPTS]
