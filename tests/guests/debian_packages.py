"""The Debian packages under test, and those of the previous release."""

import os
import pathlib
import re
import shutil
import subprocess

import guest_image
import released

_SCRIPTS = {"etcdd": "packaging/debian", "etcd-is-etcdd": "packaging/debian/names"}


def built():
    """The newest file of each package that `make package` has written."""
    folder = pathlib.Path(os.environ.get("ETCDD_PACKAGES", guest_image.ROOT / "build/packages"))
    found = [sorted(folder.glob(f"{name}_*.deb"), key=os.path.getmtime) for name in _SCRIPTS]
    assert all(found), f"{folder} lacks a package. Run: make package"
    return [files[-1] for files in found]


def _released_text(path):
    """None if the previous release did not have the file."""
    return subprocess.run(["git", "-C", guest_image.ROOT, "show", f"{released.PREVIOUS}:{path}"],
                          capture_output=True, text=True, check=False).stdout or None


def _repack(folder):
    # The sources may still have the version of that release.
    version = f"{released.version()}~previous"
    for (name, scripts), package in zip(_SCRIPTS.items(), built()):
        tree = folder / name
        subprocess.run(["dpkg-deb", "--raw-extract", package, tree], check=True)
        files = {f"DEBIAN/{script.name}": f"{scripts}/{script.name}"
                 for script in tree.glob("DEBIAN/p*")}
        if name == "etcdd":
            for program in "etcdd", "etcddutl":
                shutil.copy(released.program(program), tree / "usr/bin" / program)
            files |= {"usr/lib/systemd/system/etcdd.service": "cmd/etcdd/etcdd.service",
                      "usr/lib/sysusers.d/etcdd.conf": "packaging/etcdd.sysusers",
                      "etc/default/etcdd": "packaging/debian/etcdd.default"}
        for place, source in files.items():
            if text := _released_text(source):
                (tree / place).write_text(text.replace("/usr/local/bin/", "/usr/bin/"))
            else:
                (tree / place).unlink()
        control = tree / "DEBIAN/control"
        control.write_text(re.sub(r"(?m)(^Version: |etcdd \(>= )[^)\n]*", rf"\g<1>{version}",
                                  control.read_text()))
        subprocess.run(["dpkg-deb", "-Zzstd", "--build", tree, folder], check=True)
        shutil.rmtree(tree)


def previous():
    """The built packages with the programs, unit, settings and scripts of the previous release."""
    folder = guest_image.cached(released.PREVIOUS, _repack)
    return [next(folder.glob(f"{name}_*.deb")) for name in _SCRIPTS]
