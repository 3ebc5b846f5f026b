#!/usr/bin/env python3
"""How the build gets its libraries. The mirrors are folders, which a key of the test signs."""

import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[3]
# Runs a script of packaging/ with the test's keyring and list of packages.
LAUNCHER = """import importlib, pathlib, sys, debian_archive, libraries
debian_archive.KEYRING, libraries.LIST = sys.argv.pop(), pathlib.Path(sys.argv.pop())
importlib.import_module(sys.argv.pop()).main()
"""


def run(*command, **options):
    return subprocess.run(command, check=True, capture_output=True, **options).stdout


class DownloadTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        home = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.gpg = "gpg", "--batch", "--homedir", home
        cls.addClassCleanup(run, "gpgconf", "--homedir", home, "--kill", "gpg-agent")
        for signer in "debian", "vendor":
            run(*cls.gpg, "--passphrase=", "--quick-generate-key", signer, "ed25519", "sign")
        cls.keyring = home / "archive.gpg"
        cls.keyring.write_bytes(run(*cls.gpg, "--export", "debian"))

    def setUp(self):
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.folder = self.top / "libraries/arm64"
        (self.top / "list").write_text("# a comment\nlibold-dev|libtls-dev\n")
        self.package("main", "libtls-dev", "1", Source="tls", Depends="libtls1 (= 1), libc6")
        self.package("main", "libtls1", "1", Source="tls")
        self.package("main", "libc6", "1", Source="glibc")
        self.publish("main", "trixie")
        self.host_sources(main="bookworm")
        # A host may have these settings. None of them may apply to the download.
        (self.top / "apt.conf").write_text(f"""
            Dir::Etc::sourcelist "{self.top}/sources.list";
            Dir::Etc::sourceparts "/dev/null";
            APT::Default-Release "bookworm";
            APT::Update::Post-Invoke {{ "touch {self.top}/hook-ran"; }};
            APT::Get::AllowUnauthenticated "true";
            Acquire::AllowInsecureRepositories "true";""")

    def host_sources(self, **suites):
        (self.top / "sources.list").write_text("".join(
            f"deb copy:{self.top}/{mirror} {suite} main\n" for mirror, suite in suites.items()))

    def package(self, mirror, name, version, **fields):
        """Its one file holds its version."""
        tree = pathlib.Path(tempfile.mkdtemp(dir=self.top))
        for folder in tree / "DEBIAN", tree / "usr", self.top / mirror / "pool":
            folder.mkdir(0o755, parents=True, exist_ok=True)
        fields.update(Package=name, Version=version, Architecture="arm64", Description="test")
        (tree / "DEBIAN/control").write_text("".join(f"{k}: {v}\n" for k, v in fields.items()))
        (tree / "usr" / name).write_text(version)
        run("dpkg-deb", "--build", tree, self.top / mirror / "pool")

    def publish(self, mirror, suite, signer="debian"):
        index = self.top / mirror / "dists" / suite / "main/binary-arm64/Packages"
        index.parent.mkdir(parents=True, exist_ok=True)
        listed = run("dpkg-scanpackages", "pool", cwd=self.top / mirror)
        index.write_bytes(listed)
        release = (f"Codename: {suite}\nDate: Sat, 09 Aug 2025 00:00:00 UTC\nArchitectures: arm64\n"
                   f"Components: main\nSHA256:\n {hashlib.sha256(listed).hexdigest()} "
                   f"{len(listed)} main/binary-arm64/Packages\n").encode()
        (index.parents[2] / "InRelease").write_bytes(
            run(*self.gpg, "--local-user", signer, "--clearsign", input=release))

    def publish_security_update(self):
        self.package("security", "libtls-dev", "2+b1", Source="tls (2)", Depends="libtls1")
        self.package("security", "libtls1", "2+b1", Source="tls (2)")
        self.publish("security", "trixie-security")
        self.host_sources(main="bookworm", security="bookworm-security")

    def script(self, name, argument, code=0, **variables):
        done = subprocess.run(
            [sys.executable, "-B", "-c", LAUNCHER, argument, name, self.top / "list", self.keyring],
            cwd=ROOT / "packaging", stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            env={"PATH": os.environ["PATH"], "APT_CONFIG": self.top / "apt.conf", **variables},
            check=False)
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout

    def download(self, code=0, **variables):
        return self.script("libraries", self.folder, code, **variables)

    def unpacked(self):
        return {file.name: file.read_text() for file in self.folder.glob("usr/*")}

    def test_it_takes_security_updates_and_no_package_of_another_library(self):
        self.publish_security_update()
        self.assertNotIn("warning", self.download())
        self.assertEqual(self.unpacked(), {"libtls-dev": "2+b1", "libtls1": "2+b1"})
        manifest = json.loads((self.folder / "packages.json").read_text())
        self.assertEqual(manifest["packages"]["libtls-dev"],
                         {"source": "tls", "version": "2", "files": ["usr/libtls-dev"]})
        self.assertFalse((self.top / "hook-ran").exists())

    def test_a_host_without_security_updates_gets_a_warning(self):
        self.assertIn("lack the latest fixes", self.download())

    def test_the_next_build_needs_no_mirror(self):
        self.download()
        shutil.rmtree(self.top / "main")
        self.assertEqual(self.download(), "")

    def test_a_changed_list_downloads_again_and_a_failure_keeps_the_old_libraries(self):
        self.download()
        (self.top / "list").write_text("libc6\nlibabsent-dev\n")
        self.assertIn("no package libabsent-dev", self.download(code=1))
        self.assertEqual(self.unpacked(), {"libtls-dev": "1", "libtls1": "1"})
        (self.top / "list").write_text("libc6\n")
        self.download()
        self.assertEqual(self.unpacked(), {"libc6": "1"})

    def test_a_vendor_with_the_same_suite_is_passed_over(self):
        self.package("vendor", "libtls-dev", "9", Source="tls")
        self.publish("vendor", "trixie", signer="vendor")
        self.host_sources(vendor="bookworm", main="oldstable")
        self.download()
        self.assertEqual(self.unpacked()["libtls-dev"], "1")

    def test_a_mirror_without_debians_signature_is_refused(self):
        self.publish("main", "trixie", signer="vendor")
        self.assertRegex(self.download(code=1), "(?s)is not signed.*debian-archive-keyring")
        self.assertFalse(self.folder.exists())

    def test_a_changed_package_is_refused(self):
        self.package("main", "libtls1", "1", Source="tls", Homepage="changed")
        # The apt of Debian 13 does not name the reason for a local mirror.
        self.assertRegex(self.download(code=1), r"Failed to fetch \S*libtls1_1")
        self.assertFalse(self.folder.exists())

    def test_a_failed_security_mirror_is_an_error(self):
        self.host_sources(main="bookworm", absent="bookworm-security")
        self.assertIn("trixie-security", self.download(code=1))

    def test_a_variable_names_another_mirror(self):
        self.host_sources(absent="bookworm")
        self.assertIn("set ETCDD_DEBIAN_MIRROR", self.download(code=1))
        self.download(ETCDD_DEBIAN_MIRROR=f"copy:{self.top}/main")
        self.assertEqual(self.unpacked()["libtls1"], "1")

    def test_a_pending_update_is_reported(self):
        sbom = self.top / "sbom.cdx.json"
        sbom.write_text(json.dumps({
            "metadata": {"properties": [{"name": "etcdd:architecture", "value": "arm64"}]},
            "components": [{"name": "tls", "version": "1"}, {"name": "gcc-12", "version": "1"}]}))
        self.assertRegex(self.script("pending_updates", sbom),
                         r"\Awarning: apt's sources name no security updates.*\n\Z")
        self.publish_security_update()
        self.assertIn("contain tls 1, but apt offers 2", self.script("pending_updates", sbom))
        shutil.rmtree(self.top / "main")
        self.assertIn("cannot check for updates", self.script("pending_updates", sbom))


class BuildTest(unittest.TestCase):
    def setUp(self):
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_an_untested_version_gives_a_warning_and_no_wrapper(self):
        script = self.top / "check.cmake"
        script.write_text(f'include("{ROOT}/cmake/library_internals.cmake")\n'
                          'message("wrapper ${ETCDD_MUTEX_SAFE_FILES}")')
        for rocksdb, openssl, expected in (
                ("9.10.2", "3.5.4", "^wrapper 1$"),
                ("9.11.0", "3.5.4", "Warning.* 9.11.0.* leaves out MutexSafeFiles.*wrapper 0$"),
                ("19.10.0", "3.5.4", "wrapper 0$"),
                ("9.10.0", "3.6.0", "Warning.* 3.6.0.* certificate_rules_test.*wrapper 1$")):
            said = subprocess.check_output(
                ["cmake", f"-DRocksDB_VERSION={rocksdb}", f"-DOPENSSL_VERSION={openssl}", "-P",
                 script], stderr=subprocess.STDOUT, text=True)
            self.assertRegex(" ".join(said.split()), expected)

    def test_plain_cmake_takes_the_systems_libraries_or_says_that_they_are_too_old(self):
        done = subprocess.run(["cmake", "-GNinja", "-DBUILD_TESTING=OFF", "-B", self.top, ROOT],
                              capture_output=True, text=True, check=False)
        if run("pkg-config", "--modversion", "openssl").startswith(b"3.0."):
            self.assertRegex(" ".join(done.stderr.split()), "needs OpenSSL 3.5 .* `make release`")
            self.assertEqual(done.returncode, 1)
        else:
            self.assertEqual(done.returncode, 0, done.stderr)

    def test_the_build_fails_if_the_function_to_replace_is_not_in_the_archive(self):
        for name, text in (("defines", "int f() { return 1; }"),
                           ("calls", "int f(); int main() { return f(); }"),
                           ("ours", "int f() { return 0; }")):
            run("gcc", "-xc", "-c", "-", "-o", f"{name}.o", input=text.encode(), cwd=self.top)
        run("ar", "rcs", "lib.a", "defines.o", "calls.o", cwd=self.top)
        hide = ROOT / "cmake/hide_symbol.sh"
        run(hide, "f", "lib.a", "copy.a", cwd=self.top)
        run("gcc", "ours.o", "-Wl,--whole-archive,copy.a,--no-whole-archive", cwd=self.top)
        run(self.top / "a.out")
        for command, message in (((hide, "g", "lib.a", "copy.a"), b"cannot replace it"),
                                 (("gcc", "copy.a"), b"undefined reference")):
            with self.assertRaises(subprocess.CalledProcessError) as caught:
                run(*command, cwd=self.top, env={**os.environ, "LC_ALL": "C"})
            self.assertIn(message, caught.exception.stderr)


if __name__ == "__main__":
    unittest.main()
