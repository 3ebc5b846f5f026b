"""Lines reach the journal with their priority; mistakes in files and with TLS name the remedy."""

import os
import pathlib
import re
import socket
import subprocess
import tempfile
import unittest

import backup_case
import case
import certificates
import member


class JournalTest(case.MemberTest):

    def lines(self, *command, stream="stderr", named=True):
        """What a program that ends by itself writes to a socket, as systemd gives it one."""
        ours, theirs = socket.socketpair()
        with ours:
            with theirs:
                info = os.fstat((theirs if named else ours).fileno())
                subprocess.run(command, check=False, timeout=member.PATIENCE_SECONDS,
                               env={**os.environ, "JOURNAL_STREAM": f"{info.st_dev}:{info.st_ino}"},
                               **{stream: theirs})
            with ours.makefile(encoding="utf-8") as text:
                return text.read().splitlines()

    def failing(self, *args):
        m = self.member("--cert-file", "missing", "--key-file", "missing", *args)
        m.client_scheme = "https"
        return m.command()

    def test_each_level_has_its_priority(self):
        for stream, output in (("stderr", "default"), ("stdout", "stdout")):
            lines = self.lines(*self.failing("--log-outputs", output), stream=stream)
            self.assertEqual({re.match(r'(<\d>)?\{"level":"(\w+)"', x).groups() for x in lines},
                             {("<6>", "info"), ("<4>", "warn"), ("<2>", "fatal")})

    def test_lines_are_plain_where_the_variable_names_another_stream(self):
        self.assertEqual({line[0] for line in self.lines(*self.failing(), named=False)}, {"{"})

    def test_errors_without_a_log(self):
        etcdd = member.etcdd_binary()
        for command, last in (
                (self.failing("--log-outputs", "/dev/null/log"), "<2>.*cannot write the log"),
                ([etcdd, "--quota-backend-bytes=8Gi"], "<3>Write .* 8589934592"),
                ([etcdd, "grpc-proxy", "start", "--max-send-bytes=2Mi"], "<3>Write .* 2097152"),
                ([etcdd, "gateway", "start", "--retry-delay=5"], "<3>Add a unit"),
                ([etcdd, "grpc-proxy", "start", "--experimental-leasing-prefix=p"], "<3>--exp"),
                ([backup_case.utl_binary(), "hashkv"], "<3>FILE is required"),
                ([backup_case.utl_binary(), "hashkv", "/dev/null"], "<3>Error: ")):
            lines = self.lines(*command)
            self.assertTrue(any(re.match(last, line) for line in lines), lines)


class ConfigFileTest(case.MemberTest):

    def test_keys_without_effect_are_in_the_log(self):
        m = self.member()
        path = pathlib.Path(m.scratch, "etcd.yaml")
        path.write_text(f"data-dir: {m.data_dir}\nlisten-client-urls: http://{m.endpoint}\n"
                        f"listen-peer-urls: http://{m.host}:{m.peer_port}\n"
                        "quota_backend_bytes: 1\nclient-cert-auth: true\n", encoding="utf-8")
        m.args += ["--config-file", str(path)]
        warnings = "\n".join(line["msg"] for line in m.start().log() if line["level"] == "warn")
        self.assertRegex(warnings, '"quota_backend_bytes" has no effect.*"quota-backend-bytes"')
        self.assertRegex(warnings, '"client-cert-auth" has no effect.*port stays open')

    def test_no_log_level_hides_an_open_port(self):
        m = self.member()
        path = pathlib.Path(m.scratch, "etcd.yaml")
        # The missing certificate ends the member.
        path.write_text(f"data-dir: {m.data_dir}\nlisten-client-urls: https://{m.endpoint}\n"
                        f"listen-peer-urls: http://{m.host}:{m.peer_port}\n"
                        "client-transport-security: {cert-file: missing, key-file: missing}\n"
                        "log-level: fatal\nclient-cert-auth: true\nx: 1\n", encoding="utf-8")
        m.args += ["--config-file", str(path)]
        self.assertEqual(m.run_to_end(), 1)
        warning, = (line["msg"] for line in m.log() if line["level"] == "warn")
        self.assertIn("port stays open", warning)


class MigrateClusterTest(case.ProcessesTest):

    def refusal(self, url, *flags):
        ended = subprocess.run([backup_case.utl_binary(), "migrate-cluster", "--peer-urls", url,
                                *flags], capture_output=True, text=True, check=False,
                               timeout=member.PATIENCE_SECONDS)
        self.assertEqual(ended.returncode, 1, ended)
        self.assertNotIn("must name a running member", ended.stderr)
        return ended.stderr

    def test_errors_of_tls_name_the_flag(self):
        scratch = self.enterContext(tempfile.TemporaryDirectory())
        ours, other = (certificates.Authority(scratch, name) for name in ("ours", "other"))
        cert, key = ours.issue("peer", "IP:127.0.0.1")
        strange_cert, strange_key = other.issue("stranger")
        only, = self.cluster(1, "--peer-cert-file", cert, "--peer-key-file", key,
                             "--peer-trusted-ca-file", ours.ca, "--peer-client-cert-auth",
                             scheme="https").start().members
        url, trust, pair = only.peer_url, ("--cacert", ours.ca), ("--cert", cert, "--key", key)
        plain = self.member().start()
        for arguments, remedy in (
                ((url,), "Add --cacert"),
                ((url, "--cacert", other.ca, *pair), "another CA: set --cacert"),
                ((url, *trust), "add --cert and --key"),
                ((url, *trust, "--cert", strange_cert, "--key", strange_key),
                 "--cert and --key must be"),
                ((url.replace("127.0.0.1", "localhost"), *trust, *pair),
                 "address from the member's certificate in --peer-urls"),
                ((url.replace("https", "http"), *trust, *pair), "write https:// in --peer-urls"),
                ((f"https://127.0.0.1:{plain.peer_port}", *trust), "write http:// in --peer-urls")):
            with self.subTest(remedy):
                self.assertIn(remedy, self.refusal(*arguments))

    def test_a_member_with_a_wrong_name_is_not_taken_for_stopped(self):
        authority = certificates.Authority(self.enterContext(tempfile.TemporaryDirectory()))
        cert, key = authority.issue("peer", "DNS:localhost")
        only, = self.cluster(1, "--peer-cert-file", cert, "--peer-key-file", key,
                             scheme="https").start().members
        self.assertRegex(self.refusal(f"https://localhost:{only.peer_port}", "--cacert",
                                      authority.ca), "cannot ask m0: .*among its SANs")


if __name__ == "__main__":
    unittest.main()
