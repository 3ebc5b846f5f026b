"""The Debian packages under test, and those of release 1.1.0."""

import os
import pathlib
import re
import shutil
import subprocess

import guest_image
import released

RELEASED = "af3e69cc"
_SCRIPTS = {"etcdd": "packaging/debian", "etcd-is-etcdd": "packaging/debian/names"}


def built():
    """The newest file of each package that `make package` has written."""
    folder = pathlib.Path(os.environ.get("ETCDD_PACKAGES", guest_image.ROOT / "build/packages"))
    found = [sorted(folder.glob(f"{name}_*.deb"), key=os.path.getmtime) for name in _SCRIPTS]
    assert all(found), f"{folder} lacks a package. Run: make package"
    return [files[-1] for files in found]


def released_text(path):
    """None if release 1.1.0 did not have the file."""
    return subprocess.run(["git", "-C", guest_image.ROOT, "show", f"{RELEASED}:{path}"],
                          capture_output=True, text=True, check=False).stdout or None


def _repack(folder):
    for (name, scripts), package in zip(_SCRIPTS.items(), built()):
        tree = folder / name
        subprocess.run(["dpkg-deb", "--raw-extract", package, tree], check=True)
        files = {f"DEBIAN/{script.name}": f"{scripts}/{script.name}"
                 for script in tree.glob("DEBIAN/p*")}
        if name == "etcdd":
            shutil.copy(released.program(RELEASED), tree / "usr/bin/etcdd")
            files |= {"usr/lib/systemd/system/etcdd.service": "cmd/etcdd/etcdd.service",
                      "usr/lib/sysusers.d/etcdd.conf": "packaging/etcdd.sysusers",
                      "etc/default/etcdd": "packaging/debian/etcdd.default"}
        for place, source in files.items():
            if text := released_text(source):
                (tree / place).write_text(text.replace("/usr/local/bin/", "/usr/bin/"))
            else:
                (tree / place).unlink()
        control = tree / "DEBIAN/control"
        control.write_text(re.sub(r"(?m)(^Version: |etcdd \(>= )[^)\n]*", r"\g<1>1.1.0",
                                  control.read_text()))
        subprocess.run(["dpkg-deb", "-Zzstd", "--build", tree, folder], check=True)
        shutil.rmtree(tree)


def of_release():
    """The built packages with the server, unit, settings and scripts of 1.1.0."""
    folder = guest_image.cached(RELEASED, _repack)
    return [next(folder.glob(f"{name}_*.deb")) for name in _SCRIPTS]
