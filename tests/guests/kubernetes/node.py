"""A Kubernetes node: a guest with containerd and the kubelet."""

import json
import pathlib
import shutil

import guest
import guest_image
import image
import kube
import tarball

PACKAGES = "containerd", "runc", "containernetworking-plugins"
PROGRAMS = "kubelet", "kubeadm", "crictl"
HOST = guest_image.ADDRESSES["desk"]
PAUSE_IMAGE = "registry.example.com/pause:1"

_PODS = "10.244.0.0/24"
_KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
    "staticPodPath": "/etc/kubernetes/manifests", "cgroupDriver": "systemd",
    "clusterDNS": [HOST], "clusterDomain": "cluster.local", "makeIPTablesUtilChains": False,
    "authorization": {"mode": "AlwaysAllow"}, "runtimeRequestTimeout": "10m",
    # Statistics are slow under emulation.
    "localStorageCapacityIsolation": False}
_FILES = {
    "/etc/containerd/config.toml": f"""version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{PAUSE_IMAGE}"
cni.bin_dir = "/usr/lib/cni"
registry.config_path = "/etc/containerd/certs.d"
containerd.runtimes.runc.runtime_type = "io.containerd.runc.v2"
containerd.runtimes.runc.options.SystemdCgroup = true
""",
    "/etc/crictl.yaml": "runtime-endpoint: unix:///run/containerd/containerd.sock\ntimeout: 600\n",
    "/etc/cni/net.d/pods.conflist": json.dumps({"cniVersion": "1.0.0", "name": "pods", "plugins": [
        {"type": "ptp",
         "ipam": {"type": "host-local", "subnet": _PODS, "routes": [{"dst": "0.0.0.0/0"}]}}]}),
    "/etc/systemd/system/kubelet.service": """[Unit]
StartLimitIntervalSec=0
[Service]
EnvironmentFile=/etc/default/kubelet
ExecStart=/usr/local/bin/kubelet --config /var/lib/kubelet/config.yaml $FLAGS \\
  --housekeeping-interval 1m
"""}


class Node(guest.Guest):
    """cp1. Its shell keeps variables and the directory from one command to the next."""

    def __init__(self):
        super().__init__("cp1", guest_image.build(PACKAGES), memory_mib=4096)

    def power_on(self):
        # The programs come on the second disk, because a copy over ssh is slow.
        programs = self.folder / "programs"
        programs.mkdir()
        for name in PROGRAMS:
            shutil.copy(kube.program(name), programs)
        image.run("tar", "-xzf", tarball.path(), "-C", programs, "--strip-components=1",
                  "--wildcards", "--no-wildcards-match-slash", "*/etcddutl", "*/etcdctl")
        image.run("mke2fs", "-t", "ext4", "-d", programs, self.folder / "raw", "1G")
        image.run("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", "raw", "vdb",
                  cwd=self.folder)
        super().power_on()

    def _words(self, command):
        save = ("{ for v in $(compgen -v -X '[!a-z]*') ${!ETCD*}; do declare -p $v; done; "
                "echo cd $PWD; } >~/.shell")
        return super()._words(f"save() {{ {save}; }}; trap save EXIT\n"
                              f"[ ! -e .shell ] || . ./.shell\n{command}")

    def start_containerd(self, registry):
        for path, text in _FILES.items():
            self.write(path, text)
        self.write("/etc/containerd/certs.d/_default/hosts.toml",
                   f'server = "{registry.url}"\n[host."{registry.url}"]\n')
        # kubeadm and the kubelet take the address that has the default route.
        self.do(f"ip route add default via {HOST} && mount /dev/vdb /usr/local/bin && "
                "mkdir -p /etc/kubernetes/manifests && systemctl restart containerd")
        image.run("ip", "route", "replace", _PODS, "via", self.ip)
        self.do(f"crictl pull {PAUSE_IMAGE}")

    def start_kubelet(self, plane=None):
        """Without a kube.ControlPlane, it runs only static pods."""
        flags = ""
        if plane:
            ca, kubeconfig = "/etc/kubernetes/host-ca.crt", "/etc/kubernetes/admin.conf"
            self.write(ca, pathlib.Path(plane.authority.ca).read_text())
            self.write(kubeconfig,
                       pathlib.Path(plane.kubeconfig).read_text().replace(plane.authority.ca, ca))
            flags = f"--kubeconfig {kubeconfig}"
        authentication = {"webhook": {"enabled": False}, "x509": {"clientCAFile": plane and ca}}
        self.write("/var/lib/kubelet/config.yaml",
                   json.dumps({**_KUBELET, "authentication": authentication}))
        self.write("/etc/default/kubelet", f"GOGC=400\nFLAGS={flags}\n")
        self.do("systemctl restart kubelet")

    def last_log_lines(self):
        return self.run("{ journalctl -u kubelet -n 20; tail -n 15 /var/log/pods/*/*/*.log; }"
                        " | cut -c 1-400")[1]
