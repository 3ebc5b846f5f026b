#!/usr/bin/env python3
"""A fault at each step of a switch or of its rollback leaves a serving cluster, and the same
command finishes the work. A step is a line that `cluster apply` prints."""

import re
import time

import evidence
import image
from switch_case import BACK, THERE, SwitchCase

_FAULTS_MAX = 150
_CUT_SECONDS = 3  # longer than an election


def step_of(line):
    """Without what differs from run to run: counts, times, ids and sizes."""
    return re.sub(r"\b(?:\d[\w.:-]*|[0-9a-f]{12,})", "N", line).strip()


class SwitchFaultsTest(SwitchCase):
    def at_each_step(self, setup_name, fault):
        """A repeated command leaves out steps, so the cluster goes there and back until both ways
        show no step that has not had the fault. `fault` gets the command and the last machine
        that it has named, and must make the command end."""
        self.start_etcd(setup_name)
        self.adopt()
        seen = set()
        while True:
            before = len(seen)
            for text, server in (THERE, "etcdd"), (BACK, "etcd"):
                while self.run_to_new_step(text, seen, fault):
                    self.assertLess(len(seen), _FAULTS_MAX, sorted(seen))
                    self.clients.await_writes()
                self.assert_all_run(server)
                self.clients.check_data()
            if len(seen) == before:
                break
        self.assertGreaterEqual(len(seen), 2 * len(self.bed.machines), "too few steps were printed")
        self.clients.check()

    def run_to_new_step(self, text, seen, fault):
        """Returns False if the command has succeeded without printing a new step."""
        command = self.bed.desk.start(text)
        for line in command:
            if step_of(line) and (text, step_of(line)) not in seen:
                seen.add((text, step_of(line)))
                fault(command, self.bed.machine_named_in(command.output) or self.bed.machines[0])
                code = command.wait()
                evidence.note(f"{text}, with the fault at {line!r}: exit {code}\n{command.output}")
                return True
        self.assertEqual(command.wait(), 0, f"{text}\n{command.output}")
        return False

    def test_ctrl_c(self):
        self.at_each_step("debian", lambda command, _: command.send("INT"))

    def test_a_cut_link_of_the_workstation(self):
        def cut(command, _):
            self.bed.desk.cut_link()
            time.sleep(_CUT_SECONDS)
            self.clients.await_writes()
            command.send("KILL")
            self.bed.desk.mend_link()
        self.at_each_step("yaml", cut)

    def test_a_cut_link_of_a_member(self):
        def cut(command, machine):
            machine.cut_link()
            time.sleep(_CUT_SECONDS)
            command.send("INT")
            machine.mend_link()
        self.at_each_step("debian", cut)

    def test_a_reboot(self):
        def reboot(command, machine):
            machine.reboot()
            command.send("INT")  # otherwise it may get through the later steps without a fault
        self.at_each_step("tarball", reboot)


if __name__ == "__main__":
    image.main()
