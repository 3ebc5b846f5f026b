#!/usr/bin/env python3
"""The commands of README.md do what it says."""

import re

import polling
from manual import page, reader


class ReadmeTest(reader.PageTest):
    page = "README.md"
    not_run = {"make test": "it runs this test", "make compose": "compose_test starts that file",
               "docker ": "compose_test runs it", "etcdctl member list": "compose_test runs it"}

    def test_one_member(self):
        m = self.clone()
        run, _ = self.below("Run it")
        put, get, watch = self.below("Use it")
        self.follow([run, put, get], m)
        seen = m.start(watch.text)
        watch.used = True
        polling.until("an event", lambda: m.do("etcdctl put greeting again")
                      and "PUT\ngreeting\nagain\n" in seen.read_text())

    def test_the_installation_is_the_one_that_the_install_page_tests(self):
        tested = [command.text for command in page.parse(page.read("docs/install.md"))]
        for command in self.below("Install"):
            self.assertIn(command.text, tested)
            command.used = True

    def test_three_machines_get_the_commands_that_the_cluster_page_tests(self):
        tested = [command.text for command in page.parse(page.read("docs/tls-cluster.md"))]
        for command in self.below("Three machines"):
            self.assertIn(command.text, tested)
            command.used = True

    def test_a_cluster(self):
        cluster, _, _, *session = self.below("A cluster")[:5]
        self.follow([cluster, *session], self.clone())
        compose = page.read("docker/compose.yaml")
        for number, port in enumerate(re.findall(r":(\d+)", session[0].text), 1):
            self.assertIn(f"127.0.0.1:${{ETCDD_PORT{number}:-{port}}}:2379", compose)

    def test_the_make_commands_are_targets_of_the_makefile(self):
        for command in self.commands:
            if command.text.startswith("make "):
                self.assertIn(f"\n{command.text.split()[1]}:", page.read("Makefile"))
        self.assertIn("make test", page.read(".ci/run"))


if __name__ == "__main__":
    reader.main(ReadmeTest)
