#!/usr/bin/env python3
"""The form of the Debian packages: lintian finds no error, and the manual is in them."""

import pathlib
import re
import tempfile
import unittest

import image
import packages


class LintianTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        scratch = tempfile.TemporaryDirectory(prefix="etcdd-packages-")
        cls.addClassCleanup(scratch.cleanup)
        cls.folder = pathlib.Path(scratch.name)
        packages.write(cls.folder)

    def test_no_error(self):
        files = list(self.folder.glob("*.deb"))
        self.assertEqual(len(files), 2)
        # The packages hold the tarball's binaries, which contain their libraries on purpose.
        image.run("lintian", "--no-override", "--suppress-tags", "embedded-library", "--fail-on",
                  "error", *files)

    def test_the_manual_is_whole_and_its_links_work(self):
        image.run("dpkg-deb", "--extract", *self.folder.glob("etcdd_*.deb"), self.folder / "root")
        manual = self.folder / "root/usr/share/doc/etcdd"
        for path in [image.ROOT / "README.md", *image.ROOT.glob("docs/**/*.md")]:
            self.assertTrue((manual / path.relative_to(image.ROOT)).is_file(), path)
        for path in manual.rglob("*.md"):
            for link in re.findall(r"\]\(([^)\s#:]+)[)#]", path.read_text("utf-8")):
                self.assertTrue((path.parent / link).exists(), f"{path}: {link}")


if __name__ == "__main__":
    unittest.main()
