#!/usr/bin/env python3
"""What `make` does before it compiles: it counts jobs, installs packages, or starts a container.
apt, sudo, Docker and the kernel's files are fakes."""

import pathlib
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[3]
GIB = 1 << 30
# Like the real one, it drops each variable that it is not asked to keep.
SUDO = """kept=()
case $1 in --preserve-env=*)
  IFS=, read -ra names <<<"${1#*=}"
  for name in "${names[@]}"; do [ -z "${!name}" ] || kept+=("$name=${!name}"); done
  shift
esac
exec env -i PATH="$PATH" "${kept[@]}" "$@"
"""


class FakeMachineTest(unittest.TestCase):
    def setUp(self):
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.top / "bin").mkdir()
        for name in "bash", "dirname", "dpkg", "env", "grep", "make", "sed":
            (self.top / "bin" / name).symlink_to(shutil.which(name))
        self.script("nproc", "echo 16")

    def write(self, name, text):
        path = self.top / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"{text}\n")
        return path

    def script(self, name, text):
        self.write(f"bin/{name}", f"#!/bin/bash\n{text}").chmod(0o755)

    def output(self, *command, code=0, **variables):
        done = subprocess.run(command, cwd=ROOT, env={"PATH": f"{self.top}/bin", **variables},
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              check=False)
        self.assertEqual(done.returncode, code, done.stdout)
        self.assertNotIn("not found", done.stdout)
        return done.stdout


class JobsTest(FakeMachineTest):
    def jobs(self, available_bytes=64 * GIB):
        self.write("proc/meminfo", f"MemFree: 1 kB\nMemAvailable:  {available_bytes >> 10} kB")
        return int(self.output("packaging/jobs.sh", self.top))

    def test_the_memory_and_the_cpus_both_limit_the_jobs(self):
        self.assertEqual([self.jobs(size) for size in (GIB // 4, 4 * GIB, 64 * GIB)], [1, 2, 16])

    def test_the_lowest_limit_of_a_cgroup_and_its_parents_counts(self):
        self.write("proc/self/cgroup", "0::/a/b")
        self.write("sys/fs/cgroup/a/b/memory.max", "max")
        self.assertEqual(self.jobs(), 16)
        self.write("sys/fs/cgroup/a/memory.max", 8 * GIB)
        self.assertEqual(self.jobs(), 5)
        self.write("sys/fs/cgroup/memory.high", 6 * GIB)
        self.assertEqual(self.jobs(), 4)

    def test_a_container_with_cgroup_v1_sees_its_limit_at_the_top(self):
        self.write("proc/self/cgroup", "4:memory:/docker/1\n1:cpu:/\n0::/")
        for limit, jobs in (9223372036854771712, 16), (4 * GIB, 2):
            self.write("sys/fs/cgroup/memory/memory.limit_in_bytes", limit)
            self.assertEqual(self.jobs(), jobs)

    def test_without_the_kernels_files_the_cpus_count(self):
        self.assertEqual(self.output("packaging/jobs.sh", self.top), "16\n")

    def test_make_uses_that_count_unless_it_gets_another(self):
        self.script("nproc", "echo 1000000")
        self.script("id", "echo 0")
        self.script("apt-get", "exit 1")
        self.assertRegex(self.output("make", "--dry-run", "release"), r" -j \d{1,5}\b")
        self.assertRegex(self.output("make", "--dry-run", "release", "JOBS=77"), r" -j 77\b")


class PackagesTest(FakeMachineTest):
    def setUp(self):
        super().setUp()
        self.script("id", "echo 1000")
        self.script("dpkg-query", '[[ ${*: -1} =~ ^(ccache|cmake)$ ]] || echo ok installed')
        self.script("apt-get", 'echo "apt $* with $http_proxy $HTTPS_PROXY $DEBIAN_FRONTEND"')

    def make_deps(self, **options):
        return self.output("make", "deps", "STATIC=OFF", **options)

    def test_without_root_or_sudo_it_prints_the_packages(self):
        said = self.make_deps(code=2)
        self.assertIn("apt-get install --no-install-recommends ccache cmake\n", said)
        self.assertNotIn("apt update", said)

    def test_it_prints_them_too_if_sudo_refuses(self):
        self.script("sudo", "exit 1")
        self.assertIn("apt-get install --no-install-recommends ccache cmake\n",
                      self.make_deps(code=2))

    def test_sudo_keeps_the_proxy(self):
        self.script("sudo", SUDO)
        self.assertRegex(self.make_deps(http_proxy="one", HTTPS_PROXY="two"),
                         "apt update .* with one two noninteractive\n"
                         "apt install .* ccache cmake with one two noninteractive\n")

    def test_a_sudo_that_allows_no_variables_works_too(self):
        self.script("sudo", '[[ $1 != --* ]] && "$@"')
        self.assertRegex(self.make_deps(), "apt install .* ccache cmake with")

    def test_root_needs_no_sudo(self):
        self.script("id", "echo 0")
        self.assertRegex(self.make_deps(), "apt install .* ccache cmake with")

    def test_nobody_needs_root_if_all_is_installed(self):
        for wish in "install", "hold":
            self.script("dpkg-query", f"echo {wish} ok installed")
            self.assertEqual(self.make_deps(), "")


class ContainerTest(FakeMachineTest):
    def docker_run(self, **variables):
        """The options that in_debian.sh gives to Docker, in a clone of its own."""
        for name in "mkdir", "install":
            (self.top / "bin" / name).symlink_to(shutil.which(name))
        self.script("docker", 'echo "$*"')
        for name in "docker/base-image.sh", "packaging/version.sh":
            self.write(f"clone/{name}", "#!/bin/sh").chmod(0o755)
        script = shutil.copy(ROOT / "packaging/in_debian.sh", self.top / "clone/packaging")
        return self.output(script, "bookworm", "tarball", **variables)

    def test_it_trusts_the_certificate_authorities_of_its_host(self):
        said = self.docker_run(SSL_CERT_FILE=self.write("bundle", "the CA of a proxy"))
        self.assertIn(f"--volume {self.top}/clone/build/bookworm:/src/etcdd/build ", said)
        self.assertIn("--env SSL_CERT_FILE=/src/etcdd/build/host-ca.crt ", said)
        self.assertEqual((self.top / "clone/build/bookworm/host-ca.crt").read_text(),
                         "the CA of a proxy\n")

    def test_it_starts_on_a_host_without_that_file(self):
        self.assertNotIn("SSL_CERT_FILE", self.docker_run(SSL_CERT_FILE=self.top / "none"))


if __name__ == "__main__":
    unittest.main()
