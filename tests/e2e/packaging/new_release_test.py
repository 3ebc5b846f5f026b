#!/usr/bin/env python3
"""`make new-release` on a scratch repository. Its tests and builds are scripts that record their
calls, since the real ones take over an hour."""

import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[3]
STEPS = ["ci", "sanitize", "release-files", "test-release-files", "test-release-rest", "sample"]
PAGE = "tar -xzf etcdd-v{0}-linux-amd64.tar.gz\nrun etcdd:{0}\netcdd 4.5.6 lacks it\netcdd:4.5.67\n"
FILES = {
    ".gitignore": "/build/\n",
    "CMakeLists.txt": "project(etcdd VERSION 4.5.6 LANGUAGES CXX)\n",
    "CHANGELOG.md": "# Changelog\n\n## Unreleased\n\nNews.\n\n## 4.5.6\n",
    "README.md": PAGE.format("4.5.6"),
    "docs/reference/packages.md": PAGE.format("4.5.6"),
    "docs/upgrades.md": "# Upgrades\n| 4.5 | 3 | 1 to 4 |\n",
    "mvcc/backend/buckets.h": "kFeatureLevelMax = 3;\n",
    "packaging/helm/etcdd/Chart.yaml": "version: 4.5.6\nappVersion: 4.5.6\n",
    "tests/e2e/testdata/released_commits.txt": "1a2b3c4d\n",
    "tests/e2e/run.py": '#!/bin/sh -e\nstep sample\ncp "$ETCDD_BINARY" "$2"\n',
    ".ci/run": "#!/bin/sh\nstep ci\n",
    "bin/step": '#!/bin/sh\necho "$1" >>"$CALLS"\n[ "$1" != "$FAILING" ]\n',
    "Makefile": """NAME = etcdd-$(RELEASE_TAG)-linux-amd64
sanitize test-release-files test-release-rest:
\ttest "$$CI" = true
\tstep $@
release-files:
\tstep $@
\tmkdir -p build/publish build/$(NAME)
\tgit describe --tags --exact-match >build/$(NAME)/etcdd
\ttar -czf build/publish/$(NAME).tar.gz -C build $(NAME)
""",
}


class NewReleaseTest(unittest.TestCase):
    def setUp(self):
        scratch = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.clone, self.calls = scratch / "clone", scratch / "calls"
        self.env = {"PATH": f"{self.clone}/bin:{os.environ['PATH']}", "CALLS": str(self.calls)}
        for name, text in FILES.items():
            path = self.clone / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
            path.chmod(0o755)
        for name in "new_release.py", "set_version.py":
            shutil.copy(ROOT / "packaging" / name, self.clone / "packaging")
        self.git("init", "--quiet")
        self.git("init", "--quiet", "--bare", scratch / "origin")
        self.git("remote", "add", "origin", scratch / "origin")
        self.git("config", "user.name", "n")
        self.git("config", "user.email", "n@example.com")
        self.commit("LICENSE", "")

    def git(self, *words):
        return subprocess.check_output(["git", *words], cwd=self.clone, env=self.env, text=True)

    def commit(self, name, text):
        (self.clone / name).write_text(text)
        self.git("add", ".")
        self.git("commit", "--message", "Change")

    def release(self, version="4.6.0", error="", **variables):
        """Returns the steps that ran."""
        self.calls.write_text("")
        done = subprocess.run(
            ["make", "--file", ROOT / "Makefile", "new-release", f"NEW_VERSION={version}"],
            cwd=self.clone, env=self.env | variables, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode != 0, bool(error), done.stderr)
        self.assertIn(error, done.stderr)
        return self.calls.read_text().split()

    def test_a_release_is_tagged_and_not_pushed(self):
        self.assertEqual(self.release(), STEPS)
        self.assertEqual(self.git("cat-file", "-t", "v4.6.0"), "tag\n")
        for name, text in {"CMakeLists.txt": "VERSION 4.6.0 ", "README.md": PAGE.format("4.6.0"),
                           "packaging/helm/etcdd/Chart.yaml": "version: 4.6.0\nappVersion: 4.6.0",
                           "CHANGELOG.md": "## 4.6.0\n\nNews.\n\n## 4.5.6",
                           "docs/reference/packages.md": PAGE.format("4.6.0"),
                           "docs/upgrades.md": "4 |\n| 4.6 | 3 | 1 to 4 |\n"}.items():
            self.assertIn(text, self.git("show", f"v4.6.0:{name}"))
        short = self.git("rev-parse", "v4.6.0^{commit}")[:8]
        testdata = "HEAD:tests/e2e/testdata"
        self.assertEqual(self.git("show", f"{testdata}/released_commits.txt").split(),
                         ["1a2b3c4d", short])
        self.assertEqual(self.git("show", f"{testdata}/{short}.tar.xz"), "v4.6.0\n")
        self.assertEqual(self.git("ls-remote", "origin"), "")
        self.assertEqual(self.release(error="released already"), [])

    def test_a_failed_step_leaves_no_tag_and_the_next_run_has_all_steps(self):
        for number, step in enumerate(STEPS, 1):
            self.assertEqual(self.release(error="failed", FAILING=step), STEPS[:number])
            self.assertEqual(self.git("tag"), "")
        self.commit("LICENSE", "fixed")
        self.assertEqual(self.release(), STEPS)
        self.assertEqual(self.git("show", "v4.6.0:LICENSE"), "fixed")
        self.assertEqual(self.git("log", "--format=%s").count("Release 4.6.0"), 1)

    def test_a_patch_release_adds_no_row(self):
        self.release("4.5.7")
        self.assertEqual(self.git("show", "v4.5.7:docs/upgrades.md"), FILES["docs/upgrades.md"])

    def test_a_refusal_changes_nothing(self):
        def assert_refused(version, error):
            before = self.git("diff"), self.git("show-ref")
            self.assertEqual(self.release(version, error), [])
            self.assertEqual((self.git("diff"), self.git("show-ref")), before)

        assert_refused("", "NEW_VERSION=X.Y.Z")
        assert_refused("v4.6.0", "not a version")
        assert_refused("4.5.5", "lower than")
        assert_refused("4.5.6", "Choose a higher version")
        self.commit("mvcc/backend/buckets.h", "kFeatureLevelMax = 4;\n")
        assert_refused("4.6.0", "feature level 4")
        self.commit("CHANGELOG.md", "# Changelog\n")
        assert_refused("4.6.0", "describe the changes")
        (self.clone / "LICENSE").write_text("changed")
        assert_refused("4.6.0", "commit or remove")


if __name__ == "__main__":
    unittest.main()
