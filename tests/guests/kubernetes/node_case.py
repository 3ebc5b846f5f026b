"""The base of the tests that follow a page on a node."""

import re
import tempfile
import time
import unittest
import uuid

import guest
import guest_image
import image
import image_registry
import kube
import member
import node
import polling
from manual import machine, page, reader

# The tools' default timeouts are too short for an emulated machine on a busy host.
_TIMED_OUT = re.compile("deadline exceeded|timed out")


def until(what, condition):
    return polling.until(what, condition, guest.PATIENCE_SECONDS, pause_seconds=2)


class NodeTest(unittest.TestCase):
    page = None  # its path

    def setUp(self):
        """The registry has the image under the page's name for it, and under that name + ".1"."""
        self.commands = page.parse(page.read(self.page))
        self.folder = tempfile.mkdtemp(dir=machine.scratch())
        self.node = node.Node()
        self.addCleanup(self.node.remove)
        self.addCleanup(lambda: print(self.node.last_log_lines()))
        self.registry = image_registry.Registry(node.HOST)
        self.addCleanup(self.registry.server_close)
        self.addCleanup(self.registry.shutdown)
        tag = "etcdd-test-" + uuid.uuid4().hex[:8]
        image.build(tag)
        self.addCleanup(image.remove, tag)
        self.image, = (command.text.split()[-1] for command in self.commands
                       if command.text.startswith("docker push"))
        self.registry.push(tag, self.image, self.image + ".1")
        self.registry.build(node.PAUSE_IMAGE,
                            f"FROM {tag}\nCMD trap exit TERM; sleep infinity & wait")
        self.node.start_containerd(self.registry)

    def control_plane(self, etcd):
        plane = kube.ControlPlane(self.folder, etcd, node.HOST)
        self.addCleanup(plane.stop)
        return plane

    below = reader.PageTest.below

    def follow(self, commands, shell):
        """Types the commands, and checks what they print."""
        for command in commands:
            over = member.deadline(guest.PATIENCE_SECONDS)
            while fault := command.fault(*(result := shell.run(command.text))):
                may_repeat = (reader.may_repeat(command.text, result[1])
                              or command.text.startswith("kubectl exec")
                              or "etcdctl" in command.text and _TIMED_OUT.search(result[1]))
                if over() or not may_repeat:
                    self.fail(f"{fault}\n{shell.name}$ {command.text}\n{result[1]}")
                time.sleep(10)


def main(*programs):
    """In place of unittest.main. `programs`: those of kube.py that only this test needs."""
    # These need the network.
    guest_image.build(node.PACKAGES)
    image.base("bookworm")
    for name in *node.PROGRAMS, "kube-apiserver", "kube-controller-manager", *programs:
        kube.program(name)
    guest.enter_namespaces()
    unittest.main(module="__main__", verbosity=2)
