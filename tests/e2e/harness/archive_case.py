"""What the tests of the continuous backup share: its metrics, and the archive through etcddutl."""

import json
import os
import pathlib

from backup_case import BackupTest
from case import ProcessesTest
from http_pages import fetch, metric


def backup_metric(of, name):
    return metric(fetch(of.port, "/metrics")[2], "etcdd_backup_" + name)


class ArchiveTest(BackupTest, ProcessesTest):
    """self.url is a directory of the test's own, unless the test sets another."""

    def setUp(self):
        self.folder = pathlib.Path(self.path("archive"))
        self.url = f"file://{self.folder}"

    def files(self):
        return {path: path.read_bytes() for path in self.folder.rglob("[!.]*") if path.is_file()}

    def timelines(self):
        return json.loads(self.utl("backup", "list", self.url, "-w", "json"))["timelines"]

    def restore_file(self, *moment):
        """The path of a backup file of that moment, with its own revision; the next one replaces
        it."""
        path = self.path("restored.db")
        if os.path.exists(path):
            os.remove(path)
        self.utl("backup", "restore", self.url, "--to-file", path, "--keep-revision", *moment)
        return path

    def hash_of(self, path):
        """(hash, revision) of a backup file."""
        said = json.loads(self.utl("hashkv", path, "-w", "json"))
        return said["hash"], said["hashRevision"]
