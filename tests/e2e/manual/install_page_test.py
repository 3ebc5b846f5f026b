#!/usr/bin/env python3
"""The manual says exactly what Debian's etcdctl lacks. Other tests run docs/install.md."""

import re

from manual import page, reader

_PACKAGES = "package_test does it on a machine with systemd"


def flags(help_text):
    return set(re.findall(r"^\s+(?:-\w, )?(--\w[\w-]*)", help_text, re.MULTILINE))


class InstallPageTest(reader.PageTest):
    page = "docs/install.md"
    not_run = {"make tarball": "tarball_build_test does it",
               "make package": _PACKAGES, "apt ": _PACKAGES, "etcdctl put": _PACKAGES,
               "systemctl ": "tests/guests runs it",
               "make image": "image_test does it", "docker run": "image_test does it"}

    def lacks(self, m, command=""):
        """What `etcdctl COMMAND` and those below it have, and Debian's has not."""
        new = m.do(f"etcdctl {command} --help")
        old = m.run(f"/usr/bin/etcdctl {command} --help")[1]
        if command and f"etcdctl {command} " not in old.replace("\n", " "):
            return {command}
        missing = {f"{command or 'all'} {flag}"
                   for flag in flags(new if command else m.do("etcdctl options")) - flags(old)}
        for name in set(re.findall(r"^  ([a-z-]+) +\w", new, re.MULTILINE)) - {"etcdctl", "help"}:
            missing |= self.lacks(m, f"{command} {name}".strip())
        return missing

    def test_what_debian_s_etcdctl_lacks(self):
        for heading in "From the tarball", "Run it under systemd":
            for command in self.below(heading):
                command.used = not command.text.startswith("make")  # package_test runs them
        m = self.machine("m1")
        versions = m.run("/usr/bin/etcdctl version; etcdctl version")[1]
        if re.findall(r"API version: (\S+)", versions) != ["3.4", "3.7"]:
            self.skipTest("needs Debian 12's etcdctl, and etcdctl 3.7")
        table = page.read("docs/reference/packages.md").split("### Debian's etcdctl")[1]
        listed = set()
        for commands, missing in re.findall(r"^\| (`.*|all) \| (.*) \|$", table, re.MULTILINE):
            commands = commands.replace("`", "").split(", ")
            named = re.findall("`(.*?)`", missing)
            listed |= {f"{commands[0]} {flag}" for flag in named} if named else set(commands)
        self.assertEqual(listed, self.lacks(m))


if __name__ == "__main__":
    reader.main(InstallPageTest)
