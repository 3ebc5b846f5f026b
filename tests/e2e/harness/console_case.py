"""What the tests of the console share."""

import json
import os
import subprocess

from case import ProcessesTest


def console_url(of):
    return f"http://{of.endpoint}/console/"


def field(number, value):
    """Of a protobuf message: bytes, or a number."""
    def varint(n):
        return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


def kubernetes_object(kind, namespace, name, rest=b"", labels=()):
    """As kube-apiserver stores it; `rest` are the fields behind the metadata."""
    metadata = field(1, name) + field(3, namespace) + field(8, field(1, 1767225600)) + b"".join(
        field(11, field(1, label) + field(2, value)) for label, value in labels)
    return b"k8s\0" + field(1, field(1, b"v1") + field(2, kind)) + field(
        2, field(1, metadata) + rest)


class ConsoleCase(ProcessesTest):

    def start_tool(self, *arguments):
        """(url, code) of a running `etcddutl console`."""
        tool = subprocess.Popen(
            [os.environ["ETCDDUTL_BINARY"], "console", "-w", "json", *arguments],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        self.addCleanup(tool.communicate)
        self.addCleanup(tool.terminate)
        printed = json.loads(tool.stdout.readline())
        return printed["url"], printed["code"]
