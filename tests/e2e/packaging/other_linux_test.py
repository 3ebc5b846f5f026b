#!/usr/bin/env python3
"""The README's commands on a system without apt and a compiler. Docker is a fake that records its
calls, since a real container would compile everything again."""

import os
import pathlib
import select
import shutil
import signal
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[3]
TOOLS = ("bash cp dirname echo find grep id install make mkdir nice nproc realpath sed sleep tail "
         "touch")
SERVER = "build/bookworm/release/cmd/etcdd/etcdd"
TOOL = "build/bookworm/release/cmd/etcddutl/etcddutl"
DOCKER = f"""[ "$1" = run ] || exit 0
for target; do :; done
case $target in
  server) mkdir -p $(dirname {SERVER}) && cp bin/built {SERVER} ;;
  release) compile-tools && mkdir -p $(dirname {TOOL}) && touch {TOOL} || exit 1 ;;
  tarball) mkdir build/bookworm/dist && touch build/bookworm/dist/SHA256SUMS ;;
  package) mkdir build/bookworm/packages && touch build/bookworm/packages/etcdd_1.deb ;;
esac
echo "container: $target"
"""


class OtherLinuxTest(unittest.TestCase):
    def setUp(self):
        self.clone = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in "Makefile", "CMakeLists.txt", "packages.txt":
            shutil.copy(ROOT / name, self.clone)
        for name in "docker", "packaging":
            shutil.copytree(ROOT / name, self.clone / name, symlinks=True)
        for name in "bin", "cmake", "cmd", "mvcc", "proto", "raft", "server", "snap", "wal":
            (self.clone / name).mkdir()
        for name in TOOLS.split():
            (self.clone / "bin" / name).symlink_to(shutil.which(name))
        self.script("docker", DOCKER)
        self.script("built", 'echo "server: $*"')
        self.script("compile-tools", "true")

    def script(self, name, text):
        path = self.clone / "bin" / name
        path.write_text(f"#!/bin/sh\n{text}\n")
        path.chmod(0o755)

    def make(self, target, code=0):
        done = subprocess.run(["make", target], cwd=self.clone, env={"PATH": f"{self.clone}/bin"},
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              check=False)
        self.assertEqual(done.returncode, code, done.stdout)
        self.assertNotIn("not found", done.stdout)
        return done.stdout

    def start_make_run(self, compile_tools):
        """The server prints what the build of the tools writes to the pipe `progress`."""
        if not (self.clone / "progress").exists():
            os.mkfifo(self.clone / "progress")
        self.script("built", '[ "$1" != --version ] || exit 0\n'
                             'read line <progress; echo "serving beside $line"; exec sleep 100')
        self.script("compile-tools", f"echo $$ >progress; {compile_tools}")
        # A shell without job control starts a background job with SIGINT ignored.
        run = self.enterContext(subprocess.Popen(
            [shutil.which("env"), "--default-signal", "make", "--silent", "run"], cwd=self.clone,
            env={"PATH": f"{self.clone}/bin"}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            text=True, process_group=0))
        self.addCleanup(run.terminate)
        return run

    def line_with(self, words, run):
        return next((line for line in run.stdout if words in line), None) or self.fail(words)

    def test_run_builds_the_tools_while_it_serves(self):
        run = self.start_make_run("true")
        self.assertIn(TOOL, self.line_with("The tools are ready", run))
        self.assertTrue((self.clone / TOOL).exists())
        self.assertIsNone(run.poll())

    def test_run_says_so_and_serves_on_if_the_tools_fail_to_build(self):
        run = self.start_make_run("echo no space left; exit 1")
        self.line_with("no space left", run)
        self.line_with("make release", run)
        self.assertIsNone(run.poll())

    def test_the_build_of_the_tools_ends_with_the_server(self):
        for send, number in ((os.killpg, signal.SIGINT), (os.killpg, signal.SIGHUP),
                             (os.killpg, signal.SIGTERM), (os.kill, signal.SIGTERM)):
            run = self.start_make_run("exec sleep 100")
            compiler = os.pidfd_open(int(self.line_with("serving beside", run).split()[-1]))
            self.addCleanup(os.close, compiler)
            send(run.pid, number)
            self.assertTrue(select.select([compiler], [], [], 30)[0], number)
            self.assertIn("make release", run.stdout.read())

    def test_run_builds_in_a_container_when_a_source_has_changed(self):
        self.assertRegex(self.make("run"), "(?s)container: server.*server: --data-dir default")
        self.assertNotIn("container:", self.make("run"))
        os.utime(self.clone / SERVER, (1, 1))
        self.assertIn("container: server", self.make("run"))

    def test_a_server_that_the_system_cannot_load_runs_in_a_container(self):
        self.script("built", "exit 127")
        self.assertIn("container: --enable-console", self.make("run"))

    def test_the_checks_the_tarball_and_the_package_use_a_container(self):
        for target in "test", "test-all", "test-unit", "lint", "sanitize", "tarball", "package":
            self.assertIn(f"container: {target}\n", self.make(target))
        self.assertTrue((self.clone / "build/dist/SHA256SUMS").exists())
        self.assertTrue((self.clone / "build/packages/etcdd_1.deb").exists())

    def test_each_command_says_what_is_missing(self):
        self.assertIn("needs Debian 12 or 13", self.make("install", code=2))
        self.script("docker", "echo permission denied >&2; exit 1")
        self.assertIn("permission denied\nDocker does not answer", self.make("run", code=2))
        (self.clone / "bin/docker").unlink()
        for target in "run", "test", "tarball", "package", "cluster":
            self.assertIn("Install Docker", self.make(target, code=2))


if __name__ == "__main__":
    unittest.main()
