"""The arm64 tarball serves on Debian's kernel with 16 KiB pages. The guest has no network."""

import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

import guest
import guest_image

_PACKAGES = ("linux-image-arm64-16k", "busybox-static", "libc6", "libgcc-s1")
_INIT = """#!/busybox sh
/busybox mkdir -p /bin /etc /proc /dev /tmp
/busybox --install -s /bin
export PATH=/bin:/tarball ETCDCTL_COMMAND_TIMEOUT=60s
trap 'tail -n 5 /log; poweroff -f' EXIT
set -e
mount -t proc proc /proc
mount -t devtmpfs dev /dev
ip link set lo up
echo 127.0.0.1 localhost >/etc/hosts
grep -m 1 KernelPageSize /proc/self/smaps
start() {
  etcdd --data-dir $1 2>/log &
  until grep -sq 'ready to serve' /log; do kill -0 $!; sleep 1; done
}
crash() { kill -9 $!; wait; rm /log; }
check() { etcdctl get --print-value-only large | head -c 1000000 | cmp - /value && echo "$1: ok"; }
head -c 1000000 /dev/urandom >/value
start /data
etcdctl put large </value
crash
start /data
etcdctl defrag
check restart
etcdctl snapshot save /snapshot
crash
etcddutl snapshot restore /snapshot --data-dir /restored
start /restored
check restore
"""


def _extract(folder):
    tree = folder / "tree"
    guest_image.bootstrap(tree, _PACKAGES, "--variant=extract", "--architectures=arm64")
    shutil.copy(next(tree.glob("boot/vmlinuz-*")), folder / "kernel")
    (folder / "root/lib").mkdir(parents=True)
    shutil.copy(tree / "usr/bin/busybox", folder / "root")
    for name in "ld-linux-aarch64", "libc", "libm", "libresolv", "libgcc_s":
        shutil.copy(next(tree.glob(f"usr/lib/aarch64-linux-gnu/{name}.so.?")), folder / "root/lib")
    shutil.rmtree(tree)


class Arm64Test(unittest.TestCase):
    def test_a_write_survives_a_crash_and_a_restore(self):
        tarballs = list(guest_image.ROOT.glob("build/dist/etcdd-*-arm64.tar.gz"))
        self.assertTrue(tarballs, "build/dist has no arm64 tarball. Run: make dist")
        system = guest_image.cached(repr(_PACKAGES), _extract)
        scratch = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        root = shutil.copytree(system / "root", scratch / "root")
        (root / "tarball").mkdir()
        subprocess.run(["tar", "-xf", max(tarballs, key=os.path.getmtime), "--strip-components=1",
                        "-C", root / "tarball"], check=True)
        guest_image.pack_initrd(root, _INIT, scratch / "initrd")
        console = subprocess.check_output(
            ["qemu-system-aarch64", "-machine", "virt", "-cpu", "neoverse-n1", "-m", "3072",
             "-nodefaults", "-display", "none", "-serial", "stdio", "-no-reboot", "-kernel",
             system / "kernel", "-initrd", scratch / "initrd", "-append", "quiet panic=-1"],
            stdin=subprocess.DEVNULL, errors="replace", timeout=guest.PATIENCE_SECONDS)
        for line in "KernelPageSize: +16 kB", "restart: ok", "restore: ok":
            self.assertRegex(console, line)


if __name__ == "__main__":
    unittest.main()
