#!/usr/bin/env python3
"""Every page with commands has a test, the reader of pages notices what is wrong, and the messages
and versions that pages quote are the program's. No server is started."""

import re
import subprocess
import unittest

from manual import page

WITHOUT_TEST = {
    "docs/helm.md": "it needs Kubernetes; tests/chart renders its values and takes its steps",
    "docker/README.md": "compose_test takes the same steps, under names and ports of its own",
}
PAGES = ["README.md", "docker/README.md", "docs/reference/by-hand.md",
         "docs/reference/migration-rules.md",
         *(f"docs/{path.name}" for path in (page.ROOT / "docs").glob("*.md"))]

EXAMPLE = """# One
    a \\
      b
    #> x ... z

## Two

1. Then:

   ```sh
   cat <<EOF
   # no heading
   EOF
   c
   #> Error: no
   ```

```yaml
k: v
```
"""


class ManualTest(unittest.TestCase):
    def test_every_page_with_commands_has_a_test(self):
        tests = "".join(path.read_text() for path in page.ROOT.glob("tests/e2e/*/*_test.py"))
        untested = {path for path in PAGES
                    if page.parse(page.read(path)) and f'    page = "{path}"' not in tests}
        self.assertEqual(untested, set(WITHOUT_TEST))

    def test_blocks_become_commands(self):
        self.assertEqual(page.parse(EXAMPLE), [
            page.Command("One", "a \\\n  b", printed=["x ... z"]),
            page.Command("Two", "cat <<EOF\n# no heading\nEOF"),
            page.Command("Two", "c", printed=["Error: no"]),
            page.Command("Two", "k: v\n", is_file=True)])

    def test_other_output_and_other_exit_codes_are_faults(self):
        works, _, fails, _ = page.parse(EXAMPLE)
        self.assertIsNone(works.fault(0, "first\n x   y z\n"))
        self.assertIsNone(fails.fault(1, "Error: no\n"))
        for command, code, output in ((works, 1, "x y z"), (works, 0, "x y z!"), (works, 0, ""),
                                      (works, 0, "x y z\nError: e"), (fails, 1, "Error: other")):
            self.assertIsNotNone(command.fault(code, output), output)

    def test_the_messages_of_the_membership_page_are_the_servers(self):
        sources = "".join(path.read_text() for pattern in ("*.cc", "*.inc")
                          for path in (page.ROOT / "server").rglob(pattern))
        sources = re.sub(r'"\s+"', "", sources)
        pages = "docs/membership.md", "docs/sites.md", "docs/reference/membership-rules.md"
        tables = re.findall(r"^\| (?:message|the reason has|the command .* says) (?:\|.*\n)+",
                            "".join(map(page.read, pages)), re.MULTILINE)
        rows = re.findall(r"^\| (`.*?) \|", "".join(tables), re.MULTILINE)
        self.assertGreater(len(rows), 25)
        for message in re.findall("`(.*?)`", "".join(rows)):
            self.assertTrue(message in sources, message)

    def test_the_tags_of_the_image_have_the_program_s_versions(self):
        own = re.search(r"project\(etcdd VERSION (\S+)", page.read("CMakeLists.txt"))[1]
        etcd = re.search(r'kEtcdVersion = "(.*)"', page.read("server/config/version.h"))[1]
        tags = re.findall(r"\betcdd:\d[\d.]*|[\d.]+-etcdd\.[\d.]+", "".join(map(page.read, PAGES)))
        self.assertEqual(set(tags), {f"etcdd:{own}", f"{etcd}-etcdd.{own}"})
        build = subprocess.check_output(["make", "--dry-run", "image"], cwd=page.ROOT, text=True)
        self.assertIn(f" -t etcdd:{own} ", build)


if __name__ == "__main__":
    unittest.main()
