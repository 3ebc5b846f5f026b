"""What the tests of this folder stand on: Debian packages and Go programs, or a skip that says why.

Import it first: it makes the modules of tests/e2e importable.
"""

import os
import signal
import subprocess
import sys
import unittest

_HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(os.path.dirname(_HERE), "e2e/harness"))

# What ctest takes for "not run".
SKIPPED = 77

# Packages whose installation starts a service that the tests have no use for.
_SERVICES = {"prometheus": "prometheus", "etcd-server": "etcd"}


def skip(reason):
    """Ends the whole test program as skipped."""
    print(f"SKIPPED: {reason}", flush=True)
    sys.exit(SKIPPED)


def _is_installed(package):
    found = subprocess.run(["dpkg-query", "-W", "-f=${Status}", package], capture_output=True,
                           text=True, check=False)
    return found.stdout == "install ok installed"


def need_packages(*packages):
    """Installs the Debian packages that are missing; skips where that is not possible."""
    if not os.path.exists("/usr/bin/dpkg-query"):
        skip("not a Debian system: " + " ".join(packages))
    missing = [package for package in packages if not _is_installed(package)]
    if not missing:
        return
    if os.getuid() != 0:
        skip("not root, and not installed: " + " ".join(missing))
    environment = dict(os.environ, DEBIAN_FRONTEND="noninteractive")
    # Tests that run side by side wait for each other's installation.
    apt = ["apt-get", "-q", "-o", "DPkg::Lock::Timeout=600"]
    install = apt + ["install", "-y", "--no-install-recommends", *missing]
    subprocess.run(apt + ["update"], env=environment, capture_output=True, check=False)
    installed = subprocess.run(install, env=environment, capture_output=True, text=True,
                               check=False)
    if installed.returncode != 0:
        sys.exit(f"apt-get install {' '.join(missing)}: {installed.stderr.strip()[-500:]}")
    if os.path.isdir("/run/systemd/system"):
        for package in missing:
            if package in _SERVICES:
                subprocess.run(["systemctl", "disable", "--now", _SERVICES[package]],
                               capture_output=True, check=False)


def _go(name, *command, module="go", package=None):
    """Builds go/NAME with this command of Go and returns the path of the program.

    The module proxy is asked once; then all is in Go's caches.
    """
    def go(*arguments):
        return subprocess.run([os.path.join(_HERE, "..", "go.sh"), *arguments],
                              cwd=os.path.join(_HERE, module), text=True,
                              capture_output=True, check=False)
    path = os.path.join(_HERE, "..", "..", "build", "ecosystem", name)
    built = go(*command, "-o", path, package or "./" + name)
    if built.returncode != 0:
        raise RuntimeError(built.stderr)
    return path


def go_program(name, *flags, **place):
    """The program in go/NAME, or in the `package` of another `module` of this folder."""
    return _go(name, "build", *flags, **place)


def go_test_program(name, *flags, **place):
    """The program of the tests in go/NAME, or in the `package` of another `module`."""
    return _go(name, "test", "-c", *flags, **place)


def go_tests(name):
    """Becomes the tests in go/NAME."""
    program = go_test_program(name)
    os.execv(program, [program, "-test.v", "-test.timeout=15m"])


def main():
    """Runs the tests of the calling program."""
    # A test that is told to end stops what it has started.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    result = unittest.main(module="__main__", verbosity=2, exit=False,
                           warnings="ignore").result
    sys.stdout.flush()
    # Threads that a gRPC client leaves behind may crash the interpreter on its ordinary way out.
    os._exit(0 if result.wasSuccessful() else 1)
