"""Members and proxies on hosts with unusual networks and mounts (docs/reference/host.md)."""

import pathlib
import socket
import subprocess
import tempfile
import time

import api
import certificates
import member
import own_network
import syscall_filter
from doctor_case import utl
from http_pages import fetch, metric
from proxies import ProxyTest

BOTH = ["127.0.0.1", "::1"]
NO_IPV6 = syscall_filter.prefix("EAFNOSUPPORT", f"socket:0={socket.AF_INET6:d}")


def accepting(port):
    """The loopback addresses that accept a connection on this port."""
    found = []
    for family, host in zip((socket.AF_INET, socket.AF_INET6), BOTH):
        with socket.socket(family) as probe:
            if probe.connect_ex((host, port)) == 0:
                found.append(host)
    return found


def after_mounts(commands):
    return ["unshare", "--mount", "sh", "-ec", commands + '; exec "$@"', "sh"]


class NetworkTest(ProxyTest):
    def add_address(self, address):
        subprocess.run(["ip", "address", "add", address, "dev", "lo", "nodad"], check=True)
        self.addCleanup(subprocess.run, ["ip", "address", "del", address, "dev", "lo"], check=True)

    def pair(self, advertised, listening, *flags, prefix=(), scheme="http"):
        """Two members are ready only if they reach each other."""
        places = [{"host": advertised, "prefix": prefix}] * 2
        cluster = self.cluster(2, *flags, places=places, scheme=scheme)
        for m in cluster.members:
            m.host = listening
            m.endpoint = f"127.0.0.1:{m.port}"
        return cluster.start()

    def test_a_members_file_with_old_keys_and_no_urls_means_localhost(self):
        m = self.member()
        m.args += ["--listen-client-urls", f"http://127.0.0.1:2379,http://{m.endpoint}"]
        file = pathlib.Path(m.start().scratch, "etcd.yml")
        file.write_text("name: a\nexperimental-initial-corrupt-check: true\n"
                        "experimental-watch-progress-notify-interval: 5s\n", "utf-8")
        self.assertEqual(utl("du", "--config-file", str(file)).returncode, 0)
        file.write_text("name: a\ndata-dir: d\ncomment: c\nowner: o\n", "utf-8")
        self.assertEqual(utl("du", "--config-file", str(file)).returncode, 0)
        for of_k3s in ("data-dir: d\ntls-san: [a]\n",
                       "name: a\ndata-dir: d\ndatastore-endpoint: http://127.0.0.2:1\n"):
            file.write_text(of_k3s, "utf-8")
            self.assertNotEqual(utl("du", "--config-file", str(file)).returncode, 0, of_k3s)

    def test_wildcards_take_both_families_despite_bindv6only(self):
        setting = pathlib.Path("/proc/sys/net/ipv6/bindv6only")
        setting.write_text("1")
        self.addCleanup(setting.write_text, "0")
        for host in "0.0.0.0", "[::]", "[::ffff:0.0.0.0]":
            metrics = member.free_port()
            m = self.member(f"--listen-metrics-urls=http://{host}:{metrics}", host=host).start()
            self.assertEqual(list(map(accepting, (m.port, m.peer_port, metrics))), [BOTH] * 3)

    def test_the_proxies_take_both_families(self):
        m = self.member().start()
        for command, endpoint in ("gateway", m.endpoint), ("grpc-proxy", f":{m.port}"):
            for host in "0.0.0.0", "":
                port = member.free_port()
                self.proxy(endpoint, command, f"--listen-addr={host}:{port}")
                self.assertEqual(accepting(port), BOTH)
                with api.Client(f"[::1]:{port}") as client:
                    self.until("a put", lambda: client.put(b"k", b"v"))

    def test_ipv6_forms_work_without_ipv6(self):
        for host in "[::]", "[::ffff:127.0.0.1]":
            self.pair(host, host, prefix=NO_IPV6)

    def test_an_ipv6_url_may_share_the_port_of_the_ipv4_wildcard(self):
        port = member.free_port()
        self.member(f"--listen-client-urls=http://0.0.0.0:{port},http://[::1]:{port}").start()
        self.assertEqual(accepting(port), BOTH)

    def test_an_ipv4_peer_at_a_wildcard_keeps_its_address(self):
        authority = certificates.Authority(self.enterContext(tempfile.TemporaryDirectory()))
        certificate, key = authority.issue("peer", "IP:127.0.0.1")
        flags = ["--peer-cert-file", certificate, "--peer-key-file", key]
        flags += ["--peer-trusted-ca-file", authority.ca, "--peer-client-cert-auth"]
        m = self.pair("127.0.0.1", "[::]", *flags, scheme="https").members[0]
        with socket.create_connection(("127.0.0.1", m.peer_port)) as plain:
            plain.sendall(b"GET / HTTP/1.1\r\n\r\n")
            line = m.wait_for_log("rejected connection on peer endpoint")
        self.assertRegex(line["remote-addr"], r"^127\.0\.0\.1:\d+$")

    def test_the_system_cas_of_other_distributions(self):
        authority = certificates.Authority(self.enterContext(tempfile.TemporaryDirectory()))
        certificate, key = authority.issue("peer")
        for path in ("pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "pki/tls/certs/company.crt",
                     "ssl/cert.pem", "ssl/certs/company.pem"):
            prefix = after_mounts("mount -t tmpfs none /etc; mount -t tmpfs none /usr/lib/ssl;"
                                  f"install -D {authority.ca} /etc/{path};"
                                  "export SSL_CERT_FILE= SSL_CERT_DIR=")
            self.pair("127.0.0.1", "127.0.0.1", "--peer-cert-file", certificate, "--peer-key-file",
                      key, prefix=prefix, scheme="https").stop()

    def test_peer_urls_with_a_zone(self):
        self.add_address("fe80::1/64")
        self.pair("[fe80::1%25lo]", "[::]")

    def test_a_name_of_the_ipv4_loopback_on_an_ipv6_host(self):
        self.add_address("fd00::1/64")
        own_network.overlay("/etc/hosts", "127.0.0.1 localhost\n::1 localhost\n")
        self.pair("localhost", "127.0.0.1")


class MountsTest(ProxyTest):
    def check_serves(self, m):
        client = self.client(m.start())
        client.put(b"k", b"v")
        client.Defragment(api.METHODS["Defragment"].request(), timeout=member.PATIENCE_SECONDS)
        self.assertEqual((client.value(b"k"), m.terminate(), m.errors()), (b"v", 0, []))

    def test_without_proc_and_sys(self):
        m = self.member(prefix=after_mounts("mount -t tmpfs none /sys; mount -t tmpfs none /proc"))
        self.check_serves(m)
        self.assertGreater(m.wait_for_log("memory that this member may use")["limit-bytes"], 0)

    def test_the_start_time_needs_no_boot_time(self):
        before = time.time()
        m = self.member(prefix=after_mounts("mount --bind /dev/null /proc/stat")).start()
        start = metric(fetch(m.port, "/metrics")[2], "process_start_time_seconds")
        self.assertTrue(before - 1 <= start <= time.time() + 1, start)

    def test_a_file_system_that_reports_no_size(self):
        m = self.member()
        m.prefix = after_mounts(f"mkdir {m.data_dir}; mount -t ramfs none {m.data_dir}")
        self.check_serves(m)


if __name__ == "__main__":
    own_network.main()
