#!/usr/bin/env python3
"""How the tarball is made."""

import json
import os
import pathlib
import shutil
import subprocess
import tarfile
import tempfile
import unittest

import backup_case
import image
import member
import tarball

_BINARIES = ("etcd", "etcdctl", "etcdd", "etcddutl", "etcdutl")


class TarballBuildTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.unpacked = tarball.unpack(cls.enterClassContext(tempfile.TemporaryDirectory()))

    def setUp(self):
        self.scratch = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_one_folder_with_five_regular_binaries(self):
        with tarfile.open(tarball.path()) as archive:
            entries = archive.getmembers()
        self.assertRegex(self.unpacked.name, r"^etcdd-v\d+\.\d+\.\d+-linux-(amd64|arm64)$")
        self.assertEqual({each.name.split("/")[0] for each in entries}, {self.unpacked.name})
        self.assertEqual([each.name for each in entries if each.isreg() and each.mode == 0o755],
                         [f"{self.unpacked.name}/{name}" for name in _BINARIES])

    def test_the_second_tarball_differs_only_in_having_etcd_s_name(self):
        version = image.run(self.unpacked / "etcd", "--version").split()[2]
        name = f"etcd-v{version}-linux-{self.unpacked.name.rpartition('-')[2]}"
        image.run("tar", "-xzf", tarball.path().with_name(f"{name}.tar.gz"), "-C", self.scratch)
        self.assertEqual(os.listdir(self.scratch), [name])
        image.run("diff", "--recursive", "--no-dereference", self.unpacked, self.scratch / name)

    def test_the_binaries_are_those_that_all_tests_and_benchmarks_run(self):
        for built, names in ((member.etcdd_binary(), ("etcdd", "etcd")),
                             (backup_case.utl_binary(), ("etcddutl", "etcdutl"))):
            image.run("strip", "-R", ".note.gnu.build-id", "-o", self.scratch / "stripped", built)
            for name in names:
                image.run("cmp", self.scratch / "stripped", self.unpacked / name)

    def test_packing_again_gives_the_same_bytes(self):
        first = tarball.write(self.scratch / "first")
        self.addCleanup(os.umask, os.umask(0o077))
        image.run("cmp", first, tarball.write(self.scratch / "second"))
        image.run("cmp", "first/SHA256SUMS", "second/SHA256SUMS", cwd=self.scratch)
        image.run("sha256sum", "--check", "SHA256SUMS", cwd=first.parent)

    def test_libcurl_cannot_bind_to_the_bundled_openssl(self):
        for name in "etcdd", "etcddutl":
            exported = image.run("nm", "--dynamic", "--defined-only", self.unpacked / name)
            self.assertNotRegex(exported, r" (SSL_|EVP_|OPENSSL_|nghttp2_|ZSTD_|inflate|_Z)")

    def test_jemalloc_also_serves_the_libraries_that_are_loaded(self):
        exported = image.run("nm", "--dynamic", "--defined-only", self.unpacked / "etcdd").split()
        self.assertLessEqual({"malloc", "calloc", "realloc", "free", "posix_memalign"},
                             set(exported))

    def test_a_binary_that_needs_more_than_glibc_2_34_is_refused(self):
        bundle = shutil.copytree(tarball.bundle(), self.scratch / "bundle")
        for body, flags, need in (("return arc4random();", [], "GLIBC_2.36"),
                                  ("", ["-Wl,--no-as-needed", "-lz"], "libz.so.1")):
            image.run("gcc", "-xc", "-", "-o", bundle / "etcddutl", *flags,
                      input=f"#include <stdlib.h>\nint main() {{ {body} }}")
            done = subprocess.run([tarball.ROOT / "packaging/tarball.py", self.scratch, bundle],
                                  capture_output=True, text=True, check=False)
            self.assertIn(f"would not run on RHEL 9: it needs {need}\n", done.stderr)
            self.assertEqual((done.returncode, list(self.scratch.glob("*.gz"))), (1, []))

    def test_a_missing_license_is_refused(self):
        bundle = shutil.copytree(tarball.bundle(), self.scratch / "bundle")
        (bundle / "licenses/openssl.txt").unlink()
        with self.assertRaisesRegex(AssertionError, "lacks the license of openssl"):
            image.run(tarball.ROOT / "packaging/tarball.py", self.scratch, bundle)

    def test_the_libraries_are_those_of_debian_13(self):
        sbom = json.loads((self.unpacked / "sbom.cdx.json").read_text())
        parts = {each["name"]: each for each in sbom["components"]}
        self.assertRegex(parts["rocksdb"]["version"], r"^9\.10\.")
        self.assertRegex(parts["openssl"]["version"], r"^3\.5\.")
        self.assertIn(f"OpenSSL {parts['openssl']['version'].split('-')[0]} ".encode(),
                      (self.unpacked / "etcdd").read_bytes())
        self.assertEqual([name for name, each in parts.items() if "debian-12" in each["purl"]],
                         ["gcc-12"])


if __name__ == "__main__":
    unittest.main()
