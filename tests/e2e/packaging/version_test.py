#!/usr/bin/env python3
"""The version: what packaging/version.sh makes of clones and archives, and where it shows."""

import os
import pathlib
import re
import shutil
import tempfile
import unittest

import backup_case
import case
import image
import member
from http_pages import fetch

_TIME = "1700000000"


class SourcesTest(unittest.TestCase):
    def setUp(self):
        self.scratch = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.clone = self.scratch / "clone"
        (self.clone / "packaging").mkdir(parents=True)
        shutil.copy(image.ROOT / ".gitattributes", self.clone)
        # If these sources came from an archive, its values are in the script.
        script = pathlib.Path(shutil.copy(image.ROOT / "packaging/version.sh",
                                          self.clone / "packaging"))
        if "Format:" not in script.read_text("utf-8"):
            self.skipTest("the sources are no clone")
        (self.clone / "CMakeLists.txt").write_text("project(etcdd VERSION 4.5.6 LANGUAGES CXX)\n")
        self.git("init")
        self.git("add", ".")
        self.commit = self.new_commit()

    def git(self, *words):
        return image.run("git", "-c", "user.name=n", "-c", "user.email=n@example.com", *words,
                         cwd=self.clone, env={"PATH": os.environ["PATH"],
                                              "GIT_COMMITTER_DATE": f"{_TIME} +0100"})

    def new_commit(self):
        self.git("commit", "--allow-empty", "--message", "change")
        return self.git("rev-parse", "HEAD")[:8]

    def stamp(self, sources):
        return image.run(sources / "packaging/version.sh", env={"PATH": os.environ["PATH"]})

    def assert_version(self, version):
        """Of the clone, of a shallow clone of it, and of its archive."""
        archive, shallow = (pathlib.Path(tempfile.mkdtemp(dir=self.scratch)) for _ in range(2))
        self.git("archive", "--output", archive / "all.tar", "HEAD")
        image.run("tar", "-xf", "all.tar", cwd=archive)
        self.git("clone", "--depth=1", f"file://{self.clone}", shallow)
        for sources in self.clone, archive, shallow:
            self.assertEqual(self.stamp(sources), f"{version} {_TIME}")

    def test_only_the_tagged_commit_is_the_release(self):
        self.git("tag", "v4.5.5")
        self.assert_version(f"4.5.6+{self.commit}")
        self.new_commit()
        self.git("tag", "--annotate", "--message", "release", "v4.5.6")
        self.assert_version("4.5.6")
        self.assert_version(f"4.5.6+{self.new_commit()}")

    def test_a_changed_file_is_no_release(self):
        self.git("tag", "v4.5.6")
        (self.clone / ".gitattributes").write_text("")
        self.assertEqual(self.stamp(self.clone), f"4.5.6+{self.commit}.dirty {_TIME}")

    def test_a_copy_does_not_take_the_commit_of_a_clone_around_it(self):
        copy = self.scratch / "copy"
        shutil.copytree(self.clone, copy, ignore=shutil.ignore_patterns(".git"))
        self.assertEqual(self.stamp(copy.rename(self.clone / "copy")), "4.5.6+unknown 0")


class BinariesTest(case.ClusterTest):
    def test_all_show_the_same_version(self):
        version = re.search("etcdd Version: (.*)", image.run(member.etcdd_binary(), "--version"))[1]
        release = image.run(image.ROOT / "packaging/version.sh").split()[0].split("+")[0]
        self.assertRegex(version, rf"^{release}(\+(unknown|[0-9a-f]{{8}}(\.dirty)?))?$")
        utl = backup_case.utl_binary()
        self.assertIn(f"etcddutl version: {version}", image.run(utl, "version").splitlines())

        m = self.member("--name", "one").start()
        self.assertIn(f'\netcdd_build_info{{version="{version}"}} 1\n',
                      fetch(m.port, "/metrics")[2])
        # Its exit code depends on the machine's disk.
        doctor = ["sh", "-c", '"$@" || true', "sh", utl, "doctor", "--endpoints", m.endpoint]
        self.assertIn(f"etcdd versions: one {version}", image.run(*doctor).splitlines())

        build = pathlib.Path(member.etcdd_binary()).parents[2]
        package = re.search(r'CPACK_DEBIAN_PACKAGE_VERSION "(.*)"',
                            (build / "CPackConfig.cmake").read_text("utf-8"))[1]
        self.assertEqual(re.sub(r"\+\d{14}\.", "+", package), version)


if __name__ == "__main__":
    unittest.main()
