"""The ways in which users have installed etcd, for switch_bed.py. Each has its own CA and TLS."""

import dataclasses
import json

import image

# Debian 13's etcd is a Go program that needs nothing newer than Debian 12 has.
FROM_DEBIAN_13 = """
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Release: bookworm' | head -n 1)
echo "deb $mirror trixie main" >/etc/apt/sources.list.d/trixie.list
apt-get update -qq
apt-get install -qq --no-install-recommends {package}/trixie
rm /etc/apt/sources.list.d/trixie.list
apt-get update -qq
"""
_UNIT_FILE = "/etc/systemd/system/etcd.service"
_UNIT = """[Unit]
Description=etcd
After=network-online.target

[Service]
Type=notify
{user}ExecStart=/usr/local/bin/etcd {arguments}
Restart=always
RestartSec=2
LimitNOFILE=40000

[Install]
WantedBy=multi-user.target
"""


@dataclasses.dataclass(frozen=True)
class Setup:
    """A subclass says where the settings go. Only `user` may read the private keys in `pki`."""

    data_dir: str
    pki: str
    user: str
    install: str = ""  # a script that prepares the image
    release: str = ""  # of the program in /usr/local/bin, if no package brings one
    size: int = 3
    demands_client_certificates: bool = False
    has_peer_ca: bool = False  # otherwise one CA signs all certificates
    is_data_on_mount_point: bool = False
    has_patroni_4: bool = False

    def program(self):
        return image.run(image.ROOT / "tests/e2e/build_etcd.sh", self.release)

    def settings(self, name, addresses):
        """By the names of etcd's flags. `addresses` has those of all members by their names."""
        address, pki = addresses[name], self.pki
        settings = {
            "name": name,
            "data-dir": self.data_dir,
            "listen-client-urls": f"https://{address}:2379,https://127.0.0.1:2379",
            "advertise-client-urls": f"https://{address}:2379",
            "listen-peer-urls": f"https://{address}:2380",
            "initial-advertise-peer-urls": f"https://{address}:2380",
            "initial-cluster": ",".join(f"{n}=https://{a}:2380" for n, a in addresses.items()),
            "initial-cluster-state": "new",
            "initial-cluster-token": "production",
            "auto-compaction-retention": "8",
            "cert-file": f"{pki}/server.crt",
            "key-file": f"{pki}/server.key",
            "peer-cert-file": f"{pki}/peer.crt",
            "peer-key-file": f"{pki}/peer.key",
            "peer-trusted-ca-file": f"{pki}/peer-ca.crt",
            "peer-client-cert-auth": "true"}
        if self.demands_client_certificates:
            settings |= {"trusted-ca-file": f"{pki}/ca.crt", "client-cert-auth": "true"}
        return settings

    def files(self, settings):
        """The texts to append, by their paths."""
        raise NotImplementedError


class Variables(Setup):
    def files(self, settings):
        return {"/etc/default/etcd": "".join(
            f'ETCD_{flag.upper().replace("-", "_")}="{value}"\n'
            for flag, value in settings.items())}


class Flags(Setup):
    def files(self, settings):
        flags = "".join(f"\\\n  --{flag}={value} " if value == "true" else
                        f"\\\n  --{flag} {value} " for flag, value in settings.items())
        return {_UNIT_FILE: _UNIT.format(user=f"User={self.user}\n", arguments=flags.rstrip())}


class Yaml(Setup):
    _PATH = "/etc/etcd/etcd.yaml"
    _TLS_KEYS = ("cert-file", "key-file", "trusted-ca-file", "client-cert-auth")

    def files(self, settings):
        def line(key, value):
            return f"{key}: {value if value == 'true' else json.dumps(value)}\n"

        # Patroni uses the gateway. A patched etcd refuses a keepalive whose simple token a restart
        # has ended, and Patroni then demotes its primary. A signed token outlives the restart.
        jwt_key = f"{self.pki}/jwt.key"
        rest = settings | {"enable-grpc-gateway": "true",
                           "auth-token": f"jwt,priv-key={jwt_key},sign-method=HS256,ttl=10h"}
        sections = ""
        for section, prefix in ("client", ""), ("peer", "peer-"):
            sections += f"{section}-transport-security:\n" + "".join(
                "  " + line(key, rest.pop(prefix + key))
                for key in self._TLS_KEYS if prefix + key in rest)
        return {self._PATH: "".join(line(*pair) for pair in rest.items()) + sections,
                jwt_key: "the secret of this test, which all members share\n",
                _UNIT_FILE: _UNIT.format(user="", arguments=f"--config-file {self._PATH}")}


# The package would start a cluster of one at the first boot.
_DISABLE = "\nsystemctl disable etcd"
_DEBIAN = Variables(data_dir="/var/lib/etcd/default", pki="/etc/etcd/pki", user="etcd",
                    install=FROM_DEBIAN_13.format(package="etcd-server") + _DISABLE)
SETUPS = {
    "debian": _DEBIAN,
    "debian-3.4": dataclasses.replace(
        _DEBIAN, install="apt-get install -qq --no-install-recommends etcd-server" + _DISABLE),
    "single": dataclasses.replace(_DEBIAN, size=1),
    "tarball": Flags(data_dir="/data/etcd", pki="/etc/ssl/etcd", user="etcd", release="3.6.4",
                     install="useradd --system etcd", demands_client_certificates=True,
                     has_peer_ca=True, is_data_on_mount_point=True),
    "yaml": Yaml(data_dir="/var/lib/etcd", pki="/etc/etcd/ssl", user="root", release="3.7.4",
                 demands_client_certificates=True, has_patroni_4=True),
}
