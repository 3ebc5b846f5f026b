"""Makes the disk, kernel and initrd of a Debian 13 guest from Debian's packages. Needs root and the
network. The result is cached in build/guests."""

import fcntl
import hashlib
import lzma
import pathlib
import shutil
import subprocess

ROOT = pathlib.Path(__file__).resolve().parents[2]
ADDRESSES = {"desk": "10.0.0.100", "nas": "10.0.0.9",
             **{f"{kind}{n}": f"10.0.0.{n}" for kind in ("m", "cp") for n in range(1, 5)}}

_PACKAGES = ("linux-image-cloud-amd64", "systemd", "systemd-sysv", "udev", "dbus", "kmod",
             "iproute2", "procps", "curl", "debconf", "adduser", "init-system-helpers", "e2fsprogs",
             "openssh-server", "nfs-kernel-server", "busybox-static", "etcd-client", "pipexec",
             "sudo")
_FILES = {
    "etc/hosts": "127.0.0.1 localhost\n" + "".join(f"{ip} {n}\n" for n, ip in ADDRESSES.items()),
    "etc/resolv.conf": "",
    "etc/apt/sources.list": "",
    "etc/fstab": "/dev/vda / ext4 defaults 0 0\n",
    "etc/nfs.conf.d/short-grace.conf": "[nfsd]\ngrace-time=10\nlease-time=10\n",
    # With PAM, each login starts a user's service manager, which takes seconds here.
    "etc/ssh/sshd_config.d/guest.conf": "UsePAM no\n",
    "etc/systemd/system/address.service": """[Unit]
DefaultDependencies=no
Before=network.target network-online.target ssh.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -ec 'ip address add $(hostname -i)/24 dev eth0; ip link set eth0 up'
[Install]
WantedBy=sysinit.target
"""}
_SET_UP = """rm /etc/hostname
useradd --create-home --password '*' alice
cp -r /root/.ssh /home/alice
chown -R alice /home/alice
echo 'alice ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/alice
systemctl enable address
systemctl disable nfs-server nfs-blkmap rpcbind.service rpcbind.socket
systemctl mask timers.target getty.target e2scrub_reap
journalctl --update-catalog
touch /etc/.updated /var/.updated"""
# Debian's own initrd runs udev, which is slow under emulation.
_INIT = """#!/busybox sh
for module in /*.ko; do /busybox insmod $module; done
/busybox mkdir -p /dev /root
/busybox mount -t devtmpfs dev /dev
/busybox mount -t ext4 /dev/vda /root
exec /busybox switch_root /root /sbin/init
"""


def _output(*words, **options):
    return subprocess.check_output([str(word) for word in words], text=True, **options)


def bootstrap(tree, packages, *options):
    _output("env", "INITRD=No", "mmdebstrap", "--mode=root", "--quiet", *options,
            "--include=" + ",".join(packages), "trixie", tree)


def pack_initrd(tree, init, initrd):
    """`init`: the text of the first process."""
    (tree / "init").write_text(init)
    (tree / "init").chmod(0o755)
    _output("cpio", "--quiet", "-o", "-H", "newc", "-O", initrd, cwd=tree,
            input=_output("find", ".", cwd=tree))


def _make_initrd(tree, folder):
    small = folder / "initrd-tree"
    small.mkdir()
    shutil.copy(tree / "usr/bin/busybox", small)
    version, = (tree / "usr/lib/modules").iterdir()
    words = _output("chroot", tree, "modprobe", "--show-depends", "--all", "-S", version.name,
                    "virtio_pci", "virtio_blk", "virtio_net", "virtio_rng", "ext4").split()
    for number, path in enumerate(dict.fromkeys(word for word in words if word[0] == "/")):
        (small / f"{number:02}.ko").write_bytes(lzma.decompress((tree / path[1:]).read_bytes()))
    pack_initrd(small, _INIT, folder / "initrd")
    shutil.rmtree(small)


def _make(folder, packages):
    tree = folder / "tree"
    bootstrap(tree, packages, "--variant=apt", "--dpkgopt=path-exclude=/usr/share/locale/*",
              "--customize-hook=chroot \"$1\" sh -c 'cd /opt && apt-get download etcd-server'")
    _output("ssh-keygen", "-t", "ed25519", "-N", "", "-f", folder / "key")
    files = {**_FILES, "root/.ssh/authorized_keys": (folder / "key.pub").read_text()}
    for path, text in files.items():
        (tree / path).parent.mkdir(exist_ok=True)
        (tree / path).unlink(missing_ok=True)  # it may be a link to a file of the host
        (tree / path).write_text(text)
    _output("chroot", tree, "sh", "-ec", _SET_UP)
    shutil.copy(next(tree.glob("boot/vmlinuz-*")), folder / "kernel")
    _make_initrd(tree, folder)
    _output("mke2fs", "-q", "-t", "ext4", "-d", tree, folder / "disk", "16G")
    shutil.rmtree(tree)


def cached(recipe, make):
    """The folder that `make` fills, once for each text of `recipe`."""
    folder = ROOT / "build/guests" / hashlib.sha256(recipe.encode()).hexdigest()[:12]
    folder.parent.mkdir(parents=True, exist_ok=True)
    with folder.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "done").exists():
            # An interrupted mmdebstrap can leave the host's /dev mounted in the tree.
            _output("rm", "-rf", "--one-file-system", folder)
            folder.mkdir()
            make(folder)
            (folder / "done").touch()
    return folder


def build(extra_packages=()):
    """A folder with `disk`, `kernel`, `initrd` and the `key` of root and of alice, who may use
    sudo. Debian's etcd-server lies in the guest's /opt, and is not installed."""
    packages = (*_PACKAGES, *extra_packages)
    return cached(repr((packages, _FILES, _SET_UP, _INIT)), lambda folder: _make(folder, packages))
