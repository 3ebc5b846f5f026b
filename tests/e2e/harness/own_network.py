"""Runs a test script in namespaces of its own, where it reaches nothing but its own loopback and
may lay files over those of the system. Needs root or user namespaces; else the script is skipped.
"""

import atexit
import fcntl
import os
import socket
import struct
import subprocess
import sys
import tempfile
import unittest

_INSIDE = "ETCDD_E2E_IN_NAMESPACE"
_overlays = {}


def overlay(path, text):
    """From now on this file of the system has this content."""
    if path not in _overlays:
        handle, _overlays[path] = tempfile.mkstemp(prefix="etcdd-e2e-")
        os.close(handle)
        atexit.register(os.unlink, _overlays[path])
        subprocess.run(["mount", "--bind", _overlays[path], os.path.realpath(path)], check=True)
    with open(_overlays[path], "w", encoding="ascii") as file:
        file.write(text)


def main():
    """In place of unittest.main. Names are asked of port 53 of the loopback."""
    if os.environ.get(_INSIDE):
        with socket.socket() as any_socket:
            ifreq = struct.pack("16sh14x", b"lo", 1 | 0x40)  # up, running
            fcntl.ioctl(any_socket, 0x8914, ifreq)
        overlay(
            "/etc/resolv.conf",
            "nameserver 127.0.0.1\nsearch corp.test\noptions timeout:9 attempts:1\n",
        )
        unittest.main()
    for extra in ([], ["--user", "--map-root-user"]):
        unshare = ["unshare", *extra, "--mount", "--net"]
        tried = subprocess.run([*unshare, "true"], stderr=subprocess.DEVNULL, check=False)
        if tried.returncode == 0:
            os.environ[_INSIDE] = "1"
            os.execvp("unshare", [*unshare, *sys.orig_argv])
    print("no right to make namespaces")
    sys.exit(77)
