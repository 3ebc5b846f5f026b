#!/usr/bin/env python3
"""`cmake --install` with a prefix: everything is below it and fits together."""

import gzip
import pathlib
import subprocess
import tempfile
import unittest

import member


class InstallTest(unittest.TestCase):
    def setUp(self):
        scratch = tempfile.TemporaryDirectory(prefix="etcdd-install-")
        self.addCleanup(scratch.cleanup)
        self.prefix = pathlib.Path(scratch.name, "prefix")

    def run_there(self, *command):
        return subprocess.run(command, check=True, capture_output=True, text=True).stdout

    def install(self, *component):
        build = pathlib.Path(member.etcdd_binary()).parents[2]
        self.run_there("cmake", "--install", str(build), "--prefix", str(self.prefix), *component)

    def test_programs_unit_and_pages(self):
        self.install()
        self.install("--component", "names")
        self.install("--component", "unit_name")
        programs = self.prefix / "bin"
        self.assertEqual(sorted(path.name for path in programs.iterdir()),
                         ["etcd", "etcdd", "etcdd-bench", "etcddutl", "etcdutl"])
        self.assertIn("etcdd Version", self.run_there(str(programs / "etcd"), "--version"))
        self.assertIn("API version", self.run_there(str(programs / "etcdutl"), "version"))
        unit = (self.prefix / "lib/systemd/system/etcd.service").read_text("utf-8")
        self.assertIn(f"ExecStart={programs}/etcdd\n", unit)
        for page, text in (("etcdd", "listen\\-client\\-urls"), ("etcdutl", "skip\\-hash\\-check"),
                           ("etcdd-bench", "restart\\-probe"),
                           ("etcdd-gateway", "retry\\-delay"),
                           ("etcdd-grpc-proxy", "metrics\\-addr")):
            with gzip.open(self.prefix / f"share/man/man1/{page}.1.gz", "rt") as content:
                self.assertIn(text, content.read())

    def test_completion_names_the_flags(self):
        self.install()
        script = """
            source "$1/share/bash-completion/completions/etcdd"
            _etcdd "$1/bin/etcdd" --listen-client-u
            echo "${COMPREPLY[@]}" """
        offered = self.run_there("bash", "-ec", script, "bash", str(self.prefix))
        self.assertEqual(offered, "--listen-client-urls\n")
        script = """
            source "$1/share/bash-completion/completions/etcdd"
            COMP_WORDS=(etcdd gateway start --retry) COMP_CWORD=3
            _etcdd "$1/bin/etcdd" --retry
            echo "${COMPREPLY[@]}" """
        offered = self.run_there("bash", "-ec", script, "bash", str(self.prefix))
        self.assertEqual(offered, "--retry-delay\n")


if __name__ == "__main__":
    unittest.main()
